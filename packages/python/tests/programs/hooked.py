"""Adds a hook to the tasks of another module."""

import os

from processes import app


@app.hook
def mark(job):
    os.environ["HOOKED"] = job.task
    yield
