"""Runs a test's own code in another network namespace, which is given by its file."""

import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pyroute2 import netns


def network_of(process):
    """Return the network namespace of anything that has a `pid`."""
    return Path(f"/proc/{process.pid}/ns/net")


def in_namespace(network, function, *arguments):
    """Call a function in a network namespace. Sockets and threads that it creates stay there."""

    def enter_and_call():
        with network.open("rb") as file:
            netns.setns(file.fileno(), flags=0)
        return function(*arguments)

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_call).result()


def fetch_name(network, address, port, source=""):
    """Connect from a network namespace, and return the name with which the server replies, or the error."""

    def fetch():
        with (
            socket.create_connection((address, port), 1, (source, 0)) as connection,
            connection.makefile("rb") as reply,
        ):
            return reply.read().decode().strip()

    try:
        return in_namespace(network, fetch)
    except OSError as error:
        return str(error)
