"""The kubelet's rules for a container's termination message. The limits are in pkg/kubelet/container/runtime.go."""

_FILE_BYTES = 4096
_LOG_BYTES = 2048
_LOG_LINES = 80
_POD_BYTES = 12 * 1024


def message(*, containers: int, written: str = "", log: str = "") -> str:
    """Return the message of a failed container with FallbackToLogsOnError, in a pod with this many containers.

    It is the end of what the container has `written` to its termination log, or else of its `log`
    (pkg/kubelet/kuberuntime/kuberuntime_container.go, getTerminationMessage). Of that, only the beginning fits the
    container's share of the pod's limit (pkg/kubelet/status/status_manager.go, normalizeStatus).
    """
    logged = "".join(log.splitlines(keepends=True)[-_LOG_LINES:]).encode()[-_LOG_BYTES:]
    return (written.encode()[-_FILE_BYTES:] or logged)[: _POD_BYTES // containers].decode(errors="replace")
