"""The lab: a local test environment for the operator, running on loopback.

It has two real control planes (etcd and kube-apiserver each), simulated nodes, OpenShift's CRDs, a simulated
machine-config-operator, the objects that OVN-Kubernetes creates in a tenant cluster, and fault injection for all of
them. The fixtures (`tests.lab.lab_fixtures`) and the `dpu-lab` command both use this package. The operator under test
runs as a separate process.
"""
