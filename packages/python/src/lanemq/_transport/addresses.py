"""The addresses of a broker or cluster: which to try first, and which has stopped responding."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Sequence
from urllib.parse import quote, urlsplit

from .._base.clock import monotonic
from .._base.runtime import log

_QUIET_SECONDS = 1.0


class Address:
    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        if parts.username is not None:
            raise ValueError("a broker's URL cannot contain credentials: pass a token or headers")
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0 or parts.query:
            raise ValueError(f"{url!r} is not a broker's URL, such as http://127.0.0.1:6632")
        self.url = url.rstrip("/")
        self.is_secure = parts.scheme == "https"
        self.host = parts.hostname if parts.hostname.isascii() else parts.hostname.encode("idna").decode()
        self.port = parts.port or (443 if self.is_secure else 80)
        self.host_header = f"[{self.host}]" if ":" in self.host else self.host
        if self.port != (443 if self.is_secure else 80):
            self.host_header += f":{self.port}"
        self.path_prefix = quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
        self.heard_at = 0.0
        self.probed_at = 0.0
        self.is_down = False
        self.is_frozen = False
        self.is_being_probed = False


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
        return self._all if len(self._all) == 1 else sorted(self._all, key=lambda address: address.is_frozen)

    def failed(self, address: Address, error: Exception) -> None:
        if not address.is_down:
            log.warning("%s failed; trying the other addresses: %s", address.url, error)
        address.is_down = True
        # One assignment, because other threads read the list.
        self._all = [*(other for other in self._all if other is not address), address]

    async def has_frozen(self, address: Address, sent_at: float) -> bool:
        """Whether a silent request should end, because its address is frozen or cut off while connections stay open.

        A long poll is silent too, so silence counts only if a probe gets no response while another address is healthy.
        One of the waiting requests sends the probes for all.
        """
        since = max(sent_at, address.heard_at, address.probed_at)
        if not address.is_being_probed and monotonic() - since >= _QUIET_SECONDS:
            address.is_being_probed = True
            try:
                if await self._probe(address, "/api/v1/raft/liveness") is None:
                    if await self._has_healthy_other(address) and address.heard_at <= since:
                        address.is_frozen = True
                    address.probed_at = monotonic()
            finally:
                address.is_being_probed = False
        return address.is_frozen and address.probed_at > sent_at

    async def _has_healthy_other(self, address: Address) -> bool:
        for other in self.in_order():
            if other is not address and await self._probe(other, "/health"):
                return True
        return False
