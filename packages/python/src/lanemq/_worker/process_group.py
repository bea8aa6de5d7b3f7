"""Finds the programs that a child process has started. They are in its process group, unless they have left it."""

from __future__ import annotations

import os
from pathlib import Path


def _is_member(pid: str) -> bool:
    try:
        state, _, group, *_ = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].split()
    except OSError, ValueError:
        # It has just ended.
        return False
    return int(group) == os.getpid() and state != b"Z"


def group_members() -> set[str] | None:
    """The IDs of the running processes in this process's group. None if the system does not tell."""
    if not _is_member("self"):
        return None
    return {name for name in os.listdir("/proc") if name.isdecimal() and _is_member(name)}
