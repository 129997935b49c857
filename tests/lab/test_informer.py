"""The informer's cache when its owner's writes race with watch events."""

from typing import cast

from tools.lab.cluster.client import Client, Resource
from tools.lab.cluster.informer import Informer


class Server:
    """A fake client that lists one pool at resource version 5, then yields the test's watch events."""

    def __init__(self):
        self.calls = 0
        self.informer = Informer(cast("Client", self), "v1/Pool", self.count, projection=lambda item: item.get("spec"))

    def count(self):
        self.calls += 1

    def resource(self, kind):
        return Resource("/api/v1", "pools", namespaced=False)

    def request(self, method, path):
        return {"metadata": {"resourceVersion": "5"}, "items": [pool(3)]}

    def watch(self, kind, namespace, *, since):
        assert since == "5"
        return self.events()

    def known_after(self, events):
        self.events = events
        self.informer.follow_once()
        return self.informer.items()


def pool(version):
    return {"metadata": {"name": "dpu", "resourceVersion": str(version)}}


def test_late_write_does_not_revive_deleted_object():
    server = Server()

    def events():
        yield {"type": "MODIFIED", "object": pool(7)}
        yield {"type": "DELETED", "object": pool(8)}
        server.informer.put(pool(7))

    assert server.known_after(events) == {}


def test_write_is_cached_before_its_event():
    server = Server()

    def events():
        server.informer.put(pool(9))
        yield {"type": "MODIFIED", "object": pool(7)}

    assert server.known_after(events) == {"dpu": pool(9)}


def test_late_delete_event_keeps_recreated_object():
    server = Server()

    def events():
        server.informer.put(pool(9))
        yield {"type": "DELETED", "object": pool(8)}

    assert server.known_after(events) == {"dpu": pool(9)}


def test_callback_runs_only_for_relevant_changes():
    server = Server()

    def events():
        yield {"type": "MODIFIED", "object": pool(7)}
        assert server.calls == 1, "the list alone triggers it"
        yield {"type": "MODIFIED", "object": pool(8) | {"spec": "new"}}
        assert server.calls == 2
        server.informer.put(pool(9) | {"spec": "newer"})
        assert server.calls == 3
        yield {"type": "MODIFIED", "object": pool(9) | {"spec": "newer"}}
        assert server.calls == 3, "the object is already known"
        yield {"type": "DELETED", "object": pool(10) | {"spec": "newer"}}
        assert server.calls == 4

    assert server.known_after(events) == {}
