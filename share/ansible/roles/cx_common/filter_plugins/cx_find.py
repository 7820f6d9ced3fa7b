"""Finds a file of the user on the controller."""

import glob
import os
from collections.abc import Callable
from typing import Any


def find(pattern: str, directories: list[str]) -> list[str]:
    """The absolute paths that match, in the first of the directories that has any."""
    for directory in directories:
        path = os.path.join(directory, os.path.expanduser(pattern))
        paths = [path] if os.path.exists(path) else glob.glob(os.path.join(glob.escape(directory), os.path.expanduser(pattern)))
        if paths:
            return sorted(os.path.abspath(each) for each in paths)
    return []


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"cx_find": find}
