# Made by `make dashboards` from tools/dashboards/fleet.py.
apiVersion: v1
kind: ConfigMap
metadata:
  name: dpu-network-operator-dpu-fleet
  namespace: openshift-config-managed
  labels:
    console.openshift.io/dashboard: 'true'
data:
  dpu-fleet.json: |
    {
     "title": "DPU fleet",
     "tags": [
      "dpu"
     ],
     "schemaVersion": 16,
     "templating": {
      "list": [
       {
        "name": "tenant",
        "type": "query",
        "query": "label_values(dpu_operator_condition, resource)",
        "includeAll": true,
        "hide": 0,
        "options": []
       }
      ]
     },
     "rows": [
      {
       "title": "Overview",
       "showTitle": true,
       "collapse": false,
       "panels": [
        {
         "title": "Healthy",
         "span": 3,
         "targets": [
          {
           "expr": "(sum(max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info)) + (count(max by (resource) (dpu_operator_condition{resource=~\"$tenant\", type=\"Degraded\", status=\"True\"})) or 0 * max(dpu_operator_info)) + (sum(max by (resource) (dpu_operator_agents_silent{resource=~\"$tenant\"}) and on (resource) max by (resource) (dpu_operator_condition{resource=~\"$tenant\", type=\"MachineConfigApplied\", status=\"True\"})) or 0 * max(dpu_operator_info)) == bool 0",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [
          {
           "op": "=",
           "value": "0",
           "text": "No"
          },
          {
           "op": "=",
           "value": "1",
           "text": "Yes"
          }
         ],
         "options": {
          "fieldOptions": {
           "thresholds": [
            {
             "color": "red",
             "value": -1000000
            },
            {
             "color": "green",
             "value": 0.5
            }
           ]
          }
         },
         "id": 1
        },
        {
         "title": "Unhealthy DPUs",
         "span": 3,
         "targets": [
          {
           "expr": "(sum(max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": [
            {
             "color": "green",
             "value": -1000000
            },
            {
             "color": "red",
             "value": 0.5
            }
           ]
          }
         },
         "id": 2
        },
        {
         "title": "Silent agents",
         "span": 3,
         "targets": [
          {
           "expr": "(sum(max by (resource) (dpu_operator_agents_silent{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": [
            {
             "color": "green",
             "value": -1000000
            },
            {
             "color": "red",
             "value": 0.5
            }
           ]
          }
         },
         "id": 3
        },
        {
         "title": "Unreachable tenants",
         "span": 3,
         "targets": [
          {
           "expr": "(count(max by (resource) (dpu_operator_condition{resource=~\"$tenant\", type=\"TenantClusterApiServerUnreachable\", status=\"True\"})) or 0 * max(dpu_operator_info))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": [
            {
             "color": "green",
             "value": -1000000
            },
            {
             "color": "red",
             "value": 0.5
            }
           ]
          }
         },
         "id": 4
        },
        {
         "title": "DPUs",
         "span": 3,
         "targets": [
          {
           "expr": "(sum((sum by (resource) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"})) or 0 * max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"}))) or 0 * max(dpu_operator_info))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": []
          }
         },
         "id": 5
        },
        {
         "title": "Serving DPUs",
         "span": 3,
         "targets": [
          {
           "expr": "(sum(max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": []
          }
         },
         "id": 6
        },
        {
         "title": "DPUs waiting for their hosts",
         "span": 3,
         "targets": [
          {
           "expr": "(count(max by (resource, dpu) (dpu_operator_dpu_waits_for_host_timestamp_seconds{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": [
            {
             "color": "green",
             "value": -1000000
            },
            {
             "color": "orange",
             "value": 0.5
            }
           ]
          }
         },
         "id": 7
        },
        {
         "title": "Days to kubeconfig expiry",
         "span": 3,
         "targets": [
          {
           "expr": "min(floor(min by (resource) (dpu_operator_credential_expiry_timestamp_seconds{resource=~\"$tenant\"} - time()) / 86400))",
           "refId": "A"
          }
         ],
         "type": "singlestat",
         "format": "short",
         "decimals": 0,
         "valueMaps": [],
         "options": {
          "fieldOptions": {
           "thresholds": [
            {
             "color": "red",
             "value": -1000000
            },
            {
             "color": "green",
             "value": 6.5
            }
           ]
          }
         },
         "id": 8
        }
       ]
      },
      {
       "title": "Tenants",
       "showTitle": true,
       "collapse": false,
       "panels": [
        {
         "title": "DPUs by tenant",
         "span": 12,
         "targets": [
          {
           "expr": "(sum by (resource) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"})) or 0 * max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"}))",
           "refId": "A"
          },
          {
           "expr": "(sum by (resource) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"})) or 0 * max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})) - max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})",
           "refId": "B"
          },
          {
           "expr": "max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})",
           "refId": "C"
          },
          {
           "expr": "max by (resource) (dpu_operator_dpus_mapped{resource=~\"$tenant\"})",
           "refId": "D"
          },
          {
           "expr": "max by (resource) (dpu_operator_agents_silent{resource=~\"$tenant\"})",
           "refId": "E"
          },
          {
           "expr": "floor(min by (resource) (dpu_operator_credential_expiry_timestamp_seconds{resource=~\"$tenant\"} - time()) / 86400)",
           "refId": "F"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "Value #A",
           "alias": "DPUs",
           "type": "number",
           "unit": "short",
           "decimals": 0
          },
          {
           "pattern": "Value #B",
           "alias": "Healthy",
           "type": "number",
           "unit": "short",
           "decimals": 0
          },
          {
           "pattern": "Value #C",
           "alias": "Serving",
           "type": "number",
           "unit": "short",
           "decimals": 0
          },
          {
           "pattern": "Value #D",
           "alias": "With a host",
           "type": "number",
           "unit": "short",
           "decimals": 0
          },
          {
           "pattern": "Value #E",
           "alias": "Silent agents",
           "type": "number",
           "unit": "short",
           "decimals": 0
          },
          {
           "pattern": "Value #F",
           "alias": "Days to expiry",
           "type": "number",
           "unit": "short",
           "decimals": 0
          }
         ],
         "id": 9
        }
       ]
      },
      {
       "title": "Problems",
       "showTitle": true,
       "collapse": false,
       "panels": [
        {
         "title": "Unhealthy DPUs and their reasons",
         "span": 5,
         "targets": [
          {
           "expr": "max by (resource, dpu, reason) (dpu_operator_dpu_unwell{resource=~\"$tenant\"}) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "dpu",
           "alias": "DPU",
           "type": "string"
          },
          {
           "pattern": "reason",
           "alias": "Reason",
           "type": "string"
          }
         ],
         "id": 10
        },
        {
         "title": "Unhealthy conditions",
         "span": 7,
         "targets": [
          {
           "expr": "max by (resource, type, status, reason) (\n  dpu_operator_condition{resource=~\"$tenant\", type!~\"Available|Progressing|Degraded|TenantClusterApiServerUnreachable\", status!=\"True\"}\n  or dpu_operator_condition{resource=~\"$tenant\", type=\"TenantClusterApiServerUnreachable\", status!=\"False\"}\n) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "type",
           "alias": "Condition",
           "type": "string"
          },
          {
           "pattern": "status",
           "alias": "Status",
           "type": "string"
          },
          {
           "pattern": "reason",
           "alias": "Reason",
           "type": "string"
          }
         ],
         "id": 11
        },
        {
         "title": "Silent agents by DPU",
         "span": 5,
         "targets": [
          {
           "expr": "floor((time() - max by (resource, dpu) (dpu_operator_agent_silent_since_timestamp_seconds{resource=~\"$tenant\"})) / 60) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "dpu",
           "alias": "DPU",
           "type": "string"
          },
          {
           "pattern": "Value #A",
           "alias": "Minutes",
           "type": "number",
           "unit": "short",
           "decimals": 0
          }
         ],
         "id": 12
        },
        {
         "title": "DPUs waiting for a host drain",
         "span": 7,
         "targets": [
          {
           "expr": "floor((time() - max by (resource, dpu, host) (dpu_operator_dpu_waits_for_host_timestamp_seconds{resource=~\"$tenant\"})) / 60) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "dpu",
           "alias": "DPU",
           "type": "string"
          },
          {
           "pattern": "host",
           "alias": "Host",
           "type": "string"
          },
          {
           "pattern": "Value #A",
           "alias": "Minutes",
           "type": "number",
           "unit": "short",
           "decimals": 0
          }
         ],
         "id": 13
        }
       ]
      },
      {
       "title": "Cards",
       "showTitle": true,
       "collapse": false,
       "panels": [
        {
         "title": "Cards with a problem",
         "span": 6,
         "targets": [
          {
           "expr": "group by (resource, dpu, problem) (label_replace(max by (resource, dpu) (dpu_operator_dpu_uplink_up{resource=~\"$tenant\"}) == 0, \"problem\", \"Uplink down\", \"\", \"\") or label_replace(min by (resource, dpu) (max by (resource, dpu, port) (dpu_operator_dpu_uplink_member_up{resource=~\"$tenant\"})) == 0, \"problem\", \"Bond member down\", \"\", \"\") or label_replace(max by (resource, dpu) (dpu_operator_dpu_health_reporter_error{resource=~\"$tenant\"}), \"problem\", \"Health reporter in error\", \"\", \"\") or label_replace(max by (resource, dpu) (dpu_operator_dpu_function_silent{resource=~\"$tenant\"}), \"problem\", \"Function does not respond\", \"\", \"\") or label_replace(max by (resource, dpu) (dpu_operator_dpu_flows{resource=~\"$tenant\"}) > 0 and max by (resource, dpu) (dpu_operator_dpu_flows_offloaded{resource=~\"$tenant\"}) == 0, \"problem\", \"No flow offloaded\", \"\", \"\") or label_replace(count by (resource, dpu) (max by (resource, dpu, direction) (dpu_operator_dpu_host_flows{resource=~\"$tenant\"}) > 0 and max by (resource, dpu, direction) (dpu_operator_dpu_host_flows_offloaded{resource=~\"$tenant\"}) == 0) and max by (resource, dpu) (dpu_operator_dpu_flows_offloaded{resource=~\"$tenant\"}) > 0, \"problem\", \"One direction not offloaded\", \"\", \"\")) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "dpu",
           "alias": "DPU",
           "type": "string"
          },
          {
           "pattern": "problem",
           "alias": "Problem",
           "type": "string"
          }
         ],
         "id": 14
        },
        {
         "title": "Firmware",
         "span": 6,
         "targets": [
          {
           "expr": "count by (resource, running, stored) (max by (resource, dpu, running, stored) (dpu_operator_dpu_firmware_info{resource=~\"$tenant\"}))",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Tenant",
           "type": "string"
          },
          {
           "pattern": "running",
           "alias": "Running",
           "type": "string"
          },
          {
           "pattern": "stored",
           "alias": "Stored",
           "type": "string"
          },
          {
           "pattern": "Value #A",
           "alias": "DPUs",
           "type": "number",
           "unit": "short",
           "decimals": 0
          }
         ],
         "id": 15
        },
        {
         "title": "Uplink flows by tenant",
         "span": 6,
         "targets": [
          {
           "expr": "sum by (resource) (max by (resource, dpu) (dpu_operator_dpu_flows{resource=~\"$tenant\"}))",
           "refId": "A",
           "legendFormat": "{{resource}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 16
        },
        {
         "title": "Offloaded flows by tenant",
         "span": 6,
         "targets": [
          {
           "expr": "sum by (resource) (max by (resource, dpu) (dpu_operator_dpu_flows_offloaded{resource=~\"$tenant\"}))",
           "refId": "A",
           "legendFormat": "{{resource}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 17
        }
       ]
      },
      {
       "title": "History",
       "showTitle": true,
       "collapse": false,
       "panels": [
        {
         "title": "Serving DPUs by tenant",
         "span": 6,
         "targets": [
          {
           "expr": "max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})",
           "refId": "A",
           "legendFormat": "{{resource}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 18
        },
        {
         "title": "Unhealthy DPUs by tenant",
         "span": 6,
         "targets": [
          {
           "expr": "max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})",
           "refId": "A",
           "legendFormat": "{{resource}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 19
        },
        {
         "title": "Tenants with an unhealthy condition",
         "span": 6,
         "targets": [
          {
           "expr": "sum by (type) (max by (resource, type) (\n  dpu_operator_condition{resource=~\"$tenant\", type!~\"Available|Progressing|Degraded|TenantClusterApiServerUnreachable\", status!=\"True\"}\n  or dpu_operator_condition{resource=~\"$tenant\", type=\"TenantClusterApiServerUnreachable\", status!=\"False\"}\n) or 0 * max by (resource, type) (dpu_operator_condition{resource=~\"$tenant\", type!~\"Available|Progressing|Degraded\"}))",
           "refId": "A",
           "legendFormat": "{{type}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 20
        },
        {
         "title": "DPUs by agent state",
         "span": 6,
         "targets": [
          {
           "expr": "sum by (state) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"}))",
           "refId": "A",
           "legendFormat": "{{state}}"
          }
         ],
         "type": "graph",
         "stack": true,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 21
        },
        {
         "title": "Hosts of spec.hosts by state",
         "span": 12,
         "targets": [
          {
           "expr": "sum by (state) (max by (resource, state) (dpu_operator_rollout_hosts{resource=~\"$tenant\"}))",
           "refId": "A",
           "legendFormat": "{{state}}"
          }
         ],
         "type": "graph",
         "stack": true,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 22
        }
       ]
      },
      {
       "title": "Operator",
       "showTitle": true,
       "collapse": false,
       "panels": [
        {
         "title": "Reconciles per minute",
         "span": 4,
         "targets": [
          {
           "expr": "60 * sum by (result) (rate(dpu_operator_reconciles_total{resource=~\"$tenant\"}[5m]))",
           "refId": "A",
           "legendFormat": "{{result}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "short"
          }
         ],
         "id": 23
        },
        {
         "title": "Reconcile duration",
         "span": 4,
         "targets": [
          {
           "expr": "sum by (resource) (rate(dpu_operator_reconcile_seconds_sum{resource=~\"$tenant\"}[5m])) / (sum by (resource) (rate(dpu_operator_reconcile_seconds_count{resource=~\"$tenant\"}[5m])) > 0) or 0 * sum by (resource) (rate(dpu_operator_reconcile_seconds_count{resource=~\"$tenant\"}[5m]))",
           "refId": "A",
           "legendFormat": "{{resource}}"
          }
         ],
         "type": "graph",
         "stack": false,
         "legend": {
          "show": true
         },
         "yaxes": [
          {
           "format": "s"
          }
         ],
         "id": 24
        },
        {
         "title": "Releases",
         "span": 4,
         "targets": [
          {
           "expr": "max by (resource, version) (dpu_operator_tenant_info{resource=~\"$tenant\"}) or label_replace(max by (version) (dpu_operator_info), \"resource\", \"the operator\", \"\", \"\")",
           "refId": "A"
          }
         ],
         "type": "table",
         "transform": "table",
         "styles": [
          {
           "pattern": "resource",
           "alias": "Component",
           "type": "string"
          },
          {
           "pattern": "version",
           "alias": "Release",
           "type": "string"
          }
         ],
         "id": 25
        }
       ]
      }
     ]
    }
