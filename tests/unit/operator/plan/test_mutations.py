"""A randomly damaged tenant gives a condition with a clear message, never a traceback or partly rendered objects."""

import copy
import dataclasses
import random

import pytest
from hypothesis import settings

from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.kinds import kind_of
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Delete, Truth
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.compose import plan
from dpu_operator.plan.tenant import ovnkube_conf
from tests.clocks import cpu_seconds
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.plan_inputs import example_infra, has_problem_and_hint

CASES = 3000 if settings.get_current_profile_name() == "many" else 300
"""The total number of mutated tenants."""
SEEDS = 20
TREE = load_tree({})
JUNK = (
    None,
    "",
    0,
    -1,
    2**70,
    1.5,
    True,
    [],
    {},
    [None],
    ["x", 7],
    {"a": None},
    "\x00\x1b",
    "ä" * 40,
    "9" * 400,
)
LINES = (
    "[nowhere]",
    "[[",
    "]",
    "=",
    "key",
    "key = value",
    "[default] mtu=1",
    "mtu=big",
    "nodeport=perhaps",
    "encap-port=0",
    "[hybridoverlay]",
    "enabled=true",
    "[ovnkubenode]",
    "mode=full",
    "mgmt-port-netdev=eth0",
    "transport=geneve",
    '"',
    '"unfinished',
    "\\",
    "; note",
    "# note",
    "\ufeff[default]",
    "\ufffd\ufffd",
    "\x00",
    "cluster-subnets=fd01::/48/64",
    "cluster-subnets=10.128.0.0",
    "service-cidrs=many",
    "[gateway]",
    "v4-join-subnet=100.64.0.0/99",
    "\r",
    "\t \t",
    '[default "sub"]',
    "zone=elsewhere",
    "[kubernetes]",
    "kubeconfig=/etc/x",
    "big=" + "x" * 5000,
)


def _places(tree):
    """Return every (container, key) pair of a tree."""
    found, todo = [], [tree]
    while todo:
        node = todo.pop()
        keys = list(node) if isinstance(node, dict) else list(range(len(node))) if isinstance(node, list) else []
        found += [(node, key) for key in keys]
        todo += [node[key] for key in keys]
    return found


def _retyped(rng, obj):
    node, key = rng.choice(_places(obj))
    node[key] = copy.deepcopy(rng.choice(JUNK))


def _cut(rng, obj):
    node, key = rng.choice(_places(obj))
    del node[key]


def _texts(obj):
    data = obj.get("data")
    return [(data, key) for key, value in data.items() if isinstance(value, str)] if isinstance(data, dict) else []


def _line_added(rng, obj):
    for data, key in _texts(obj):
        lines = data[key].split("\n")
        lines.insert(rng.randrange(len(lines) + 1), rng.choice(LINES))
        data[key] = "\n".join(lines)


def _garbled(rng, obj):
    for data, key in _texts(obj):
        text = list(data[key])
        for _ in range(rng.randrange(1, 8)):
            if text:
                text[rng.randrange(len(text))] = rng.choice("[]=\"\\\n\x00;#$`'{}()éÿ\ufffd ")
        data[key] = "".join(text)


def _binary(rng, obj):
    for data, key in _texts(obj):
        obj["binaryData"] = {key: "//79/A=="}
        if rng.random() < 0.8:
            del data[key]
        return


def _annotated(rng, obj):
    metadata = obj.get("metadata")
    if isinstance(metadata, dict):
        name = rng.choice([
            "networkoperator.openshift.io/default-masquerade-network-cidrs", "release.openshift.io/version",
            "networkoperator.openshift.io/hybrid-overlay-status", "k8s.ovn.org/node-mgmt-port",
            "k8s.ovn.org/primary-dpu-host-addr", "k8s.ovn.org/node-subnets",
        ])  # fmt: skip
        annotations = metadata.get("annotations")
        metadata["annotations"] = {**annotations} if isinstance(annotations, dict) else {}
        metadata["annotations"][name] = rng.choice(
            ["{not json", "[]", '"text"', "null", "{}", '{"default":7}', ",", "169.254.0.0/17,"]
        )


def _emptied(_rng, obj):
    spec = obj.get("spec")
    template = spec.get("template") if isinstance(spec, dict) else None
    if isinstance(template, dict) and isinstance(template.get("spec"), dict):
        template["spec"]["containers"] = []


def _huge(rng, obj):
    if rng.random() < 0.02:  # rarely, because it is slow
        for data, key in _texts(obj):
            data[key] += "\n[huge]\n" + rng.choice(["key=", "# ", "[", '"', "\\\n", "${a}"]) * 100_000


MUTATIONS = (
    _retyped, _retyped, _retyped, _cut, _cut, _line_added, _line_added, _garbled, _binary, _annotated, _emptied, _huge,
)  # fmt: skip


