# For Flux in the infra cluster. Replace the GitRepository `site`, and the Secret with the tenant's kubeconfig.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: tenant-1-dpus
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: site}
  path: infra
  interval: 10m
  prune: false
  # It is Ready when the hosts have moved. Flux applies no further commit while it waits, so keep the timeout short: it
  # then waits again, and a commit with `paused` or `takeBack` takes effect within minutes.
  wait: true
  timeout: 2m
  retryInterval: 10s
---
# Flux has no sync waves, so two Kustomizations share the folder `tenant`: first all but the bindings, and then these.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: tenant-1-hosts
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: site}
  path: tenant
  interval: 10m
  prune: false
  kubeConfig: {secretRef: {name: tenant-1-admin}}
  patches:
  - target: {labelSelector: dpu.openshift.io/consent}
    patch: '{"$patch": "delete", "apiVersion": "v1", "kind": "Any", "metadata": {"name": "any"}}'
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: tenant-1-consent
  namespace: flux-system
spec:
  dependsOn: [{name: tenant-1-hosts}]
  sourceRef: {kind: GitRepository, name: site}
  path: tenant
  interval: 10m
  prune: true
  kubeConfig: {secretRef: {name: tenant-1-admin}}
  patches:
  - target: {labelSelector: "!dpu.openshift.io/consent"}
    patch: '{"$patch": "delete", "apiVersion": "v1", "kind": "Any", "metadata": {"name": "any"}}'
