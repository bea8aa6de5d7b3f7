"""The addresses of a broker or cluster: which to try first, and which has stopped responding."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from urllib.parse import urlsplit

from ._runtime import log, runtime

_QUIET_SECONDS = 1.0


class Address:
    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        if parts.username is not None:
            raise ValueError("a broker's URL cannot contain credentials: pass a token or headers")
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0 or parts.query:
            raise ValueError(f"{url!r} is not a broker's URL, such as http://127.0.0.1:6632")
        self.url = url.rstrip("/")
        self.requests: set[asyncio.Timeout] = set()
        self.heard_at = 0.0
        self.is_down = False
        self.is_frozen = False
        self.is_watched = False


class Addresses:
    """A client stays with one address until that fails.

    `probe(address, path)` returns whether a GET shows a healthy broker, or None without a response in a second.
    """

    def __init__(self, urls: Sequence[str], probe: Callable[[Address, str], Awaitable[bool | None]]) -> None:
        if not urls:
            raise ValueError("a client needs at least one URL")
        self._all = [Address(url.strip()) for url in urls]
        self._probe = probe
        random.shuffle(self._all)

    def __len__(self) -> int:
        return len(self._all)

    def in_order(self) -> list[Address]:
        return sorted(self._all, key=lambda address: address.is_frozen)

    def failed(self, address: Address, error: Exception) -> None:
        if not address.is_down:
            log.warning("%s failed; trying the other addresses: %s", address.url, error)
        address.is_down = True
        self._all.remove(address)
        self._all.append(address)

    def watch(self, address: Address) -> None:
        if len(self._all) > 1 and not address.is_watched:
            address.is_watched = True
            runtime().spawn(self._watch(address))

    async def _watch(self, address: Address) -> None:
        """Ends the requests at an address that is frozen or cut off, whose connections stay open.

        A long poll is silent too, so silence counts only if a probe gets no response while another address is healthy.
        """
        try:
            while address.requests:
                since = time.monotonic()
                await asyncio.sleep(_QUIET_SECONDS)
                if not address.requests or address.heard_at > since:
                    continue
                if await self._probe(address, "/api/v1/raft/liveness") is not None:
                    continue
                others = [self._probe(other, "/health") for other in self._all if other is not address]
                if any(await asyncio.gather(*others)) and address.heard_at < since:
                    address.is_frozen = True
                    for request in address.requests:
                        if not request.expired():
                            request.reschedule(0)
        finally:
            address.is_watched = False
