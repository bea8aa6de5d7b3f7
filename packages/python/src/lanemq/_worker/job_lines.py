"""Logs one line for each finished job, which outlives the job at the broker. TypeScript writes the same fields."""

from __future__ import annotations

import json
import logging
import re
from typing import Literal

from .._tasks.job import Job

type JobOutcome = Literal["succeeded", "failed", "cancelled"]

job_log = logging.getLogger("lanemq.jobs")
"""A logger of its own, so that an application can silence or redirect these lines."""

_LINE = "job finished: outcome=%s queue=%s task=%s account=%s attempt=%d duration_ms=%d id=%s"
_PLAIN = re.compile(r"[\w.:@/-]+", re.ASCII)
_UNPRINTABLE = re.compile("[\x7f-\x9f\u2028\u2029\ud800-\udfff]")


def _quoted(text: str | None) -> str:
    """A value of logfmt. Quoting keeps a name from forging a field or a line."""
    if text and _PLAIN.fullmatch(text):
        return text
    return _UNPRINTABLE.sub(lambda found: f"\\u{ord(found[0]):04x}", json.dumps(text or "", ensure_ascii=False))


def log_finished(job: Job, job_id: str, outcome: JobOutcome, seconds: float) -> None:
    names = {"queue": job.queue, "task": job.task, "account": job.account}
    duration_ms = round(seconds * 1000)
    fields = {"id": job_id, **names, "outcome": outcome, "attempt": job.attempt, "duration_ms": duration_ms}
    values = (outcome, *map(_quoted, names.values()), job.attempt, duration_ms, _quoted(job_id))
    record = job_log.makeRecord(job_log.name, logging.INFO, __file__, 0, _LINE, values, None, "log_finished")
    # `extra` would raise if the application's record factory sets this attribute too.
    record.job = fields
    job_log.handle(record)
