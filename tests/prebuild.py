"""Fill the cache with the virtual DPU, the nodes and the images, which the last phases of `make test-more` need."""

import os

from tests.dpu.matrix.tenants import StandInTenant
from tests.nodes.images import Images
from tools.images import archives, debian
from tools.images.recipe import AGENT
from tools.lab.nodes.lab import prepare
from tools.virtual_dpu.image import build

if __name__ == "__main__":
    Images.build()
    build.parts()
    StandInTenant.build_disk()
    if os.environ.get("LONG_TESTS"):
        archives.second_archive(AGENT)
        debian.context_for_a_dpu()
    prepare()  # last, because it waits for the build of the kubelet
