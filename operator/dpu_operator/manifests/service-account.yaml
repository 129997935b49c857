# The account of the ovnkube-node pods. They connect only to the tenant, so its token is not mounted.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-kubernetes-node
automountServiceAccountToken: false
