"""Warns of the variables that are set, but have no effect."""

import difflib
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from ansible.utils.display import Display  # type: ignore

ROLES = Path(__file__).resolve().parents[2]
REASONS = {
    "cx_owner": "caxton bootstrap chooses the owner of the files",
    "cx_backup_keys_dir": "the keys of the backups are in the directory backup beside config.yaml",
}


def explain_unknown(names: list[str]) -> dict[str, str]:
    known = {word for path in ROLES.glob("cx_*/*/*.yml") for word in re.findall(r"\bcx_\w+", path.read_text())}
    reasons = {}
    for name in set(names) - known:
        guess = "".join(f"; did you mean {near}?" for near in difflib.get_close_matches(name, known, 1, 0.8))
        reasons[name] = REASONS.get(name, f"no role has this variable{guess}")
    return reasons


def warn_of_ignored(names: list[str], overruled: Mapping[str, str]) -> list[str]:
    """`overruled` has a reason for each known variable that does not count on this host, and "" for one that does."""
    reasons = {**overruled, **explain_unknown(names)}
    warnings = [f"{name} is ignored: {reason}" for name, reason in sorted(reasons.items()) if reason]
    for warning in warnings:
        Display().warning(warning)
    return warnings


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"cx_warn_of_ignored": warn_of_ignored}
