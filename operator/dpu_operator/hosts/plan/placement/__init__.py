"""Predicts where the pods of the selected hosts can run once all of these hosts have moved.

A drain is temporary, but a hand-over is not: the host keeps its taint, and connects only pods with a virtual function.
`replicas` derives the pod that a controller would create next, `scheduler` applies kube-scheduler's filters to it, and
`forecast` does both for every affected workload.
"""
