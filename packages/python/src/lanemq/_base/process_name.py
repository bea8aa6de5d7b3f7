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
    # The broker accepts 128 bytes of UTF-8.
    host = socket.gethostname().encode(errors="replace")[:100].decode(errors="ignore")
    return f"{host}:{pid}:{secrets.token_hex(4)}"
