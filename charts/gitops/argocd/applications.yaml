# One Application for each cluster. Replace repoURL, and the name under which Argo CD knows the tenant.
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
    automated: {selfHeal: true}
    syncOptions: [ServerSideApply=true]
