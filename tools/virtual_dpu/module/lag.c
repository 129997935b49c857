// SPDX-License-Identifier: GPL-2.0-only
/* What the driver tells of a bond of both uplinks: /sys/kernel/debug/mlx5/FUNCTION/lag/, with the words of mlx5's own files. */
#include <linux/rtnetlink.h>
#include <linux/seq_file.h>
#include "card.h"

static struct dentry *root;
static struct card_function *functions[CARD_FUNCTIONS];

static struct net_device *bond_of(struct card_function *fn)
{
	struct net_device *master = fn && fn->uplink.netdev ? netdev_master_upper_dev_get(fn->uplink.netdev) : NULL;

	return master && netif_is_bond_master(master) ? master : NULL;
}

/* NULL: not active. Both functions have to agree on the mode, as with the real one. */
static const char *type_of(struct card_function *fn)
{
	struct net_device *bond;

	if (fn->lag[0])
		return strcmp(fn->lag, "disabled") ? fn->lag : NULL;
	bond = bond_of(functions[0]);
	if (!bond || bond != bond_of(functions[1]) || functions[0]->mode != functions[1]->mode)
		return NULL;
	return functions[0]->mode == DEVLINK_ESWITCH_MODE_SWITCHDEV ? "switchdev" : "roce";
}

static int state_show(struct seq_file *file, void *unused)
{
	rtnl_lock();
	seq_puts(file, type_of(file->private) ? "active\n" : "disabled\n");
	rtnl_unlock();
	return 0;
}
DEFINE_SHOW_ATTRIBUTE(state);

static int type_show(struct seq_file *file, void *unused)
{
	const char *type;

	rtnl_lock();
	type = type_of(file->private);
	if (type)
		seq_printf(file, "%s\n", type);
	rtnl_unlock();
	return type ? 0 : -EINVAL;
}
DEFINE_SHOW_ATTRIBUTE(type);

void card_lag_create(struct card_function *fn)
{
	struct dentry *folder;

	rtnl_lock();
	functions[fn->pf] = fn;
	rtnl_unlock();
	fn->driver_debugfs = debugfs_create_dir(pci_name(fn->pdev), root);
	folder = debugfs_create_dir("lag", fn->driver_debugfs);
	debugfs_create_file("state", 0444, folder, fn, &state_fops);
	debugfs_create_file("type", 0444, folder, fn, &type_fops);
	debugfs_create_u32("fw_pages_host_pf", 0400, debugfs_create_dir("pages", fn->driver_debugfs), &fn->host_pf_pages);
}

void card_lag_destroy(struct card_function *fn)
{
	debugfs_remove(fn->driver_debugfs);
	rtnl_lock();
	functions[fn->pf] = NULL;
	rtnl_unlock();
}

void card_lag_init(void)
{
	root = debugfs_create_dir("mlx5", NULL);
}

void card_lag_exit(void)
{
	debugfs_remove(root);
}
