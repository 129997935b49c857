"""Gives the example tenant a user-defined network."""

import dataclasses

from dpu_operator.model.clusters import OvnNetwork


def with_network(world, *, primary=True):
    world.tenant = dataclasses.replace(world.tenant, networks=(OvnNetwork("shop/blue", "layer2", primary),))
    return world
