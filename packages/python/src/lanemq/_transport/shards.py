"""Which shard has a partition, as learned from responses. It is a hint: the broker forwards misrouted requests.

`shard-map.ts` has the same rules.
"""

from __future__ import annotations

import random
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

_PLACEMENT = re.compile(r"(\d{1,3})(?:-(\d{1,3}))?(?:; separator=(\S+))?", re.ASCII)
_QUEUES_MAX = 4096
_PARTITION_IDS_PER_SHARD = 2**36
# The broker stops asking a shard that has been empty so often. Under an even load, a shard is empty only now and then.
_MISSES_MIN = 4


def shard_of_id(partition_id: str) -> int:
    return int(partition_id) // _PARTITION_IDS_PER_SHARD if partition_id.isdecimal() else 0


def shard_of_partition(name: bytes, width: int, separator: bytes) -> int:
    """As `shardOfPartition` in the protocol package: counted from the queue's first shard."""
    if separator and (end := name.find(separator, 1)) > 0:
        name = name[:end]
    value = 0x811C9DC5
    for byte in name:
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    value = (value ^ value >> 16) * 0x85EBCA6B & 0xFFFFFFFF
    value = (value ^ value >> 13) * 0xC2B2AE35 & 0xFFFFFFFF
    return (value ^ value >> 16) % width


class Turns:
    """Gives the shards of a spread queue equal turns in the pops of one group."""

    def __init__(self, shards: range) -> None:
        self._shards = shards
        self._last = random.choice(shards)
        self._misses = dict.fromkeys(shards, 0)
        """How many pops in a row have found a shard empty. At least one is 0."""

    def take(self) -> tuple[int, int]:
        """The shard at which the next pop starts, and the one in which it is expected to end.

        It starts after the expected end of the latest pop, which would otherwise get the turns of the empty shards too.
        """
        self._last = self._after(self._end_from(self._last, 1))
        return self._last, self._end_from(self._last, _MISSES_MIN)

    def delivered(self, start: int, end: int) -> None:
        # The queue may have been created anew, with other shards.
        if end in self._shards:
            while start != end:
                self._misses[start] += 1
                start = self._after(start)
            self._misses[end] = 0

    def _after(self, shard: int) -> int:
        return shard + 1 if shard + 1 in self._shards else self._shards.start

    def _end_from(self, shard: int, misses: int) -> int:
        while self._misses[shard] >= misses:
            shard = self._after(shard)
        return shard


@dataclass(slots=True)
class _Placement:
    text: str
    """The header that it was read from."""
    shards: range
    separator: bytes
    turns: dict[str, Turns] = field(default_factory=dict)
    """By consumer group."""


class ShardMap:
    """What it does not know is in shard 0. Threads share it, but only the I/O thread takes turns."""

    def __init__(self) -> None:
        self._queues: dict[str, _Placement] = {}
        self.width_max = 1
        """The most shards that a queue has. A client with one address learns only this."""

    def learn_width(self, headers: Mapping[str, str]) -> None:
        if match := _PLACEMENT.fullmatch(headers.get("lanemq-shards", "")):
            self.width_max = max(self.width_max, int(match[2] or match[1]) - int(match[1]) + 1)

    def learn(self, queue: str, headers: Mapping[str, str]) -> None:
        """Takes the headers of the response to a pop of the queue, or to a push that begins with it."""
        text, known = headers.get("lanemq-shards", ""), self._queues.get(queue)
        if text == (known.text if known else ""):
            return
        match = _PLACEMENT.fullmatch(text)
        if match is None or not (shards := range(int(match[1]), int(match[2] or match[1]) + 1)):
            self._queues.pop(queue, None)
            return
        if len(self._queues) >= _QUEUES_MAX:
            self._queues.clear()
        self._queues[queue] = _Placement(text, shards, (match[3] or "").encode())

    def of_partition(self, queue: str, partition: str = "") -> int:
        if (placement := self._queues.get(queue)) is None:
            return 0
        shards = placement.shards
        if len(shards) == 1:
            return shards.start
        name = (partition or "Default").encode(errors="replace")
        return shards[shard_of_partition(name, len(shards), placement.separator)]

    def turns(self, queue: str, group: str) -> Turns | None:
        """None unless the queue is known to be spread."""
        placement = self._queues.get(queue)
        if placement is None or len(placement.shards) == 1:
            return None
        if group not in placement.turns:
            placement.turns[group] = Turns(placement.shards)
        return placement.turns[group]
