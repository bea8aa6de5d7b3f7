"""Decides whose output a chunk is.

A callback or a thread may lack the context of the step that it works for, and no later run repeats what it writes. So a
running step adopts the chunks that come from no branch of the task.
"""

from __future__ import annotations

import base64
import hashlib
import threading
from collections.abc import Callable

from .._base.entry_names import Prefix
from .job_log import JobLog
from .output_writer import Writer

_HASHES_MAX = 100


class StepOutput:
    def __init__(self, log: JobLog, create_writer: Callable[[JobLog], Writer]) -> None:
        self._log = log
        self._create_writer = create_writer
        self._writer: Writer | None = None
        self._lock = threading.RLock()
        self._steps_with_output: set[str | None] = set()
        self._running: dict[str, list[str]] = {}
        """Each running step, with the hashes of the chunks that it has adopted."""
        self._adopted: list[str] | None = None
        """Those of stored steps. A background task that wrote one may write it again."""
        self._held: list[tuple[str | None, bytes, bool, bool]] | None = None
        """What is written while the log is being read."""

    async def load(self) -> None:
        with self._lock:
            if self._adopted is not None:
                return
            self._held = self._held or []
        try:
            await self._log.load()
            with self._lock:
                if self._adopted is None:
                    steps = self._log.values(Prefix.STEP)
                    self._adopted = [each for value in steps for each in value.get("adopted", ())]
        finally:
            with self._lock:
                held, self._held = self._held or [], None
                for step, text, is_aside, is_stray in held:
                    self.write(step, text, is_aside=is_aside, is_stray=is_stray)

    def start(self, step: str) -> None:
        """Voids the output of an earlier attempt at the step."""
        with self._lock:
            if self._log.earlier_output.pop(step, None) or step in self._steps_with_output:
                self._add(step, None)
            self._running[step] = []

    def stop(self, step: str) -> list[str]:
        with self._lock:
            return self._running.pop(step)

    def write(self, step: str | None, text: bytes, *, is_aside: bool, is_stray: bool) -> None:
        """`is_aside`: the writer has made no call. `is_stray`: nor is it awaited, which a faster replay may change."""
        with self._lock:
            if self._held is not None and (is_aside or self._held):
                self._held.append((step, text, is_aside, is_stray))
                return
            if is_stray and self._running:
                step, hashes = next(reversed(self._running.items()))
                if len(hashes) < _HASHES_MAX:
                    hashes.append(_hash(text))
            elif is_aside and self._adopted and self._adopted[0] == _hash(text):
                del self._adopted[0]
                return
            self._steps_with_output.add(step)
            self._add(step, text)

    async def finish(self) -> None:
        """Voids what only earlier runs wrote: outside steps, or in a step that never ended."""
        await self._log.load()
        failed = {value["name"] for value in self._log.values(Prefix.FAILED)}
        for name, chunks in self._log.earlier_output.items():
            if chunks and (name is None or not (name in failed or self._log.get(Prefix.STEP.of(name)))):
                self._add(name, None)

    async def flush(self) -> None:
        if self._writer is not None:
            await self._writer.flush()

    def _add(self, step: str | None, text: bytes | None) -> None:
        with self._lock:
            self._writer = self._writer or self._create_writer(self._log)
            self._writer.add(step, text)


def _hash(text: bytes) -> str:
    return base64.b64encode(hashlib.sha256(text).digest()[:6]).decode()
