"""What a program says about a lock that it wants: the options of the methods that acquire locks, in both clients."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Callable, TypedDict

from .acquiring import Acquisition, Place
from .flow import Settings
from .protocol import Json, Names, Want, lock_target
from .validity import Validity
from .values import check_seconds

if TYPE_CHECKING:
    from typing_extensions import Unpack


class HoldOptions(TypedDict, total=False):
    """Those of every lock."""

    shared: bool
    slots: int | None
    take: int | None
    per: float | None
    owner: str | None
    metadata: str | None
    lock_delay: float | None


class WaitOptions(TypedDict, total=False):
    """Those of every lock that is waited for."""

    wait: float | None
    on_wait: Callable[[Place], object] | None


class SessionOptions(HoldOptions, WaitOptions, total=False):
    """Those of a lock of a session."""


def lock_acquisition(
    settings: Settings, names: Names, count: int | None = None, *, ttl: float | None = None, key: str | None = None,
    on_lost: Callable[[Any], object] | None = None, on_asked: Callable[[Json], object] | None = None,
    **options: Unpack[SessionOptions],
) -> Acquisition:  # fmt: skip
    """Asks for a lock, for a set of them, or for `count` of a pool."""
    check_seconds(ttl=ttl)
    ttl = settings.ttl if ttl is None else ttl
    acquisition = _acquisition(names, count, ttl, {"ttl": ttl, "owner": settings.owner_now()}, **options)
    acquisition.on_lost, acquisition.on_asked = on_lost, on_asked
    return acquisition.with_key(key)


def session_acquisition(
    session: str,
    session_ttl: float,
    validity: Validity,
    names: Names,
    count: int | None = None,
    **options: Unpack[SessionOptions],
) -> Acquisition:
    """Asks for the same in a session, whose lifetime counts."""
    for name in ("ttl", "on_lost"):
        if name in options:
            raise ValueError(
                f"a lock of a session has no {name} of its own: that of the session counts, see dd.session({name}=…)"
            )
    acquisition = _acquisition(names, count, session_ttl, {"session": session}, **options)
    acquisition.session = validity
    return acquisition


def without_waiting(options: Any) -> Any:
    """The options of a lock that is not waited for."""
    if "wait" in options:
        raise ValueError("a try does not wait: leave `wait` out, or call the method without try_")
    return {**options, "wait": 0}


def _acquisition(
    names: Names, count: int | None, ttl: float, common: Json, *, wait: float | None = None,
    on_wait: Callable[[Place], object] | None = None, shared: bool = False, slots: int | None = None, take: int | None = None,
    per: float | None = None, owner: str | None = None, metadata: str | None = None, lock_delay: float | None = None,
) -> Acquisition:  # fmt: skip
    check_seconds(wait=wait, per=per, lock_delay=lock_delay)
    target = lock_target(names, count, Want("", shared, slots, take, per))
    common = {**common, "metadata": metadata, "lock_delay": lock_delay}
    if owner:
        common["owner"] = owner
    return Acquisition(target, ttl, wait, common, on_wait)
