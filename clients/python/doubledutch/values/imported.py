"""Looks into the modules that the application has imported, without importing them."""

import sys
from typing import Any


def if_imported(module: str, name: str) -> Any:
    """Returns an attribute of a module, or None if the application has not imported that module.

    A module is in `sys.modules` from the start of its import. While another thread is still
    importing it, the attribute may be missing, and the module then counts as absent.
    """
    return getattr(sys.modules.get(module), name, None)
