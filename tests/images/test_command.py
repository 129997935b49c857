"""The `make images` command."""

import pytest

from tests.images.build_command import images


@pytest.mark.parametrize(
    ("platform", "message"),
    [
        ("arm64", "PLATFORM is 'arm64'. Use linux/amd64 or linux/arm64."),
        ("windows/amd64", "PLATFORM is 'windows/amd64'. Use linux/amd64 or linux/arm64."),
    ],
)
def test_unsupported_platform_is_rejected(platform, message):
    done = images(PLATFORM=platform)
    assert (done.returncode, done.stderr) == (1, f"error: {message}\n")
