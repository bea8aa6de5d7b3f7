"""A job as its task sees it."""

from __future__ import annotations

from collections.abc import Mapping
from contextvars import ContextVar

from .._base.entry_names import Prefix
from .._steps.job_log import JobLog
from .._steps.logged_hints import store_result_hint
from .._steps.step_calls import StepCalls
from .._values.job_format import JobAddress, account_of, address_of
from .._values.job_options import Headers
from .._values.logged_hint import WithHint

running_job: ContextVar[Job | None] = ContextVar("lanemq_job", default=None)


class Job(StepCalls):
    """The job that is running. A task receives it if its first parameter has this type."""

    _run_seconds = 0.0
    _is_logged = False
    """Its line as a finished job is written."""

    @property
    def _address(self) -> JobAddress:
        return address_of(self.queue, self.partition, self.key, self.headers, self._id)

    @property
    def id(self) -> str:
        """The same as that of the reference that `enqueue` returned."""
        return self._address.encode()

    @property
    def task(self) -> str | None:
        """The name of the task; None if the message is not a job."""
        name = self.data.get("task") if isinstance(self.data, dict) else None
        return name if isinstance(name, str) else None

    @property
    def account(self) -> str | None:
        return account_of(self.partition)

    @property
    def failures(self) -> int:
        """The earlier runs that have used a retry.

        If the worker cannot get that number from the broker, it gives the number of earlier runs, which can be higher.
        """
        return int(self._wire.get("failures", 0))

    @property
    def retries_left(self) -> int:
        """0 if a failure of this run is final.

        If the queue limits all runs with `maxDeliveries`, a job can fail for good before this is 0.
        """
        return max(0, int(self._wire.get("retryLimit", 0)) - self.failures)

    async def _store_hint(self, result: WithHint) -> None:
        if not self._is_acked_by_handler:
            await store_result_hint(self, JobLog(self, self._appender), result)

    async def _confirm_correction(self) -> None:
        """The operator's client waits for this entry before it cancels the old job."""
        await JobLog(self, self._appender).put(Prefix.CHECKED.of("arguments"), b"null")
        self._raise_if_stopped()

    def __repr__(self) -> str:
        return f"task {self.task!r} (job {self.id} in lane {self.partition!r} of queue {self.queue!r})"


def current_job() -> Job | None:
    """The job whose task or hook has called this code, however indirectly. None outside a job.

    Like any context variable, it reaches asyncio tasks and `asyncio.to_thread`, but no thread that you start yourself.
    """
    return running_job.get()


def without_own_options(headers: Headers | None) -> Headers | None:
    """A call may pass on `job.headers`, whose reserved ones describe only that job."""
    if not isinstance(headers, Mapping):
        return headers
    own = job.headers if (job := running_job.get()) else {}
    return {
        name: value for name, value in headers.items() if not str(name).startswith("lanemq-") or own.get(name) != value
    }
