# `dpu-operator hosts workload` adds the four commented settings to an existing workload.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
      annotations:
        # The pod's interface is its virtual function.
        v1.multus-cni.io/default-network: default/dpu
    spec:
      # Only a host that has been handed over can connect such a pod.
      nodeSelector:
        network.operator.openshift.io/dpu-host: ""
      # This taint keeps all other pods off the hosts.
      tolerations:
      - {key: dpu.openshift.io/host, operator: Exists, effect: NoSchedule}
      containers:
      - name: web
        image: registry.example.com/shop/web:v1
        # One virtual function of the host's card.
        resources:
          requests: {openshift.io/podvf: "1"}
          limits: {openshift.io/podvf: "1"}
---
# Hand-overs and drains respect it.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: web
  namespace: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: web}
