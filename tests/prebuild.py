"""Fill the cache with the virtual DPU and the container images, which the last phases of `make test-more` need.

The builds run one after the other, because they share apt's package lists.
"""

from tools.images import archives, debian
from tools.images.recipe import AGENT
from tools.virtual_dpu.image import build

if __name__ == "__main__":
    archives.agent_archive()
    archives.operator_archive()
    archives.second_archive(AGENT)
    debian.context_for_a_dpu()
    build.parts()
