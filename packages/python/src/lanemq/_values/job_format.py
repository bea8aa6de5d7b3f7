"""How a job's account and ID are stored."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import unquote

SEPARATOR = ":"
OUTBOX_HEADER = "lanemq-outbox-until"
ID_HEADER = "lanemq-job-id"
"""A later job may have the same key, so the job's ID has the message ID (`message`), or a dated key (its time)."""
TASK_QUEUE_HEADER = "lanemq-task-queue"
"""Declares that the queue is a task queue. The broker does not store it."""
FOLLOWS_HEADER = "lanemq-follows"
CORRECTED_HEADER = "lanemq-corrected"
"""An operator has written the job's arguments. The value is the old job's unique key, or `1`."""
_NO_ACCOUNT = "_"
_KEY_IN_PARTITION_MAX = 64


def escape_account(account: str | None) -> str:
    """Jobs without an account share one, or each of their partitions would get a customer's share of the workers."""
    if account is None:
        return _NO_ACCOUNT
    if not account:
        raise ValueError("an account cannot be empty")
    return "%5F" if account == _NO_ACCOUNT else account.replace("%", "%25").replace(SEPARATOR, "%3A")


def account_of(partition: str) -> str | None:
    account = partition.partition(SEPARATOR)[0]
    return None if account == _NO_ACCOUNT else unquote(account)


def lane_of_key(key: str) -> str:
    """The lane of a job that names none. A long key is hashed, because the name of a partition is limited."""
    return key if len(key) <= _KEY_IN_PARTITION_MAX else hashlib.sha256(key.encode()).hexdigest()


class JobAddress(NamedTuple):
    queue: str
    partition: str
    key: str
    """The message's `transactionId`, its message ID, or a dated key."""
    outbox_until: int = 0
    """Until this Unix time the job cannot have been forgotten, so if the broker lacks it, it is still in the outbox."""

    def dated(self, prepared_ms: str) -> JobAddress:
        """Names a job before it has a message ID: by its key, and the Unix time at which it was prepared."""
        return self._replace(key=f"{self.key}@lanemq:{prepared_ms}")

    def encode(self) -> str:
        text = json.dumps([self.queue, self.partition, self.key, self.outbox_until], separators=(",", ":"))
        return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")

    @staticmethod
    def decode(job_id: str) -> JobAddress:
        try:
            # With a "+" or "/", the decoder would warn.
            is_url_safe = "+" not in job_id and "/" not in job_id
            match is_url_safe and json.loads(base64.urlsafe_b64decode(job_id + "==")):
                case [str(queue), str(partition), str(key), int(until)] if queue and partition and key:
                    return JobAddress(queue, partition, key, until)
        except ValueError, RecursionError:
            pass
        raise ValueError(f"{job_id[:100]!r} is not a job ID")


def address_of(queue: str, partition: str, key: str, headers: Mapping[str, str], message_id: str | None) -> JobAddress:
    is_dated = headers.get(ID_HEADER, "").isdecimal()
    if message_id and ID_HEADER in headers and not is_dated:
        return JobAddress(queue, partition, message_id)
    until = headers.get(OUTBOX_HEADER, "")
    address = JobAddress(queue, partition, key, int(until[:20]) if until.isdecimal() else 0)
    return address.dated(headers[ID_HEADER]) if is_dated else address
