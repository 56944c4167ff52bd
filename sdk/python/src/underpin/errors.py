"""The exceptions that the clients raise. Each says whether the call took effect."""


class UnderpinError(Exception):
    """The base of all errors."""


class Unavailable(UnderpinError):
    """No node carried out the call in time. Nothing changed, so it is safe to call again."""


class OutcomeUnknown(UnderpinError):
    """A write may or may not have taken effect. Read the data before you write again."""


class ResultLost(UnderpinError):
    """A write took effect, but its response was lost and was too large for the cluster to keep."""


class Refused(UnderpinError):
    """The call cannot succeed as it is. Nothing changed."""


class NotFound(Refused):
    """The bucket, function or id namespace does not exist."""


class PermissionDenied(Refused):
    """The login failed, or the user's rules do not allow the call."""


class FunctionError(UnderpinError):
    """A stored function failed. What it wrote before it failed remains."""


class Conflict(UnderpinError):
    """Other clients kept changing the keys that a transaction read. Nothing changed."""


class NotAcquired(UnderpinError):
    """The wait for a lock or for leadership timed out."""


class LeaseLost(UnderpinError):
    """A lock or leadership has ended. A write that it guarded was not applied."""
