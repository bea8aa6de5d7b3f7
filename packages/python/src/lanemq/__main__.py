"""`python -m lanemq worker MODULE:APP`."""

from __future__ import annotations

import argparse
import faulthandler
import importlib
import logging
import os
import re
import sys
import threading
import traceback
from typing import Any, NoReturn

from ._base.errors import LaneError
from ._base.runtime import log
from ._client.consumer import exit_now, handling_signals, reading_signals
from ._tasks.app import App
from ._worker.reload import Reloader
from ._worker.worker import LOG_FORMAT, Worker


def _counts(text: str) -> list[tuple[str, int]]:
    pairs = [part.rpartition("=") for part in text.split(",")]
    if not all(name and count.isdecimal() for name, _, count in pairs):
        raise argparse.ArgumentTypeError(f"expected a list such as imports=2,mail=50, got {text!r}")
    return [(name, int(count)) for name, _, count in pairs]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m lanemq")
    worker = parser.add_subparsers(required=True, metavar="worker").add_parser(
        "worker",
        help="run the tasks of an app",
        description="Runs the tasks of an app until SIGTERM or SIGINT. A second signal stops it at once.",
        argument_default=argparse.SUPPRESS,
    )
    add = worker.add_argument
    add("app", metavar="MODULE:APP", help="the App, such as myapp.tasks:app")
    add("--concurrency", type=int, metavar="N", help="jobs at a time (default 10)")
    add("--queues", type=lambda names: names.split(","), metavar="A,B", help="default: every queue that has tasks")
    add("--queue-concurrency", type=_counts, action="extend", metavar="A=N,B=N", help="give queues slots of their own")
    add("--strict-order", action="store_true", help="give a free shared slot to the first queue that has a ready job")
    add("--grace", metavar="TIME", help="how long running jobs may go on after a signal (default 25s)")
    add("--unknown-task-wait", metavar="TIME", help="how long a job waits for a worker that has its task (default 15m)")
    add("--health-port", type=int, metavar="PORT", help="serve /health and /metrics on this port")
    add("--health-host", metavar="ADDRESS", help="default 127.0.0.1")
    add("--max-tasks-per-child", type=int, metavar="N", help="replace a child process after this many jobs")
    add("--max-memory-per-child", metavar="SIZE", help="replace a child process that a job leaves above, say, 512MiB")
    add("--reload", action="store_true", help="for development: restart when a Python file here changes")
    levels = ["debug", "info", "warning", "error"]
    add("--log-level", choices=levels, help="default: what the app configures, or info")
    return parser


def _load_worker(parser: argparse.ArgumentParser, options: dict[str, Any]) -> Worker:
    module_name, _, name = options.pop("app").partition(":")
    if re.search(r"\.([cm]?[jt]s|py)$", module_name) and (os.path.isfile(module_name) or "/" in module_name):
        if not module_name.endswith(".py"):
            parser.error(f"TypeScript tasks have their own worker: run `npx lanemq-worker {module_name}`")
        dotted = os.path.relpath(module_name).removesuffix(".py").replace(os.sep, ".")
        parser.error(f"give a module, not a file: run `python -m lanemq worker {dotted}:{name or 'app'}`")
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        parser.error(f"there is no module {module_name!r} in the current directory or on the Python path")
    app = getattr(module, name or "app", None)
    if not isinstance(app, App):
        parser.error(f"{module_name} has no lanemq.App named {name or 'app'!r}")
    level = options.pop("log_level", "").upper()
    logging.basicConfig(level=level or "INFO", format=LOG_FORMAT)
    if level:
        # basicConfig does nothing if the app has configured logging.
        log.setLevel(level)
    try:
        return Worker(app, **options)
    except (TypeError, ValueError) as error:
        parser.error(str(error))


def _run_reloading(parser: argparse.ArgumentParser, options: dict[str, Any]) -> NoReturn:
    reloader, has_changed = Reloader(), threading.Event()

    def stop() -> None:
        has_changed.set()
        worker.stop()

    def end(code: int) -> None:
        if has_changed.is_set() and not worker._signals:
            reloader.restart()
        exit_now(code)

    try:
        worker = _load_worker(parser, {"grace": 1, **options})
        reloader.on_change(stop)
        worker._run(end)
        end(0)
    except (Exception, SystemExit) as error:
        faulthandler.cancel_dump_traceback_later()
        if not isinstance(error, SystemExit):
            traceback.print_exc()
    print("the worker waits for a file to change", file=sys.stderr)
    reloader.wait()
    reloader.restart()


def main() -> None:
    parser = _parser()
    if len(sys.argv) > 1 and not sys.argv[1].startswith(("-", "work")):
        if re.search("[:.]", sys.argv[1]):
            parser.error(f"the command is missing: run `python -m lanemq worker {sys.argv[1]}`")
        parser.error(
            f"this command only has `worker`. The broker has the others: run `lanemq {sys.argv[1]}`, "
            "from the package lanemq-server"
        )
    options = vars(parser.parse_args())
    # The first process of a container ignores a signal that it has no handler for, and would go on to take jobs.
    with handling_signals(lambda *_: os._exit(0)), reading_signals(lambda _: os._exit(0)):
        if options.pop("reload", False):
            _run_reloading(parser, options)
        worker = _load_worker(parser, options)
    try:
        worker._run(exit_now)
    except LaneError, OSError, ValueError:
        # The worker has logged it.
        sys.exit(1)


if __name__ == "__main__":
    main()
