"""What a participant is asked, and what it can answer."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass

_BYTES_MAX = {"gid": 128, "branch_id": 128, "trans_type": 45, "op": 45}


class Failure(Exception):
    """The work is refused for a business reason, or the global transaction was rolled back."""


class Ongoing(Exception):
    """The work has not finished. Ask again later."""


class Unavailable(Exception):
    """No clear answer arrived, so the request may or may not have taken effect."""


class Outcome(enum.Enum):
    """What a barrier did with a call. Each of these is answered with SUCCESS."""

    APPLIED = "applied"
    """The work ran and was committed."""
    REPEATED = "repeated"
    """An earlier call has done the work."""
    NOTHING_TO_UNDO = "nothing to undo"
    """The call would undo a try or action that never committed, and now never will."""


@dataclass(frozen=True)
class Call:
    """Identifies one call to a branch. The coordinator sends these fields in the query string."""

    trans_type: str
    gid: str
    branch_id: str
    op: str

    def __post_init__(self) -> None:
        for name, limit in _BYTES_MAX.items():
            size = len(getattr(self, name).encode())
            if not 0 < size <= limit:
                raise ValueError(f"{name} has {size} bytes, expected 1 to {limit}")

    @classmethod
    def from_query(cls, query: Mapping[str, str]) -> "Call":
        """Read a call from a request's query parameters."""
        return cls(**{name: query.get(name, "") for name in _BYTES_MAX})

    @classmethod
    def message(cls, gid: str) -> "Call":
        """The call under which the sender of a two-phase message runs its local transaction."""
        return cls("msg", gid, "00", "msg")

    @property
    def undoes(self) -> str | None:
        """The operation that this one undoes, if it is a backward operation."""
        return {"cancel": "try", "compensate": "action", "rollback": "action"}.get(self.op)


def http_reply(error: BaseException | None) -> tuple[int, dict[str, str]]:
    """The HTTP status and JSON body with which a participant reports how its work ended."""
    if error is None:
        return 200, {"dtm_result": "SUCCESS"}
    if isinstance(error, Failure):
        return 409, {"dtm_result": "FAILURE", "message": str(error)}
    if isinstance(error, Ongoing):
        return 425, {"dtm_result": "ONGOING"}
    # The text of an unexpected error may hold data, or one of the words that DTM looks for.
    return 503, {"message": type(error).__name__}
