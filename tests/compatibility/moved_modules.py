"""A pytest plugin that gives private modules the names that they had in release 0.7.

Many of its tests of the public API import one, mostly to shorten an interval.
"""

import functools
import importlib
import sys

import lanemq

MOVED = {
    "_children": "_steps.gather",
    "_consumer": "_client.consumer",
    "_failures": "_worker.failures",
    "_http": "_transport.http",
    "_log": "_steps.job_log",
    "_output": "_steps.output_writer",
    "_parents": "_steps.parents",
    "_processes": "_worker.processes",
    "_push": "_client.push",
    "_responses": "_transport.responses",
    "_retry": "_transport.retry",
    "_steps": "_steps.step_runner",
    "_transport": "_transport.transport",
    "_unknown": "_worker.unknown_tasks",
    "_worker": "_worker.worker",
}

for old, new in MOVED.items():
    module = importlib.import_module(f"lanemq.{new}")
    setattr(lanemq, old, module)
    # A package that has taken the old name must stay importable.
    if (package := sys.modules.setdefault(f"lanemq.{old}", module)) is not module:
        package.__getattr__ = functools.partial(getattr, module)
