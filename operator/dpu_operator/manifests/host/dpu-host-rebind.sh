#!/bin/bash
# Keeps binding the host's BlueField ports that have no driver.
#
# A port works only once its DPU has set up the eswitch. At boot, mlx5_core waits 120 seconds for that, and the kernel
# never probes again (Linux 6.12, mlx5/core: mlx5_function_enable in main.c, and lib/tout.c).
set -u
shopt -s nullglob

readonly DRIVER=/sys/bus/pci/drivers/mlx5_core
readonly INTERVAL=10

# The physical functions of BlueField-2 and -3. Virtual functions have another ID, and belong to the SR-IOV daemon.
is_bluefield_port() {
  local vendor device
  read -r vendor <"$1/vendor" || return
  read -r device <"$1/device" || return
  [[ "${vendor}:${device}" == @MELLANOX@:@SUPPORTED_BLUEFIELDS@ ]]
}

# A function with an override is the administrator's, who may have reserved it for vfio-pci, for example.
has_override() {
  local override
  read -r override <"$1/driver_override"
  [[ -n "${override:-}" && "${override}" != "(null)" ]]
}

bind_ports() {
  local path address
  for path in /sys/bus/pci/devices/*; do
    [[ -e "${path}/driver" ]] && continue
    is_bluefield_port "${path}" || continue
    has_override "${path}" && continue

    address=${path##*/}
    # The write blocks while the driver waits for the DPU.
    if echo "${address}" >"${DRIVER}/bind"; then
      echo "Bound ${address} to mlx5_core."
    else
      echo "mlx5_core could not bind ${address}. Check that its DPU and the agent there are running. Retrying."
    fi
  done
}

# Nothing signals that the DPU is ready to a host without a driver, so poll.
while true; do
  # udev loads the module, unless the administrator has blocked it.
  if [[ -d "${DRIVER}" ]]; then
    bind_ports
  fi
  sleep "${INTERVAL}"
done
