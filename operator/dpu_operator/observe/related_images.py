"""The images that the installer passes in the environment."""

from collections.abc import Mapping

_PREFIX = "RELATED_IMAGE_"


def related_images(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the non-empty RELATED_IMAGE_* variables: `RELATED_IMAGE_AGENT=X` gives `{"agent": "X"}`."""
    images = {k[len(_PREFIX) :].lower(): v.strip() for k, v in environ.items() if k.startswith(_PREFIX)}
    return {name: image for name, image in images.items() if image}
