"""Lifts the rate limits of queues and accounts for the time of a `drain`, which would otherwise wait for them."""

from __future__ import annotations

from typing import Self

from ._base.errors import LaneError
from ._client.client import Client
from ._test_backlog import overridden_accounts
from ._values.encoding import path

# Stands for no limit. With 0, a limit that a job removes during the drain would be restored too.
_LIFTED = 1_000_000_000
_OPTIONS = ("maxPerSecond", "maxPerSecondPerAccount")

type _Key = tuple[str | None, str]
"""The account, or None for the queue itself, and the option."""


class RateLimits:
    """At its exit, it restores the limits that no job has changed."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._saved: dict[str, dict[_Key, float]] = {}

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for queue, saved in self._saved.items():
            for key, value in (await self._read(queue)).items():
                if value == _LIFTED:
                    await self._set(queue, key, saved.get(key, _LIFTED))

    async def lift(self, queue: str) -> None:
        for key, value in (await self._read(queue)).items():
            if value not in (0, _LIFTED):
                self._saved.setdefault(queue, {})[key] = value
                await self._set(queue, key, _LIFTED)

    async def _read(self, queue: str) -> dict[_Key, float]:
        route = path("resources/queues/{}", queue)
        try:
            options = (await self._client.arequest("GET", f"{route}?partitionsLimit=1"))["options"]
            rates: dict[_Key, float] = {(None, name): options.get(name, 0) for name in _OPTIONS}
            if options.get("accountSeparator"):
                async for each in overridden_accounts(self._client, route):
                    if "maxPerSecond" in each["overridden"]:
                        rates[each["account"], "maxPerSecond"] = each["settings"]["maxPerSecond"]
        except LaneError as error:
            # A job has deleted the queue (404), and a pop may have created it again without accounts (409).
            if error.status in (404, 409):
                return {}
            raise
        return rates

    async def _set(self, queue: str, key: _Key, value: float) -> None:
        account, option = key
        if account is None:
            await self._client.aconfigure(queue, **{option: value})
        else:
            route = path("resources/queues/{}/accounts/{}/configure", queue, account)
            await self._client.arequest("POST", route, {option: value})
