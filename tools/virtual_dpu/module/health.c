// SPDX-License-Identifier: GPL-2.0-only
/*
 * The devlink health reporters that mlx5 creates for each function (Linux 6.12, mlx5/core/health.c, diag/reporter_vnic.c).
 * The physical port has `tx` (en/reporter_tx.c). It and `fw_fatal` can recover, which here fails until the knob is cleared.
 */
#include "card.h"

static int recover(struct devlink_health_reporter *reporter, void *context, struct netlink_ext_ack *extack)
{
	struct card_health *health = devlink_health_reporter_priv(reporter);

	return READ_ONCE(health->failing) ? -EIO : 0;
}

static const struct devlink_health_reporter_ops fw_ops = { .name = "fw" };
static const struct devlink_health_reporter_ops fatal_ops = { .name = "fw_fatal", .recover = recover };
static const struct devlink_health_reporter_ops tx_ops = { .name = "tx", .recover = recover };
static const struct devlink_health_reporter_ops vnic_ops = { .name = "vnic" }; /* only has counters, and is never in error */

/* Call with the devlink instance locked. */
int card_health_create(struct card_function *fn)
{
	fn->fw.reporter = devl_health_reporter_create(fn->devlink, &fw_ops, 0, &fn->fw);
	if (IS_ERR(fn->fw.reporter))
		return PTR_ERR(fn->fw.reporter);
	fn->fw_fatal.reporter = devl_health_reporter_create(fn->devlink, &fatal_ops, 0, &fn->fw_fatal);
	if (IS_ERR(fn->fw_fatal.reporter)) {
		devl_health_reporter_destroy(fn->fw.reporter);
		return PTR_ERR(fn->fw_fatal.reporter);
	}
	fn->vnic = devl_health_reporter_create(fn->devlink, &vnic_ops, 0, NULL);
	if (IS_ERR(fn->vnic)) {
		devl_health_reporter_destroy(fn->fw_fatal.reporter);
		devl_health_reporter_destroy(fn->fw.reporter);
		return PTR_ERR(fn->vnic);
	}
	return 0;
}

/* Call with the devlink instance locked. */
void card_health_destroy(struct card_function *fn)
{
	devl_health_reporter_destroy(fn->vnic);
	devl_health_reporter_destroy(fn->fw_fatal.reporter);
	devl_health_reporter_destroy(fn->fw.reporter);
}

/* Call with the function's instance locked, which in the auxiliary layout is not the port's. */
int card_port_health_create(struct card_function *fn)
{
	fn->tx.failing = false;
	if (card_auxiliary)
		fn->tx.reporter = devlink_port_health_reporter_create(&fn->uplink.dl, &tx_ops, 0, &fn->tx);
	else
		fn->tx.reporter = devl_port_health_reporter_create(&fn->uplink.dl, &tx_ops, 0, &fn->tx);
	return PTR_ERR_OR_ZERO(fn->tx.reporter);
}

/* Call with the function's instance locked. */
void card_port_health_destroy(struct card_function *fn)
{
	if (card_auxiliary)
		devlink_health_reporter_destroy(fn->tx.reporter);
	else
		devl_health_reporter_destroy(fn->tx.reporter);
}

/* Call without the lock, which devlink takes for the automatic recovery. */
void card_health_set(struct card_health *health, bool failing)
{
	WRITE_ONCE(health->failing, failing);
	if (failing)
		devlink_health_report(health->reporter, "error requested by a knob", NULL);
	else
		devlink_health_reporter_state_update(health->reporter, DEVLINK_HEALTH_REPORTER_STATE_HEALTHY);
}
