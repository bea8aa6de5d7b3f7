"""The name by which the broker tells this process's leases and long polls from those of others."""

import functools
import os
import secrets
import socket


def process_name() -> str:
    """`HOST:PID:RANDOM`. Containers can share both their host name and their process ID.

    A fork changes it, so callers must not keep it.
    """
    return _name_of(os.getpid())


@functools.cache
def _name_of(pid: int) -> str:
    return f"{socket.gethostname()[:100]}:{pid}:{secrets.token_hex(4)}"