def mutated(rng):
    """Return a tenant of a random release with one to four mutations."""
    tenant = TENANTS[rng.choice(release_tenants.RELEASES)]
    objects, nodes = dict(tenant.objects), list(tenant.nodes)
    for _ in range(rng.choice((1, 1, 1, 2, 4))):
        if rng.random() < 0.1:
            index = rng.randrange(len(nodes))
            nodes[index] = copy.deepcopy(nodes[index])
            # Change only what the tenant's users can write: a Node always has a name and a UID.
            _retyped(
                rng,
                {
                    "status": nodes[index]["status"],
                    "of": nodes[index]["metadata"].setdefault("annotations", {"k8s.ovn.org/x": "1"}),
                },
            )
            continue
        key = rng.choice([k for k, seen in objects.items() if seen.object is not None] or [TenantKey.ROOT_CA])
        obj = copy.deepcopy(objects[key].object)
        if rng.random() < 0.15 or obj is None:
            objects[key] = Seen(rng.choice([s for s in Visibility if s is not Visibility.PRESENT]))
            continue
        rng.choice(MUTATIONS)(rng, obj)
        # The API server sets these on every object.
        obj |= {"apiVersion": key.kind.api_version, "kind": key.kind.kind}
        if not isinstance(obj.get("metadata"), dict):
            obj["metadata"] = {}
        obj["metadata"]["name"] = key.object_name
        objects[key] = Seen(Visibility.PRESENT, obj)
    visibility = rng.choice(list(Visibility)) if rng.random() < 0.05 else Visibility.PRESENT
    return dataclasses.replace(tenant, objects=objects, nodes=tuple(nodes), nodes_visibility=visibility)


TENANTS = {minor: release_tenants.tenant_at_release(minor) for minor in release_tenants.RELEASES}
INFRA = example_infra(ovnKubeImage="image")


def _settled(infra, tenant):
    """Return the infra cluster after all objects for this tenant have been written."""
    made = plan(infra, tenant, tree=TREE).desired
    live = {_ref(obj): {**obj, "metadata": {**obj["metadata"], "uid": "u"}} for obj in made}
    return dataclasses.replace(infra, live=live)


def _ref(obj):
    return Ref(kind_of(obj), obj["metadata"].get("namespace"), obj["metadata"]["name"])


SETTLED = _settled(INFRA, TENANTS["4.20"])


def mounted(daemon_set):
    """Return the objects that the pods need to start, except the user's own kubeconfig."""
    found = set()
    for volume in daemon_set["spec"]["template"]["spec"]["volumes"]:
        config_map, secret = volume.get("configMap"), volume.get("secret")
        if config_map and not config_map.get("optional"):
            found.add(("ConfigMap", config_map["name"]))
        if secret and secret["secretName"] != "tenant-kubeconfig":
            found.add(("Secret", secret["secretName"]))
    return found


def check(found, infra):
    """Assert the invariants that apply to any tenant."""
    made = {(obj["kind"], obj["metadata"]["name"]): obj for obj in found.desired}
    daemon_set = made.get(("DaemonSet", "ovnkube-node"))
    if daemon_set is not None:
        assert mounted(daemon_set) <= set(made), "its pods would wait for a missing object"
        text = made["ConfigMap", "ovnkube-config-dpu"]["data"]["ovnkube.conf"]
        assert "mode=dpu" in text.rpartition("[ovnkubenode]")[2]
    assert not [step for step in found.steps if isinstance(step, Delete) and step.ref.kind.kind == "DaemonSet"]
    if daemon_set is None:
        assert not [s for s in found.steps if isinstance(s, Apply) and s.ref.kind.kind == "DaemonSet"]
        ready = next(c for c in found.conditions if c.type == "OvnKubeReady")
        assert ready.status is not Truth.TRUE or infra.live
    for condition in found.conditions:
        assert condition.reason
        assert len(condition.message) < 32768, "the API server would reject the status"
        assert not any(ord(char) < 32 for char in condition.message), condition.message
        if condition.status is Truth.FALSE and condition.type in ("TenantObjectsSynced", "OvnKubeReady"):
            assert has_problem_and_hint(condition.message), condition.message


@pytest.mark.hypothesis  # with those, `make test-all` tries many
@pytest.mark.parametrize("seed", exhaustive_except(range(SEEDS), 0, 1))
def test_mutated_tenant_is_never_partly_served(seed):
    for number in range(CASES // SEEDS):
        rng = random.Random(f"{seed}/{number}")
        tenant = mutated(rng)
        infra = rng.choice((INFRA, SETTLED))
        try:
            check(plan(infra, tenant, tree=TREE), infra)
        except Exception as error:
            error.add_note(f"seed {seed}/{number}")
            raise


PIECES = (
    "key=value\n",
    "[",
    '"',
    "\\\n",
    "${a}",
    "a=$a$a\n",
    "if [[ ",
    " ",
    "then;",
    "\n",
    "--a ",
    "$(",
    "`",
    "a;",
    "'",
)


@pytest.mark.parametrize("piece", exhaustive_except(PIECES, "${a}"))
@pytest.mark.parametrize(
    ("key", "name", "before"),
    [
        (TenantKey.OVNKUBE_CONFIG, "ovnkube.conf", "[default]\n"),
        (TenantKey.SCRIPT_LIB, "ovnkube-lib.sh", "start-ovnkube-node()\n"),
        (TenantKey.SCRIPT_LIB, "ovnkube-lib.sh", "start-ovnkube-node()\nexec ovnkube "),
    ],
)
def test_long_value_does_not_take_quadratic_time(key, name, before, piece):
    """Four times the length may take 16 times as long in a quadratic parser. Both lengths are within the limits."""

    def spent(length):
        obj = copy.deepcopy(TENANTS["4.20"].object(key))
        obj["data"][name] = before + piece * (length // len(piece)) + obj["data"][name]
        objects = {**TENANTS["4.20"].objects, key: Seen(Visibility.PRESENT, obj)}
        return cpu_seconds(lambda: plan(INFRA, dataclasses.replace(TENANTS["4.20"], objects=objects), tree=TREE))

    longest = ovnkube_conf.LONGEST * 3 // 4
    # Each length is new, because parsed values are cached.
    assert min(spent(longest - extra) for extra in (0, 20)) < 10 * max(spent(longest // 4 - extra) for extra in (0, 20))
