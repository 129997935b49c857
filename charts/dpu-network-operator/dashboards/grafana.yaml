# Made by `make dashboards` from tools/dashboards/fleet.py.
apiVersion: v1
kind: ConfigMap
metadata:
  name: dpu-network-operator-dpu-fleet
  labels:
    grafana_dashboard: '1'
data:
  dpu-fleet.json: |
    {
     "style": "dark",
     "editable": true,
     "graphTooltip": 0,
     "schemaVersion": 36,
     "templating": {
      "list": [
       {
        "id": "00000000-0000-0000-0000-000000000000",
        "type": "datasource",
        "name": "datasource",
        "hide": 0,
        "skipUrlSync": false,
        "label": "Prometheus",
        "query": "prometheus",
        "multi": false,
        "includeAll": false,
        "auto": false,
        "auto_min": "10s",
        "auto_count": 30
       },
       {
        "id": "00000000-0000-0000-0000-000000000000",
        "type": "query",
        "name": "tenant",
        "hide": 0,
        "skipUrlSync": false,
        "label": "Tenant",
        "query": "label_values(dpu_operator_condition, resource)",
        "datasource": {
         "type": "prometheus",
         "uid": "${datasource}"
        },
        "current": {
         "text": "All",
         "value": "$__all",
         "selected": true
        },
        "multi": false,
        "refresh": 2,
        "sort": 1,
        "includeAll": true,
        "allValue": ".+",
        "auto": false,
        "auto_min": "10s",
        "auto_count": 30
       }
      ]
     },
     "annotations": {},
     "uid": "dpu-fleet",
     "title": "DPU fleet",
     "tags": [
      "dpu"
     ],
     "timezone": "browser",
     "time": {
      "from": "now-6h",
      "to": "now"
     },
     "fiscalYearStartMonth": 0,
     "refresh": "1m",
     "panels": [
      {
       "type": "row",
       "collapsed": false,
       "id": 1,
       "panels": [],
       "title": "Overview",
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 0
       }
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [
          {
           "type": "value",
           "options": {
            "0": {
             "text": "No"
            },
            "1": {
             "text": "Yes"
            }
           }
          }
         ],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "red"
           },
           {
            "value": 1,
            "color": "green"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 2,
       "targets": [
        {
         "expr": "(sum(max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info)) + (count(max by (resource) (dpu_operator_condition{resource=~\"$tenant\", type=\"Degraded\", status=\"True\"})) or 0 * max(dpu_operator_info)) + (sum(max by (resource) (dpu_operator_agents_silent{resource=~\"$tenant\"}) and on (resource) max by (resource) (dpu_operator_condition{resource=~\"$tenant\", type=\"MachineConfigApplied\", status=\"True\"})) or 0 * max(dpu_operator_info)) == bool 0",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "Healthy",
       "description": "Yes if no DPU, OVNKubeConfig or agent requires action.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 0,
        "y": 1
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "green"
           },
           {
            "value": 1,
            "color": "red"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 3,
       "targets": [
        {
         "expr": "(sum(max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "Unhealthy DPUs",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 6,
        "y": 1
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "green"
           },
           {
            "value": 1,
            "color": "red"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 4,
       "targets": [
        {
         "expr": "(sum(max by (resource) (dpu_operator_agents_silent{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "Silent agents",
       "description": "Agents that have not reported for five minutes, or have never reported.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 12,
        "y": 1
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "green"
           },
           {
            "value": 1,
            "color": "red"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 5,
       "targets": [
        {
         "expr": "(count(max by (resource) (dpu_operator_condition{resource=~\"$tenant\", type=\"TenantClusterApiServerUnreachable\", status=\"True\"})) or 0 * max(dpu_operator_info))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "Unreachable tenants",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 18,
        "y": 1
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "text"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 6,
       "targets": [
        {
         "expr": "(sum((sum by (resource) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"})) or 0 * max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"}))) or 0 * max(dpu_operator_info))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "DPUs",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 0,
        "y": 5
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "text"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 7,
       "targets": [
        {
         "expr": "(sum(max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "Serving DPUs",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 6,
        "y": 5
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "green"
           },
           {
            "value": 1,
            "color": "orange"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 8,
       "targets": [
        {
         "expr": "(count(max by (resource, dpu) (dpu_operator_dpu_waits_for_host_timestamp_seconds{resource=~\"$tenant\"})) or 0 * max(dpu_operator_info))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "DPUs waiting for their hosts",
       "description": "DPUs that are about to go down and whose hosts are not drained yet.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 12,
        "y": 5
       },
       "repeatDirection": "h"
      },
      {
       "type": "stat",
       "transparent": false,
       "transformations": [],
       "options": {
        "graphMode": "none",
        "colorMode": "value",
        "justifyMode": "auto",
        "reduceOptions": {
         "calcs": [
          "lastNotNull"
         ]
        },
        "textMode": "auto",
        "orientation": "auto"
       },
       "fieldConfig": {
        "defaults": {
         "unit": "none",
         "mappings": [],
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "value": null,
            "color": "red"
           },
           {
            "value": 7,
            "color": "green"
           }
          ]
         },
         "noValue": "-"
        },
        "overrides": []
       },
       "id": 9,
       "targets": [
        {
         "expr": "min(floor(min by (resource) (dpu_operator_credential_expiry_timestamp_seconds{resource=~\"$tenant\"} - time()) / 86400))",
         "refId": "A",
         "instant": true,
         "range": false
        }
       ],
       "title": "Days to kubeconfig expiry",
       "description": "The kubeconfig that expires first.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 4,
        "w": 6,
        "x": 18,
        "y": 5
       },
       "repeatDirection": "h"
      },
      {
       "type": "row",
       "collapsed": false,
       "id": 10,
       "panels": [],
       "title": "Tenants",
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 9
       }
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true
          },
          "indexByName": {
           "resource": 0,
           "Value #A": 1,
           "Value #B": 2,
           "Value #C": 3,
           "Value #D": 4,
           "Value #E": 5,
           "Value #F": 6
          },
          "renameByName": {
           "resource": "Tenant",
           "Value #A": "DPUs",
           "Value #B": "Healthy",
           "Value #C": "Serving",
           "Value #D": "With a host",
           "Value #E": "Silent agents",
           "Value #F": "Days to expiry"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 11,
       "targets": [
        {
         "expr": "(sum by (resource) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"})) or 0 * max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"}))",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        },
        {
         "expr": "(sum by (resource) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"})) or 0 * max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})) - max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})",
         "refId": "B",
         "instant": true,
         "range": false,
         "format": "table"
        },
        {
         "expr": "max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})",
         "refId": "C",
         "instant": true,
         "range": false,
         "format": "table"
        },
        {
         "expr": "max by (resource) (dpu_operator_dpus_mapped{resource=~\"$tenant\"})",
         "refId": "D",
         "instant": true,
         "range": false,
         "format": "table"
        },
        {
         "expr": "max by (resource) (dpu_operator_agents_silent{resource=~\"$tenant\"})",
         "refId": "E",
         "instant": true,
         "range": false,
         "format": "table"
        },
        {
         "expr": "floor(min by (resource) (dpu_operator_credential_expiry_timestamp_seconds{resource=~\"$tenant\"} - time()) / 86400)",
         "refId": "F",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "DPUs by tenant",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 24,
        "x": 0,
        "y": 10
       },
       "repeatDirection": "h"
      },
      {
       "type": "row",
       "collapsed": false,
       "id": 12,
       "panels": [],
       "title": "Problems",
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 18
       }
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true,
           "Value": true
          },
          "indexByName": {
           "resource": 0,
           "dpu": 1,
           "reason": 2,
           "Value": 3
          },
          "renameByName": {
           "resource": "Tenant",
           "dpu": "DPU",
           "reason": "Reason"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 13,
       "targets": [
        {
         "expr": "max by (resource, dpu, reason) (dpu_operator_dpu_unwell{resource=~\"$tenant\"}) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "Unhealthy DPUs and their reasons",
       "description": "Run dpu-operator explain DPU to see the cause and the fix.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 10,
        "x": 0,
        "y": 19
       },
       "repeatDirection": "h"
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true,
           "Value": true
          },
          "indexByName": {
           "resource": 0,
           "type": 1,
           "status": 2,
           "reason": 3,
           "Value": 4
          },
          "renameByName": {
           "resource": "Tenant",
           "type": "Condition",
           "status": "Status",
           "reason": "Reason"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 14,
       "targets": [
        {
         "expr": "max by (resource, type, status, reason) (\n  dpu_operator_condition{resource=~\"$tenant\", type!~\"Available|Progressing|Degraded|TenantClusterApiServerUnreachable\", status!=\"True\"}\n  or dpu_operator_condition{resource=~\"$tenant\", type=\"TenantClusterApiServerUnreachable\", status!=\"False\"}\n) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "Unhealthy conditions",
       "description": "docs/troubleshooting.md explains each reason.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 14,
        "x": 10,
        "y": 19
       },
       "repeatDirection": "h"
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true
          },
          "indexByName": {
           "resource": 0,
           "dpu": 1,
           "Value": 2
          },
          "renameByName": {
           "resource": "Tenant",
           "dpu": "DPU",
           "Value": "Minutes"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 15,
       "targets": [
        {
         "expr": "floor((time() - max by (resource, dpu) (dpu_operator_agent_silent_since_timestamp_seconds{resource=~\"$tenant\"})) / 60) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "Silent agents by DPU",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 10,
        "x": 0,
        "y": 27
       },
       "repeatDirection": "h"
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true
          },
          "indexByName": {
           "resource": 0,
           "dpu": 1,
           "host": 2,
           "Value": 3
          },
          "renameByName": {
           "resource": "Tenant",
           "dpu": "DPU",
           "host": "Host",
           "Value": "Minutes"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 16,
       "targets": [
        {
         "expr": "floor((time() - max by (resource, dpu, host) (dpu_operator_dpu_waits_for_host_timestamp_seconds{resource=~\"$tenant\"})) / 60) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "DPUs waiting for a host drain",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 14,
        "x": 10,
        "y": 27
       },
       "repeatDirection": "h"
      },
      {
       "type": "row",
       "collapsed": false,
       "id": 17,
       "panels": [],
       "title": "Cards",
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 35
       }
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true,
           "Value": true
          },
          "indexByName": {
           "resource": 0,
           "dpu": 1,
           "problem": 2,
           "Value": 3
          },
          "renameByName": {
           "resource": "Tenant",
           "dpu": "DPU",
           "problem": "Problem"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 18,
       "targets": [
        {
         "expr": "group by (resource, dpu, problem) (label_replace(max by (resource, dpu) (dpu_operator_dpu_uplink_up{resource=~\"$tenant\"}) == 0, \"problem\", \"Uplink down\", \"\", \"\") or label_replace(min by (resource, dpu) (max by (resource, dpu, port) (dpu_operator_dpu_uplink_member_up{resource=~\"$tenant\"})) == 0, \"problem\", \"Bond member down\", \"\", \"\") or label_replace(max by (resource, dpu) (dpu_operator_dpu_health_reporter_error{resource=~\"$tenant\"}), \"problem\", \"Health reporter in error\", \"\", \"\") or label_replace(max by (resource, dpu) (dpu_operator_dpu_function_silent{resource=~\"$tenant\"}), \"problem\", \"Function does not respond\", \"\", \"\") or label_replace(max by (resource, dpu) (dpu_operator_dpu_flows{resource=~\"$tenant\"}) > 0 and max by (resource, dpu) (dpu_operator_dpu_flows_offloaded{resource=~\"$tenant\"}) == 0, \"problem\", \"No flow offloaded\", \"\", \"\") or label_replace(count by (resource, dpu) (max by (resource, dpu, direction) (dpu_operator_dpu_host_flows{resource=~\"$tenant\"}) > 0 and max by (resource, dpu, direction) (dpu_operator_dpu_host_flows_offloaded{resource=~\"$tenant\"}) == 0) and max by (resource, dpu) (dpu_operator_dpu_flows_offloaded{resource=~\"$tenant\"}) > 0, \"problem\", \"One direction not offloaded\", \"\", \"\")) or on () label_replace(0 * max(dpu_operator_info), \"resource\", \"none\", \"\", \"\")",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "Cards with a problem",
       "description": "Run dpu-agent status on the DPU for details.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 36
       },
       "repeatDirection": "h"
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true
          },
          "indexByName": {
           "resource": 0,
           "running": 1,
           "stored": 2,
           "Value": 3
          },
          "renameByName": {
           "resource": "Tenant",
           "running": "Running",
           "stored": "Stored",
           "Value": "DPUs"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 19,
       "targets": [
        {
         "expr": "count by (resource, running, stored) (max by (resource, dpu, running, stored) (dpu_operator_dpu_firmware_info{resource=~\"$tenant\"}))",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "Firmware",
       "description": "A stored version that differs becomes active when the card is reset.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 36
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 20,
       "targets": [
        {
         "expr": "sum by (resource) (max by (resource, dpu) (dpu_operator_dpu_flows{resource=~\"$tenant\"}))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{resource}}"
        }
       ],
       "title": "Uplink flows by tenant",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 44
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 21,
       "targets": [
        {
         "expr": "sum by (resource) (max by (resource, dpu) (dpu_operator_dpu_flows_offloaded{resource=~\"$tenant\"}))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{resource}}"
        }
       ],
       "title": "Offloaded flows by tenant",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 44
       },
       "repeatDirection": "h"
      },
      {
       "type": "row",
       "collapsed": false,
       "id": 22,
       "panels": [],
       "title": "History",
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 52
       }
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 23,
       "targets": [
        {
         "expr": "max by (resource) (dpu_operator_dpus_serving{resource=~\"$tenant\"})",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{resource}}"
        }
       ],
       "title": "Serving DPUs by tenant",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 53
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 24,
       "targets": [
        {
         "expr": "max by (resource) (dpu_operator_dpus_unwell{resource=~\"$tenant\"})",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{resource}}"
        }
       ],
       "title": "Unhealthy DPUs by tenant",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 53
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 25,
       "targets": [
        {
         "expr": "sum by (type) (max by (resource, type) (\n  dpu_operator_condition{resource=~\"$tenant\", type!~\"Available|Progressing|Degraded|TenantClusterApiServerUnreachable\", status!=\"True\"}\n  or dpu_operator_condition{resource=~\"$tenant\", type=\"TenantClusterApiServerUnreachable\", status!=\"False\"}\n) or 0 * max by (resource, type) (dpu_operator_condition{resource=~\"$tenant\", type!~\"Available|Progressing|Degraded\"}))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{type}}"
        }
       ],
       "title": "Tenants with an unhealthy condition",
       "description": "Choose a tenant to see its own conditions.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 61
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 30,
          "stacking": {
           "mode": "normal"
          }
         }
        },
        "overrides": []
       },
       "id": 26,
       "targets": [
        {
         "expr": "sum by (state) (max by (resource, state) (dpu_operator_dpus{resource=~\"$tenant\"}))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{state}}"
        }
       ],
       "title": "DPUs by agent state",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 61
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 30,
          "stacking": {
           "mode": "normal"
          }
         }
        },
        "overrides": []
       },
       "id": 27,
       "targets": [
        {
         "expr": "sum by (state) (max by (resource, state) (dpu_operator_rollout_hosts{resource=~\"$tenant\"}))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{state}}"
        }
       ],
       "title": "Hosts of spec.hosts by state",
       "description": "The hosts that the operator hands over or takes back.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 24,
        "x": 0,
        "y": 69
       },
       "repeatDirection": "h"
      },
      {
       "type": "row",
       "collapsed": false,
       "id": 28,
       "panels": [],
       "title": "Operator",
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 77
       }
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 29,
       "targets": [
        {
         "expr": "60 * sum by (result) (rate(dpu_operator_reconciles_total{resource=~\"$tenant\"}[5m]))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{result}}"
        }
       ],
       "title": "Reconciles per minute",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 78
       },
       "repeatDirection": "h"
      },
      {
       "type": "timeseries",
       "transparent": false,
       "transformations": [],
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom",
         "showLegend": true,
         "calcs": []
        },
        "tooltip": {
         "mode": "multi",
         "sort": "asc"
        }
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "min": 0,
         "custom": {
          "fillOpacity": 0,
          "stacking": {
           "mode": "none"
          }
         }
        },
        "overrides": []
       },
       "id": 30,
       "targets": [
        {
         "expr": "sum by (resource) (rate(dpu_operator_reconcile_seconds_sum{resource=~\"$tenant\"}[5m])) / (sum by (resource) (rate(dpu_operator_reconcile_seconds_count{resource=~\"$tenant\"}[5m])) > 0) or 0 * sum by (resource) (rate(dpu_operator_reconcile_seconds_count{resource=~\"$tenant\"}[5m]))",
         "refId": "A",
         "instant": false,
         "range": true,
         "legendFormat": "{{resource}}"
        }
       ],
       "title": "Reconcile duration",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 78
       },
       "repeatDirection": "h"
      },
      {
       "type": "table",
       "transparent": false,
       "transformations": [
        {
         "id": "merge",
         "options": {}
        },
        {
         "id": "organize",
         "options": {
          "excludeByName": {
           "Time": true,
           "Value": true
          },
          "indexByName": {
           "resource": 0,
           "version": 1,
           "Value": 2
          },
          "renameByName": {
           "resource": "Component",
           "version": "Release"
          }
         }
        }
       ],
       "options": {
        "frameIndex": 0,
        "showHeader": true,
        "showTypeIcons": false,
        "footer": {
         "show": false,
         "reducer": [],
         "countRows": false
        },
        "cellHeight": "sm"
       },
       "fieldConfig": {
        "defaults": {
         "decimals": 0
        },
        "overrides": []
       },
       "id": 31,
       "targets": [
        {
         "expr": "max by (resource, version) (dpu_operator_tenant_info{resource=~\"$tenant\"}) or label_replace(max by (version) (dpu_operator_info), \"resource\", \"the operator\", \"\", \"\")",
         "refId": "A",
         "instant": true,
         "range": false,
         "format": "table"
        }
       ],
       "title": "Releases",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 78
       },
       "repeatDirection": "h"
      }
     ]
    }
