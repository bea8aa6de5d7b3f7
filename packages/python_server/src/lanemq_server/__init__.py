"""The LaneMQ broker, outbox relay and command line, with their own Node runtime."""

import os
import sys
from pathlib import Path
from typing import NoReturn

__all__ = ["command"]


def command() -> list[str]:
    """The arguments that run the `lanemq` command, for example `subprocess.run([*command(), "status"])`."""
    runtime = Path(__file__).parent / "runtime"
    return [str(runtime / "node"), str(runtime / "node_modules/lanemq/bin/lanemq.js")]


def main() -> NoReturn:
    """Replaces this process, so that signals reach the broker itself."""
    arguments = command()
    os.execv(arguments[0], [*arguments, *sys.argv[1:]])
