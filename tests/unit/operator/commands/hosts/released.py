"""What earlier releases have written to a tenant."""

from dpu_operator.hosts.plan.tenant_objects import no_open_vswitch


def machine_config_of_0_2_0():
    config = no_open_vswitch()
    dropins = [{"name": "90-dpu-network-operator.conf", "contents": "[Unit]\nConditionPathExists=!/\n"}]
    config["spec"]["config"]["systemd"]["units"] = [
        {"name": "openvswitch.service", "enabled": False, "mask": False, "dropins": dropins},
        {"name": "ovs-configuration.service", "enabled": False},
        {"name": "ovs-vswitchd.service", "dropins": dropins},
        {"name": "ovsdb-server.service", "enabled": False, "dropins": dropins},
        {"name": "wait-for-br-ex-up.service", "enabled": False},
    ]
    return config
