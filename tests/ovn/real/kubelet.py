"""The control loop that the machines share: like a kubelet, each one follows the cluster in a thread of its own."""

import threading
import traceback

SYNC_SECONDS = 0.5


class Kubelet:
    """Calls `sync` until it is stopped. Hold `lock` to change the machine from another thread."""

    def __init__(self, name):
        self.name = name
        self.lock = threading.RLock()
        self.last_error = ""
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name=f"kubelet of {name}", daemon=True)

    def sync(self):
        raise NotImplementedError

    def follow_cluster(self):
        self._thread.start()

    def stop_following(self):
        self._stopped.set()
        if self._thread.is_alive():
            self._thread.join()

    def _run(self):
        while not self._stopped.wait(SYNC_SECONDS):
            with self.lock:
                try:
                    self.sync()
                except Exception:  # noqa: BLE001 - a kubelet retries everything; a failed wait shows the last error
                    self.last_error = traceback.format_exc(limit=-2)


def describe(name, container, error):
    """Return the state of a machine's ovnkube, for the message of a failed wait."""
    log = container.log() if container else ""
    problems = [line[:400] for line in log.splitlines() if line[:1] in "EF" and line[1:5].isdigit()]
    return "\n".join([f"--- {name}", *problems[-4:], f"last line: {log[-300:]}", error[-1200:]])
