"""Prints the public API of the Python client, one fact per line.

Usage: python_api.py DIRECTORY, where DIRECTORY contains the package doubledutch.
"""

from __future__ import annotations

import dataclasses
import importlib
import inspect
import re
import sys
from collections.abc import Iterator
from typing import Any

# The documented modules, and those that define an exported class: its module name appears in
# tracebacks and pickles, and editors import from it.
MODULES = ("", ".aio", ".fence", ".errors", ".client", ".lease", ".events", ".model", ".aio.client", ".aio.lease")
DOCUMENTED = MODULES[:3]

# These default to None so that the client can tell whether the application passed them. The
# client's own tests check the effective defaults.
COMPUTED_DEFAULTS = ("patience", "use_proxies")

PROTOCOL_METHODS = ("__init__", "__enter__", "__exit__", "__aenter__", "__aexit__", "__await__", "__next__", "__anext__")


def function_facts(path: str, function: Any) -> Iterator[str]:
    yield f"{path} is {'async' if inspect.iscoroutinefunction(function) else 'not async'}"
    required = []
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.kind is parameter.VAR_KEYWORD:
            # Options are declared as **options: Unpack[SomeTypedDict].
            for name in re.findall(r"Unpack\[(\w+)", str(parameter.annotation)):
                yield from (f"{path} accepts {option}=" for option in function.__globals__[name].__annotations__)
        elif parameter.kind is not parameter.VAR_POSITIONAL:
            yield f"{path} accepts {parameter.name}="
            if parameter.kind is not parameter.KEYWORD_ONLY:
                yield f"{path} takes {parameter.name} at position {position}"
            if parameter.default is parameter.empty:
                required.append(parameter.name)
            elif parameter.name not in COMPUTED_DEFAULTS:
                yield f"{path} defaults to {parameter.name}={parameter.default!r}"
    yield f"{path} requires {required}"


def class_facts(path: str, cls: type, exported: list[Any]) -> Iterator[str]:
    for base in cls.__mro__[1:]:
        if base in exported or base.__module__ == "builtins":
            yield f"{path} extends {base.__name__}"
    # Applications construct only clients, errors and values. The client returns everything else.
    constructed = cls.__name__ == "Client" or issubclass(cls, Exception) or dataclasses.is_dataclass(cls)
    annotated = [name for base in cls.__mro__ for name in vars(base).get("__annotations__", {})]
    for name in {*dir(cls), *annotated}:
        if name.startswith("_") and name not in PROTOCOL_METHODS:
            continue
        yield f"{path} has {name}"
        member = getattr(cls, name, None)
        if inspect.isfunction(member) and (not name.startswith("_") or (name == "__init__" and constructed)):
            yield from function_facts(f"{path}.{name}", member)


def facts() -> Iterator[str]:
    for suffix in MODULES:
        module = importlib.import_module("doubledutch" + suffix)
        yield f"import {module.__name__}"
        if suffix not in DOCUMENTED:
            continue
        own = [name for name, value in vars(module).items() if getattr(value, "__module__", module.__name__) == module.__name__]
        names = getattr(module, "__all__", [name for name in own if name[0].isupper()])
        exported = [getattr(module, name) for name in names]
        for name, value in zip(names, exported):
            path = f"{module.__name__}.{name}"
            yield f"{path} exists"
            if inspect.isclass(value):
                yield f"{path} is defined in {value.__module__}"
                yield from class_facts(path, value, exported)
            elif inspect.isfunction(value):
                yield from function_facts(path, value)


if __name__ == "__main__":
    sys.path.insert(0, sys.argv[1])
    print("\n".join(sorted(set(facts()))))
