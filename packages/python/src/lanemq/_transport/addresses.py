"""The addresses of a broker or cluster: which leads a shard, which to try first, and which has stopped responding."""

from __future__ import annotations

import math
import operator
import random
from collections.abc import Awaitable, Callable, Sequence
from urllib.parse import quote, urlsplit

from .._base.clock import monotonic
from .._base.runtime import log

_QUIET_SECONDS = 1.0
# The search for a leader returns to an address after this time.
_SEARCH_SECONDS = 5.0
# A caller waits for this probe, although another address could serve it.
_RETURN_PROBE_SECONDS = 0.25

_is_frozen = operator.attrgetter("is_frozen")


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
        self.leads: str | None = None
        """The shards that it said it leads, as it listed them."""
        self.searched_at = -math.inf


class Addresses:
    """A request for a shard goes to its leader. For all others, a client stays with one address until that fails.

    `probe(address, path, seconds)` returns whether a GET shows a healthy broker, or None without a response in time.
    """

    def __init__(self, urls: Sequence[str], probe: Callable[[Address, str, float], Awaitable[bool | None]]) -> None:
        if not urls:
            raise ValueError("a client needs at least one URL")
        self._all = [Address(url.strip()) for url in urls]
        self._probe = probe
        self._leaders: dict[int, Address] = {}
        self.has_hints = False
        random.shuffle(self._all)

    def __len__(self) -> int:
        return len(self._all)

    def in_order(self, first: Address | None = None) -> list[Address]:
        if len(self._all) == 1:
            return self._all
        order = sorted(self._all, key=_is_frozen)
        if first is not None:
            order.remove(first)
            order.insert(0, first)
        return order

    def leader_of(self, shard: int) -> Address | None:
        leader = self._leaders.get(shard)
        return None if leader is None or leader.is_down else leader

    async def for_shard(self, shard: int) -> Address | None:
        """Its leader. While that is unknown, the addresses take turns, since each response names its broker's shards.

        None after a round without success, as when the client lacks the leader's address.
        """
        if (leader := self.leader_of(shard)) is not None or not self.has_hints:
            return leader
        address = min(self._all, key=lambda each: each.searched_at)
        if monotonic() - address.searched_at < _SEARCH_SECONDS:
            return None
        address.searched_at = monotonic()
        if address.is_down and await self._probe(address, "/health", _RETURN_PROBE_SECONDS):
            address.is_down = False
        return None if address.is_down else address

    def heard(self, address: Address, leads: str | None) -> None:
        """Takes the header `LaneMQ-Leads` of a response."""
        if leads is None or leads == address.leads:
            return
        self.has_hints, address.leads = True, leads
        shards = {int(each) for each in leads.split(",") if each.isdecimal()}
        self._depose(address, keep=shards)
        for shard in shards:
            if (former := self._leaders.get(shard, address)) is not address:
                # Its next response is parsed again, in case it is still the leader.
                former.leads = None
            self._leaders[shard] = address

    def _depose(self, address: Address, keep: set[int]) -> None:
        """If it has lost a shard, the search starts at once, with the addresses that are up."""
        lost = [shard for shard, leader in self._leaders.copy().items() if leader is address and shard not in keep]
        for shard in lost:
            self._leaders.pop(shard, None)
        for other in self._all if lost else ():
            if not other.is_down:
                other.searched_at = -math.inf
        address.searched_at = monotonic()

    def failed(self, address: Address, error: Exception) -> None:
        if not address.is_down:
            log.warning("%s failed; trying the other addresses: %s", address.url, error)
        address.is_down, address.leads = True, None
        self._depose(address, keep=set())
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
                if await self._probe(address, "/api/v1/raft/liveness", 1) is None:
                    if await self._has_healthy_other(address) and address.heard_at <= since:
                        address.is_frozen = True
                    address.probed_at = monotonic()
            finally:
                address.is_being_probed = False
        return address.is_frozen and address.probed_at > sent_at

    async def _has_healthy_other(self, address: Address) -> bool:
        for other in self.in_order():
            if other is not address and await self._probe(other, "/health", 1):
                return True
        return False
