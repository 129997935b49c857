"""Renders a host's MachineConfig as the machine-config-operator does."""

from tools.lab.cluster import mco_rules
from tools.lab.hosts import workers


def rendered(*configs):
    worker, pool = workers.worker_pool()
    return mco_rules.rendered(pool | {"metadata": {"name": "any", "uid": "1"}}, [worker, *configs])
