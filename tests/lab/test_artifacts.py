"""The lab's build cache is shared by all processes on the machine."""

from concurrent.futures import ThreadPoolExecutor

from tools.programs.artifacts import forget_old


def test_concurrent_cleanup_is_safe(tmp_path):
    for number in range(20):
        made = tmp_path / f"made-{number}"
        made.mkdir()
        for name in range(20):
            (made / str(name)).touch()
    with ThreadPoolExecutor(8) as users:
        list(users.map(lambda _: forget_old(made, "made-*", keep=1), range(8)))
    left = {path.name for path in tmp_path.glob("made-*")}
    assert made.name in left
    assert len(left) == 2
