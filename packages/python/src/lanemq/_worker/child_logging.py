"""Gives a child process the worker's logging configuration.

A child imports only the modules of its tasks and hooks, and handlers cannot be copied to it. So it takes over each
logger's level, and sends its records to the handlers in the worker. Where the imports have given a logger the same
kinds of handlers, those stay, because their filters may read the job's context.
"""

from __future__ import annotations

import contextlib
import json
import logging
import logging.handlers
import queue
from typing import Any


def _kinds(handlers: list[logging.Handler]) -> list[str]:
    return [f"{type(each).__qualname__} {type(each.formatter).__qualname__} {each.level}" for each in handlers]


def describe_loggers() -> dict[str, Any]:
    """The loggers that the application has configured, by name."""
    loggers = [logging.root, *logging.root.manager.loggerDict.copy().values()]
    return {
        each.name: [each.level, each.propagate, each.disabled, _kinds(each.handlers)]
        for each in loggers
        if isinstance(each, logging.Logger) and (each.level or each.handlers or each.disabled or not each.propagate)
    }


def handle_records(pipe: int) -> None:
    """The worker's side. It has a thread of its own, since a handler may block."""
    with open(pipe, "rb") as lines:
        for line in lines:
            # Processes that a task has forked share the pipe, and can tear each other's long lines.
            with contextlib.suppress(Exception):
                owner, fields = json.loads(line)
                record = logging.makeLogRecord(fields)
                if logging.getLogger(record.name).filter(record):
                    for handler in logging.getLogger(owner).handlers:
                        if record.levelno >= handler.level:
                            handler.handle(record)


def _portable(value: object) -> object:
    """A value of `extra` that contains itself has no JSON, and is sent as text."""
    try:
        json.dumps(value, default=str, skipkeys=True)
    except ValueError:
        return str(value)
    return value


class _Forwarder(logging.handlers.QueueHandler):
    """Stands for the handlers of one logger. The base class puts arguments and tracebacks into the message."""

    def __init__(self, owner: str, sink: logging.Handler) -> None:
        super().__init__(queue.SimpleQueue())
        self._owner = owner
        self._sink = sink

    def enqueue(self, record: logging.LogRecord) -> None:
        fields = {name: _portable(value) for name, value in vars(record).items()}
        line = json.dumps([self._owner, fields], default=str, skipkeys=True)
        self._sink.handle(logging.makeLogRecord({"msg": line}))


class ChildLogging:
    """The child's side. `loggers` is from `describe_loggers`."""

    def __init__(self, pipe: int, loggers: dict[str, Any]) -> None:
        self._sink = logging.StreamHandler(open(pipe, "w"))  # noqa: SIM115
        self._loggers = loggers

    def apply(self) -> None:
        """Call it after imports, which may configure logging too."""
        for name, (level, propagates, is_disabled, kinds) in self._loggers.items():
            logger = logging.getLogger(name)
            logger.setLevel(level)
            logger.propagate, logger.disabled = propagates, is_disabled
            own = [each for each in logger.handlers if not isinstance(each, _Forwarder)]
            logger.handlers = own if not kinds or _kinds(own) == kinds else [_Forwarder(name, self._sink)]
