"""`make images`: build both images into local container storage and print a size breakdown.

With SBOM=DIR, also write each image's software bill of materials there.
"""

import os
import sys
from collections.abc import Sequence

from tools.images import local
from tools.images.recipe import AGENT, OPERATOR
from tools.programs.errors import LabError


def main(programs: Sequence[str]) -> int:
    """Build the named images (by default both) as configured by the environment. Return 1 on failure."""
    variables = os.environ
    try:
        for image in (each for each in (OPERATOR, AGENT) if not programs or each.program in programs):
            name = f"{variables.get('REGISTRY', 'localhost')}/{image.program}:{variables.get('TAG', 'latest')}"
            built = local.build(image, name, variables.get("PLATFORM", ""), sbom_name=image.program)
            print(f"{name}\n{local.describe(built)}\n", flush=True)
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
