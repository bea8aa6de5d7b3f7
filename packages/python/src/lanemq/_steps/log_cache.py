"""What this process has read of the logs of waiting jobs, so that a wake-up reads only the new entries."""

from __future__ import annotations

from dataclasses import dataclass, field

_BYTES_MAX = 64 * 1024 * 1024
_LOGS_MAX = 10_000


@dataclass(slots=True)
class CachedLog:
    log_id: str | None = None
    next: int = 0
    pages: list[str] = field(default_factory=list)
    """The entries of each page as JSON, since a task may change the values that it gets."""
    size: int = 0


class LogCache:
    """Only the I/O thread uses it."""

    def __init__(self) -> None:
        self._logs: dict[str, CachedLog] = {}
        """By message ID, the least recently used first."""
        self._size = 0

    def take(self, message_id: str) -> CachedLog:
        log = self._logs.pop(message_id, None) or CachedLog()
        self._size -= log.size
        return log

    def keep(self, message_id: str, log: CachedLog) -> None:
        self.take(message_id)
        self._logs[message_id] = log
        self._size += log.size
        while self._size > _BYTES_MAX or len(self._logs) > _LOGS_MAX:
            self.take(next(iter(self._logs)))
