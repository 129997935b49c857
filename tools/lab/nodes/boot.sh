#!/bin/sh
# A node's first process: mounts what a kernel and an initramfs would, then becomes systemd.
# Usage: boot.sh ROOT HIERARCHY..., where each hierarchy is its cgroup controllers, or one empty word for cgroups v2.
set -eu
root=$1
shift
mount --rbind "$root" "$root"
cd "$root"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/pts dev/shm
mount -t tmpfs tmpfs dev/shm
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx
for device in null zero full random urandom tty; do
	touch "dev/$device"
	mount --bind "/dev/$device" "dev/$device"
done

if [ -z "$1" ]; then
	mount -t cgroup2 cgroup2 sys/fs/cgroup
else
	mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
	for controllers; do
		folder=sys/fs/cgroup/${controllers#name=}
		mkdir "$folder"
		case $controllers in name=*) controllers=none,$controllers ;; esac
		mount -t cgroup -o "$controllers" cgroup "$folder"
	done
	# Otherwise systemd would mount the remaining hierarchies too.
	mount --options-source=disable -o remount,ro tmpfs sys/fs/cgroup
fi

# The kubelet reports the boot ID. A pod mounts its own /proc, and so sees the machine's.
cat /proc/sys/kernel/random/uuid >run/boot_id
mount --bind run/boot_id proc/sys/kernel/random/boot_id
echo 1 >proc/sys/net/ipv4/ip_forward

pivot_root . mnt
umount --lazy /mnt
# For pods with mountPropagation.
mount --make-rshared /
exec env -i container=dpu-lab /sbin/init
