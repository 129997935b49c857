# ovnkube's cluster manager, and the webhook and approver of the cluster-network-operator's bindata/network/node-identity.
# The lab's control plane has no nodes, so they run on the worker.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovnkube-control-plane
  namespace: openshift-ovn-kubernetes
  annotations: {release.openshift.io/version: "@RELEASE@"}
spec:
  selector: {matchLabels: {app: ovnkube-control-plane}}
  template:
    metadata: {labels: {app: ovnkube-control-plane}}
    spec:
      serviceAccountName: ovn-kubernetes-control-plane
      hostNetwork: true
      nodeSelector: {kubernetes.io/hostname: worker-0}
      tolerations: [{operator: Exists}]
      containers:
      - name: ovnkube-cluster-manager
        image: "@OVNKUBE@"
        command:
        - bash
        - -c
        - >-
          exec ovnkube --init-cluster-manager=worker-0 --config-file=/run/ovnkube-config/ovnkube.conf
          --k8s-kubeconfig=/credentials/kubeconfig --gateway-v4-masquerade-subnet=169.254.0.0/17 @INTERCONNECT@
        volumeMounts:
        - {name: config, mountPath: /run/ovnkube-config}
        - &credentials {name: credentials, mountPath: /credentials}
      - name: approver
        image: "@OVNKUBE@"
        command:
        - ovnkube-identity
        - --kubeconfig=/credentials/kubeconfig
        - --disable-webhook
        - --lease-namespace=openshift-network-node-identity
        volumeMounts: [*credentials]
      - name: webhook
        image: "@OVNKUBE@"
        command:
        - bash
        - -c
        - >-
          exec ovnkube-identity --kubeconfig=/credentials/kubeconfig --disable-approver --webhook-cert-dir=/credentials
          --webhook-host=0.0.0.0 --webhook-port=9743 --extra-allowed-user=ovn-kubernetes-control-plane @INTERCONNECT@
        volumeMounts: [*credentials]
      volumes:
      - {name: config, configMap: {name: ovnkube-config}}
      - {name: credentials, secret: {secretName: control-plane}}
