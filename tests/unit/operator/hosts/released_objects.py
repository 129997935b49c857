"""What earlier releases have written to a tenant."""

from pathlib import Path

import yaml


def machine_config_of_0_4_0():
    return yaml.safe_load(Path(__file__).with_name("machine-config-0.4.0.yaml").read_text())


def machine_config_of_0_2_0():
    config = machine_config_of_0_4_0()
    dropins = [{"name": "90-dpu-network-operator.conf", "contents": "[Unit]\nConditionPathExists=!/\n"}]
    config["spec"]["config"]["systemd"]["units"] = [
        {"name": "openvswitch.service", "enabled": False, "mask": False, "dropins": dropins},
        {"name": "ovs-configuration.service", "enabled": False},
        {"name": "ovs-vswitchd.service", "dropins": dropins},
        {"name": "ovsdb-server.service", "enabled": False, "dropins": dropins},
        {"name": "wait-for-br-ex-up.service", "enabled": False},
    ]
    return config
