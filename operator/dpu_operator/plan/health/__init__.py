"""One health record for each DPU and its host, computed by `records.evaluate`.

The running operator and the commands call that same function, each with its own observation of both clusters. A few
facts need more than a command can observe, such as a refused eviction or the pods from before a reboot. The operator
determines those (`drains`, `host_pods`, `hosts`, `mapping`) and publishes them in `status.findings` (`findings`), where
the commands read them. A fact is good only with its `evidence`, and `causes` separates faults from their consequences.
No record depends on the wording of a message. What a host can do now comes first (`service`, `dpu_service`), because
planned work and taints decide by it.
"""
