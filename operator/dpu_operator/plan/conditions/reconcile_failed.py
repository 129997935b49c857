"""The conditions of an OVNKubeConfig whose reconcile has raised an unexpected exception."""

from dpu_operator.model.clusters import own_conditions
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason


def conditions(config: Obj, exception: str) -> tuple[Condition, ...]:
    """Return Degraded as True, and every other condition that the resource has as Unknown.

    Args:
        config: the OVNKubeConfig.
        exception: the name of the exception's class. Its message may contain a credential, so only the log has that.

    """
    message = (
        f"The operator failed to reconcile this resource ({exception}), and keeps retrying. Running pods are not "
        "affected, but changes are not applied. Report this as a bug, with the traceback from the operator's log."
    )
    types = [text_at(each, "type") for each in own_conditions(config)]
    unknown = (Condition(each, Truth.UNKNOWN, Reason.RECONCILE_FAILED, message) for each in types if each != "Degraded")
    return (*unknown, Condition("Degraded", Truth.TRUE, Reason.RECONCILE_FAILED, message))
