// SPDX-License-Identifier: GPL-2.0-only
/*
 * The devlink instance of a function's physical port. Since Linux 6.3 that is not the PCI function's instance, but one of the
 * auxiliary device mlx5_core.eth.N (mlx5/core/dev.c, en/devlink.c). The netdev's parent is the PCI function in both layouts.
 */
#include <linux/auxiliary_bus.h>
#include "card.h"

static const struct devlink_ops no_ops;

static int device_create_eth(struct card_function *fn)
{
	struct auxiliary_device *eth = kzalloc(sizeof(*eth), GFP_KERNEL);
	int err;

	if (!eth)
		return -ENOMEM;
	eth->name = "eth";
	eth->id = fn->pf;
	eth->dev.parent = &fn->pdev->dev;
	/*
	 * devlink drops its reference to the device in deferred work (net/devlink/core.c, devlink_release), which can run
	 * after rmmod. So the release function must not be in this module.
	 */
	BUILD_BUG_ON(offsetof(struct auxiliary_device, dev) != 0);
	eth->dev.release = (void (*)(struct device *))kfree;
	err = auxiliary_device_init(eth);
	if (err) {
		kfree(eth);
		return err;
	}
	err = __auxiliary_device_add(eth, "mlx5_core");
	if (err) {
		auxiliary_device_uninit(eth);
		return err;
	}
	fn->eth = eth;
	return 0;
}

static void device_destroy_eth(struct card_function *fn)
{
	auxiliary_device_delete(fn->eth);
	auxiliary_device_uninit(fn->eth);
}

/* Call with the function's instance locked. */
int card_physical_port_register(struct card_function *fn, unsigned int index)
{
	int err;

	if (!card_auxiliary)
		return devl_port_register(fn->devlink, &fn->uplink.dl, index);
	err = device_create_eth(fn);
	if (err)
		return err;
	fn->eth_devlink = devlink_alloc(&no_ops, 0, &fn->eth->dev);
	if (!fn->eth_devlink) {
		err = -ENOMEM;
		goto device;
	}
	err = devl_nested_devlink_set(fn->devlink, fn->eth_devlink);
	if (err)
		goto free;
	devlink_register(fn->eth_devlink);
	err = devlink_port_register(fn->eth_devlink, &fn->uplink.dl, index);
	if (!err)
		return 0;
	devlink_unregister(fn->eth_devlink);
free:
	devlink_free(fn->eth_devlink);
device:
	device_destroy_eth(fn);
	return err;
}

/* Call with the function's instance locked. */
void card_physical_port_unregister(struct card_function *fn)
{
	if (!card_auxiliary) {
		devl_port_unregister(&fn->uplink.dl);
		return;
	}
	devlink_port_unregister(&fn->uplink.dl);
	devlink_unregister(fn->eth_devlink);
	devlink_free(fn->eth_devlink);
	device_destroy_eth(fn);
}
