"""The node agent of the DPU Network Operator, which configures the network of the DPU that it runs on.

The agent repeats three stages. `observe` reads the machine's state into an immutable observation. `plan` is a pure
function from that observation to steps and problems. `apply` runs the steps, and verifies each one by observing again.
All access to the machine goes through the protocols in `machine`, which `dpu` implements. `loop` drives the stages, and
`report`, `api` and `output` publish the result on the Node, over local HTTP and on the console.

The network waits for the early stage, so the modules that it loads must be cheap to import. Their internal records are
named tuples, which Python creates several times faster than frozen dataclasses. Observations and steps stay
dataclasses: they need field metadata, and equality by type.
"""

from dpu_shared import __version__ as __version__

INSTALL_LIBRARIES = "Install dpu-network-operator[agent], as docs/install.md shows."
"""The hint to show if a library that ships in the agent's image is missing."""
