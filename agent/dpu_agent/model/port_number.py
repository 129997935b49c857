"""The OpenFlow port number that the agent requests for the host's port on the bridge.

ovnkube reads the number once, and sends the host's traffic there for as long as it runs (ovn-kubernetes,
pkg/node/bridgeconfig/bridgeconfig.go, ConfigureBridgePorts). Open vSwitch gives a returning port a new number unless it
requests one, and never assigns one above 32767 by itself (ofproto/ofproto.c, alloc_ofp_port).

`host_port/dpu-host-port.sh` runs without the agent, and repeats both values. A test compares them.
"""

HOST_OFPORT = 60000
"""The number to request, unless the bridge has recorded another."""
HOST_OFPORT_KEY = "dpu-host-ofport"
"""The key of that record in the bridge's external_ids."""
