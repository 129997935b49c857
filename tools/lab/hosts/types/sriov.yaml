# The SR-IOV network operator's types, with the fields that its documentation has. An API server refuses any other.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sriovnetworknodepolicies.sriovnetwork.openshift.io}
spec:
  group: sriovnetwork.openshift.io
  scope: Namespaced
  names: {plural: sriovnetworknodepolicies, singular: sriovnetworknodepolicy, kind: SriovNetworkNodePolicy}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [nodeSelector, nicSelector, numVfs, resourceName]
            properties:
              nodeSelector: {type: object, additionalProperties: {type: string}}
              nicSelector:
                type: object
                properties:
                  vendor: {type: string}
                  deviceID: {type: string}
                  netFilter: {type: string}
                  pfNames: {type: array, items: {type: string}}
                  rootDevices: {type: array, items: {type: string}}
              numVfs: {type: integer, minimum: 0}
              resourceName: {type: string}
              deviceType: {type: string, enum: [netdevice, vfio-pci], default: netdevice}
              eSwitchMode: {type: string, enum: [legacy, switchdev]}
              excludeTopology: {type: boolean}
              externallyManaged: {type: boolean}
              isRdma: {type: boolean}
              linkType: {type: string}
              mtu: {type: integer}
              needVhostNet: {type: boolean}
              priority: {type: integer, minimum: 0, maximum: 99}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sriovoperatorconfigs.sriovnetwork.openshift.io}
spec:
  group: sriovnetwork.openshift.io
  scope: Namespaced
  names: {plural: sriovoperatorconfigs, singular: sriovoperatorconfig, kind: SriovOperatorConfig}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              configDaemonNodeSelector: {type: object, additionalProperties: {type: string}}
              disableDrain: {type: boolean}
              disablePlugins: {type: array, items: {type: string, enum: [mellanox]}}
              enableInjector: {type: boolean}
              enableOperatorWebhook: {type: boolean}
              featureGates: {type: object, additionalProperties: {type: boolean}}
              logLevel: {type: integer, minimum: 0, maximum: 2}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sriovnetworknodestates.sriovnetwork.openshift.io}
spec:
  group: sriovnetwork.openshift.io
  scope: Namespaced
  names: {plural: sriovnetworknodestates, singular: sriovnetworknodestate, kind: SriovNetworkNodeState}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, x-kubernetes-preserve-unknown-fields: true}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
