"""A tenant whose hosts start as ordinary workers, and simulations of the components that react to a hand-over.

`workers` sets the tenant up. `neighbours` has the rules of the SR-IOV operator, the network operator and ovnkube,
each with its upstream source. `stand_ins` runs them, and the machine-config-operator, against a lab.
"""
