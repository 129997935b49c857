// SPDX-License-Identifier: GPL-2.0-only
/* The life cycle of the host's PF, which works only while the DPU has set up its eswitch. Under the instance's lock.
 * The files are those of mlx5/core in Linux 6.12.
 */
#include "card.h"

#define HOST_PF_PAGES 4096 /* any number but 0 */

/* Loading the driver does not enable the host's PF (ecpf.c, mlx5_host_pf_init). Setting up the eswitch does, in either mode
 * (eswitch.c, mlx5_eswitch_enable_pf_vf_vports).
 */
static bool enabled(const struct card_function *fn)
{
	return fn->mode == DEVLINK_ESWITCH_MODE_SWITCHDEV || fn->legacy_eswitch;
}

/* Call after each change of the eswitch. A running host keeps its netdev and waits (health.c, mlx5_health_try_recover). */
int card_host_follow_eswitch(struct card_function *fn)
{
	struct card_port *host = &fn->host_pf;
	int err = 0;

	if (fn->host_booting && enabled(fn)) {
		/* After its timeout the probe has failed, and the kernel does not repeat it (main.c, wait_fw_init). */
		if (time_before(jiffies, fn->host_gives_up))
			err = card_host_netdev_create(fn);
		fn->host_booting = false;
	}
	/* The DPU supplies the memory that the firmware needs for a running PF of the host (pagealloc.c). */
	fn->host_pf_pages = enabled(fn) && host->far ? HOST_PF_PAGES : 0;
	if (fn->legacy_eswitch)
		card_netdev_bypass(fn->uplink.far, host->far);
	return err;
}

/* The host boots, or binds its driver again. The driver waits for so long until the DPU enables its function. */
int card_host_probe(struct card_function *fn, unsigned int timeout_ms)
{
	if (!fn->host_pf_present)
		return -ENODEV;
	card_host_netdev_destroy(fn);
	fn->host_booting = true;
	fn->host_gives_up = jiffies + msecs_to_jiffies(timeout_ms);
	return card_host_follow_eswitch(fn);
}

/* Virtual functions of the DPU itself set up an eswitch in legacy mode (sriov.c), which forwards without any software. */
int card_legacy_eswitch_set(struct card_function *fn, bool on)
{
	if (on && (fn->mode != DEVLINK_ESWITCH_MODE_LEGACY || fn->infiniband))
		return -EINVAL;
	if (fn->legacy_eswitch && !on) {
		card_netdev_bypass(fn->uplink.far, NULL);
		card_netdev_part(NULL, fn->host_pf.far);
	}
	fn->legacy_eswitch = on;
	return card_host_follow_eswitch(fn);
}
