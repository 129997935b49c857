"""`dpu-operator check`: finds problems before an installation or an upgrade, without changing anything.

`check` tests a tenant's kubeconfig. With `-f`, `prerequisites` reads both clusters and evaluates everything that an
OVNKubeConfig needs, using the pure functions in `plan`. `registries` looks up the images for `--upgrade-to`.
"""
