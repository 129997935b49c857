"""Fill the cache with the virtual DPU, the nodes and the images, which the last phases of `make test-more` need."""

import os
import sys

from tests.dpu.matrix.tenants import StandInTenant
from tests.nodes.node_images import Images
from tools.images import archives, debian
from tools.images.recipe import AGENT
from tools.lab.nodes.lab import prepare
from tools.virtual_dpu.image import build


def build_machine():
    build.parts()
    StandInTenant.build_disk()


def build_containers():
    Images.build()
    prepare()
    if os.environ.get("LONG_TESTS"):
        archives.second_archive(AGENT)
        debian.context_for_a_dpu()


BUILDS = {"machine": build_machine, "containers": build_containers}

if __name__ == "__main__":
    for name in sys.argv[1:] or BUILDS:
        BUILDS[name]()
