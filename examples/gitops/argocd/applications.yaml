# One Application for each cluster. Replace repoURL, and the name under which Argo CD knows the tenant.
# Give the first one no hook and no later sync wave. Its sync would then last as long as a rollout, and no further commit
# would be synced meanwhile, not even one with `paused` or `takeBack`.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: tenant-1-dpus
  namespace: argocd
spec:
  project: default
  source: {repoURL: "https://git.example.com/site.git", path: infra, targetRevision: main}
  destination: {name: in-cluster}
  syncPolicy:
    automated: {selfHeal: true}
    syncOptions: [ServerSideApply=true]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: tenant-1-hosts
  namespace: argocd
spec:
  project: default
  source: {repoURL: "https://git.example.com/site.git", path: tenant, targetRevision: main}
  destination: {name: tenant-1}
  syncPolicy:
    # Only the bindings can be pruned, which withdraws the consent. They are in a later wave than their policies.
    automated: {selfHeal: true, prune: true}
    syncOptions: [ServerSideApply=true]
