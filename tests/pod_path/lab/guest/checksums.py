"""Turns off checksum offload. A veth leaves checksums to the receiving kernel, which a switch in user space bypasses.

As a program, it is a hook of the container runtime, and covers the interfaces of a new container.
"""

import array
import fcntl
import socket
import struct

_SIOCETHTOOL, _ETHTOOL_STXCSUM = 0x8946, 0x17


def disable_offload(name):
    value = array.array("I", [_ETHTOOL_STXCSUM, 0])
    with socket.socket() as handle:
        fcntl.ioctl(handle, _SIOCETHTOOL, struct.pack("16sP16x", name.encode(), value.buffer_info()[0]))


if __name__ == "__main__":
    for _, interface in socket.if_nameindex():
        if interface.startswith(("eth", "ovn-udn")):
            disable_offload(interface)
