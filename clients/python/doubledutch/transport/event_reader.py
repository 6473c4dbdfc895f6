"""Parses server-sent events."""

import json

from ..values.interruptions import is_interruption
from ..values.model import Event
from .wire import WireError


class EventReader:
    """An incremental parser for server-sent events."""

    def __init__(self) -> None:
        self._rest = b""
        self._fields: dict[str, str] = {}
        self.unready = False
        """Whether the bytes of the latest `feed` ended with the node's report of an outage."""

    def feed(self, data: bytes) -> list[Event]:
        """Parses more bytes and returns the events that they complete."""
        found: list[Event] = []
        self.unready = False

        *lines, self._rest = (self._rest + data).split(b"\n")
        for raw in lines:
            line = raw.rstrip(b"\r").decode("utf-8", "replace")
            if line:
                self.unready = line == ": unready"

            if line and not line.startswith(":"):
                name, _, value = line.partition(":")
                self._fields[name] = value[1:] if value.startswith(" ") else value
            elif not line:
                fields, self._fields = self._fields, {}
                if "event" in fields and "data" in fields:
                    found.append(_event(fields))
        return found


def _event(fields: dict[str, str]) -> Event:
    try:
        data = json.loads(fields["data"])
    except ValueError as error:
        if is_interruption(error):
            raise
        raise WireError("the data of an event is not valid JSON") from None
    return Event(fields["event"], str(data.get("name", "")), data, fields.get("id"))
