"""Sends a request, and retries it by the rules in `retry.py`.

Every write has an idempotency key, so that the broker applies it once however many copies arrive.
"""

from __future__ import annotations

import functools
import math
import os
import random
import re
import secrets
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from .._base.clock import monotonic
from .._base.drivers import Limit, driver
from .._base.errors import LaneConnectionError, LaneError
from .._base.runtime import log
from .addresses import Address, Addresses
from .credentials import TLS, TLSContext, Token, TokenSource, certificate_advice
from .http import Deadline, Origin, connect, is_from_signal_handler
from .responses import fields_of, has_broker_header, is_shared_status, may_be_blocked, proves_broker, read
from .retry import Backoff, Failure, Policy, Step, next_step
from .revocations import Revocations
from .shards import ShardMap
from .strict import STRICT_HEADERS, is_always_strict

TEST_BROKER = "LANEMQ_TEST_BROKER"
"""Holds `URL TOKEN`. The pytest plugin sets it, and it overrides the settings of every client."""

_CONCURRENT_CALLS_MAX = 64
_WARNINGS_MAX = 100
# A long poll that fails after this time had been accepted, so its token was valid.
_PARKED_SECONDS = 0.5
_REFUSED_SECONDS = 4.5
_FIRST_STEP = Step()
# Without Accept-Encoding, a proxy may choose any coding.
_DEFAULT_HEADERS = {"Content-Type": "application/json", "Accept-Encoding": "identity", "User-Agent": "lanemq-python"}
_STRICT_LINES = {name: f"{name}: {value}\r\n" for name, value in STRICT_HEADERS.items()}


@dataclass(frozen=True, kw_only=True)
class Settings:
    url: str | Sequence[str] | None
    token: TokenSource | None = field(repr=False)
    tls: TLS | ssl.SSLContext
    headers: Mapping[str, str] = field(repr=False)
    timeout: float
    retry_for: float


@dataclass(slots=True)
class Request:
    method: str
    path: str
    body: bytes | None = None
    wait: float = 0
    """How long the broker may hold a long poll. It replaces `{wait}` in the path, in milliseconds."""
    timeout: float | None = None
    is_background: bool = False
    """A consumer's own request. It needs no key, and gets one try per address, because the consumer repeats it."""
    has_handler_text: bool = False
    """The body has a handler's errors or results, which a firewall may refuse."""
    is_repeatable: bool = True
    """False: after a lost response, it is retried only if the broker honours idempotency keys."""
    is_probe: bool = False
    """It checks an address, so its own silence starts no further check."""
    has_lost_response: bool = False
    """Set by the transport if an attempt had an unknown outcome."""
    shard: int | None = None
    """The shard that probably serves it. It then goes to that shard's leader."""
    queue: str | None = None
    """The queue whose shards the response names."""
    pop_id: str | None = None
    copies: int = 0
    """How often the transport has sent a pop."""
    headers: Mapping[str, str] | None = None
    response_headers: Mapping[str, str] | None = None
    """Set by the transport."""

    def __str__(self) -> str:
        return f"{self.method} {self.path.partition('?')[0]}"

    def policy(self, retry_for: float, *, fails_fast: bool = False) -> Policy:
        limit = 0 if self.is_background else retry_for
        throttle = Backoff(first=0.5, cap=30, tries_min=0, tries_max=math.inf if self.wait else 10, limit=limit)
        outage = Backoff(first=0.1, cap=5, tries_min=0, tries_max=math.inf, limit=limit)
        return Policy(outage, throttle, 2, _REFUSED_SECONDS if fails_fast else math.inf)


def _urls_of(settings: Settings, test_broker: str | None) -> Sequence[str]:
    url = test_broker.split()[0] if test_broker else settings.url
    if url is None:
        url = os.environ.get("LANEMQ_URL") or "http://127.0.0.1:6632"
    return url.split(",") if isinstance(url, str) else url


class Transport:
    """Reads the environment on first use, and starts afresh after a fork."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.queues_to_encrypt: dict[str, Mapping[str, Any]] = {}
        """Those that are declared as encrypted, with their declared options."""
        self.encrypted_queues: set[str] = set()
        """Those of them that have passed a check."""
        self._current: tuple[object, _Sender] | None = None
        self.revocations = Revocations()
        self.shards = ShardMap()
        """It stays empty with one address."""
        self.has_consumer = False
        """If so, a proxy's page counts as an outage, not as a wrong URL, even before a broker has responded."""
        self.fails_fast: Callable[[], bool] = lambda: False
        """True if someone is waiting for the call, which then ends soon if no broker accepts connections."""

    async def send(self, request: Request) -> Any:
        """Returns the parsed body of a 2xx response."""
        test_broker = os.environ.get(TEST_BROKER)
        scope, current = (os.getpid(), test_broker), self._current
        if current is None or current[0] != scope:
            current = self._current = (scope, _Sender(self._settings, test_broker, self.shards))
        current[1].has_consumer, current[1].fails_fast = self.has_consumer, self.fails_fast
        try:
            return await current[1].send(request)
        finally:
            if request.method != "GET":
                self.revocations.note_request(str(request))

    def only_address(self) -> Address | None:
        """None if there are several."""
        urls = _urls_of(self._settings, os.environ.get(TEST_BROKER))
        return Address(urls[0].strip()) if len(urls) == 1 else None


@dataclass(slots=True)
class _Session:
    """Numbers the requests of one caller at a time, so that the broker can tell a late copy from a new request."""

    key: str = field(default_factory=lambda: secrets.token_urlsafe(12))
    sequence: int = 0


@dataclass(slots=True)
class _Tries:
    session: _Session | None
    issued_at: float
    started_at: float = field(default_factory=monotonic)
    started_on: float = field(default_factory=time.time)
    is_strict: bool = False
    has_lost_response: bool = False
    release_turn: Callable[[], None] | None = None

    def end_turn(self) -> None:
        release, self.release_turn = self.release_turn, None
        if release is not None:
            release()

    def key(self) -> str | None:
        if self.session is None:
            return None
        text = f"{self.session.key};seq={self.session.sequence};at={max(0, int(self.issued_at * 1000))}"
        return f"{text};strict" if self.is_strict else text


class _Sender:
    """Threads and event loops share it. What it remembers about the broker is a hint, and needs no lock."""

    has_consumer = False
    fails_fast: Callable[[], bool]

    def __init__(self, settings: Settings, test_broker: str | None, shards: ShardMap) -> None:
        urls = _urls_of(settings, test_broker)
        token = test_broker.split()[1] if test_broker else settings.token
        self._settings = settings
        self.addresses = Addresses(urls, self._probe)
        self._shards = shards
        self._token = Token(token)
        self._tls: TLSContext | ssl.SSLContext | None = None
        if any("https:" in each.lower() for each in urls):
            self._tls = settings.tls if isinstance(settings.tls, ssl.SSLContext) else TLSContext(settings.tls)
        elif settings.tls != TLS() and not test_broker:
            raise ValueError("tls has no effect, because no URL starts with https://: change the URL, or remove tls")
        self._headers = _header_lines({**_DEFAULT_HEADERS, **settings.headers})
        self._calls = Limit(_CONCURRENT_CALLS_MAX)
        self._sessions: list[_Session] = []
        self._clock_offset = 0.0
        self._honours_keys = False
        self._probe_keys_at = 0.0
        self._foreign_probe_status: int | None = None
        self._has_reached_broker = False
        self._expects_header = False  # The latest response of a broker had LaneMQ's header.
        self._catch_all_status: int | None = None  # What a proxy gives on every route, until a broker responds again.
        self._warnings: set[str] = set()

    async def send(self, request: Request) -> Any:
        tries = _Tries(None, 0)
        try:
            await self._take_turn(request, tries)
            if request.method != "GET" and not request.is_background:
                tries.session = self._next_session()
            tries.issued_at = time.time() + self._clock_offset
            return await self._retry(request, tries)
        except LaneError as error:
            # A recorded error is the outcome of every copy.
            if tries.has_lost_response and not (tries.is_strict and error.body.get("isRecorded")):
                error.outcome_unknown = True
                if tries.session is not None:
                    error.add_note("The request may have taken effect.")
            raise
        finally:
            request.has_lost_response = tries.has_lost_response
            # The next request reuses the session, which makes the broker refuse a late copy of this one.
            if tries.session is not None:
                self._sessions.append(tries.session)
            tries.end_turn()

    def _next_session(self) -> _Session:
        try:
            session = self._sessions.pop()
        except IndexError:
            session = _Session()
        session.sequence += 1
        return session

    async def _take_turn(self, request: Request, tries: _Tries) -> None:
        if not (request.is_background or request.wait):
            tries.release_turn = await driver().acquire(self._calls)

    async def _retry(self, request: Request, tries: _Tries) -> Any:
        shard = request.shard if len(self.addresses) > 1 else None
        first = None if shard is None else await self.addresses.for_shard(shard)
        step, candidates = _FIRST_STEP, self.addresses.in_order(first)
        while True:
            address, token, sent_at = candidates[0], None, math.inf
            try:
                token = await self._token.current(self._settings.timeout)
                sent_at = monotonic()
                if not tries.has_lost_response:
                    if not request.is_repeatable:
                        await self._probe_keys(address, token)
                    tries.is_strict = self._honours_keys
                body, headers = await self._send_once(request, address, token, tries.key())
                address.is_down = False
                self._shards.learn_width(headers)
                if shard is not None:
                    self.addresses.heard(address, headers.get("lanemq-leads"))
                    if request.queue is not None:
                        self._shards.learn(request.queue, headers)
                self._has_reached_broker = self._has_reached_broker or proves_broker(request.path, headers)
                self._token.accepted(token)
                return body
            except LaneError as caught:
                waited = min(request.wait, monotonic() - sent_at)
                was_parked = waited > _PARKED_SECONDS
                error = self._token.refused(token, caught, was_parked) if caught.status == 401 else caught
                suspect = None
                if error._is_foreign:
                    error, suspect = await self._diagnose(request, address, error)
                self._has_reached_broker |= suspect is None and "code" in error.body
                is_expired = error.code == "request_expired"
                tries.has_lost_response |= error.outcome_unknown
                # A member that responds, as during an election, will be ready sooner than a frozen one.
                others = [each for each in candidates[1:] if not (error.status and each.is_frozen)]
                failure = Failure(
                    error,
                    at=monotonic(),
                    is_unsafe=error.outcome_unknown and not request.is_repeatable and not tries.is_strict,
                    is_refused=error.code == "network" and not error.outcome_unknown,
                    was_parked=was_parked,
                    refused_token=token if caught.status == 401 and self._token.is_renewable else None,
                    can_redate=is_expired and self._redate(tries, error.body),
                    can_fail_over=len(self.addresses) > 1,
                    has_next_address=bool(others),
                    suspect=suspect,
                    is_for_caller=is_stored_in_part(error),
                )
                policy = request.policy(self._settings.retry_for, fails_fast=self.fails_fast())
                step = next_step(policy, step, failure, random.uniform(1, 1.2))
                if step.is_address_down:
                    self.addresses.failed(address, error)
                if step.action == "fail" and is_expired:
                    raise LaneError(str(error), "outcome_unknown", 503) from error
                if step.action == "fail":
                    raise error from error.__cause__
                if step.action == "renew_token" and was_parked:
                    request = replace(request, wait=max(0.001, request.wait - waited))
                if step.action in ("throttle", "back_off"):
                    if step.rounds + step.throttles == 5:
                        log.warning("%s is being retried: %s", request, error)
                    # Calls that wait for a full account must not hold up those for other accounts.
                    tries.end_turn()
                    await driver().sleep(step.pause)
                    await self._take_turn(request, tries)
                if step.action in ("next_address", "back_off"):
                    candidates = others if step.action == "next_address" else self.addresses.in_order()

    async def _diagnose(
        self, request: Request, address: Address, error: LaneError
    ) -> tuple[LaneError, Literal["url", "request"] | None]:
        """Finds the cause of a response that is not a broker's: a wrong URL, a blocked request, or a lost route."""
        status = error.status
        if not self._has_reached_broker and (not self.has_consumer or status == 401):
            error.args = (f"no broker responded at {address.url}, so check the URL and any proxy: {error}",)
            error.outcome_unknown = status < 300 or status == 303 or (status >= 400 and status != 401)
            return error, "url"
        # If the probe before it met the same response, the route was lost before the request left.
        error.outcome_unknown = status != 401 and (request.is_repeatable or status != self._foreign_probe_status)
        if may_be_blocked(request.path, status, request.has_handler_text) and await self._reaches_broker(address):
            return error, "request"
        if self._foreign_probe_status is not None:
            self._probe_keys_at = 0
        lost = LaneConnectionError(f"a proxy at {address.url} responded in place of the broker: {error}", "network")
        lost.outcome_unknown, lost.__cause__ = error.outcome_unknown, error
        return lost, None

    def _redate(self, tries: _Tries, facts: Mapping[str, Any]) -> bool:
        """Adopts the broker's clock. False if an earlier copy may have been applied and forgotten since."""
        if "nowMs" not in facts or "retainedMs" not in facts:
            return False
        tries.issued_at = facts["nowMs"] / 1000
        self._clock_offset = tries.issued_at - time.time()
        # The monotonic clock stands still while the host is suspended.
        age = max(monotonic() - tries.started_at, time.time() - tries.started_on)
        return not tries.has_lost_response or age * 1000 < facts["retainedMs"]

    async def _probe_keys(self, address: Address, token: str | None) -> None:
        """A proxy may drop idempotency keys."""
        if self._honours_keys or monotonic() < self._probe_keys_at:
            return
        self._foreign_probe_status = None
        try:
            _, headers = await self._send_once(Request("GET", "/api/v1/raft/liveness"), address, token, "probe")
            self._honours_keys = headers.get("idempotency-key") == "honoured"
        except LaneError as error:
            error.outcome_unknown = False
            if error.retriable or error.status == 401:
                raise
            self._foreign_probe_status = error.status if error._is_foreign else None
        self._probe_keys_at = monotonic() + 60

    async def _probe(self, address: Address, path: str, seconds: float = 1) -> bool | None:
        probe = Request("GET", path, timeout=seconds, is_probe=True)
        try:
            body, _ = await self._send_once(probe, address, self._token.held, None)
        except LaneError as error:
            return False if error.status else None
        return isinstance(body, dict) and body.get("status") in ("healthy", "partial")

    async def _reaches_broker(self, address: Address) -> bool:
        """A gateway that passes on only `/api` hides `/health`."""
        if await self._probe(address, "/health"):
            return True
        try:
            await self._send_once(Request("GET", "/api/v1/raft/liveness", timeout=1), address, self._token.held, None)
        except LaneError:
            return False
        return True

    async def _send_once(
        self, request: Request, address: Address, token: str | None, key: str | None
    ) -> tuple[Any, Mapping[str, str]]:
        # The route may return between a proxy's response and the probe. An ack is safe to repeat on suspicion.
        suspect_status = self._catch_all_status if request.path == "/api/v1/ack/batch" else None
        status, headers, text = await self._exchange(request, address, token, key)
        is_suspect, has_header = status == suspect_status, has_broker_header(headers)
        lacks_header = (self._expects_header or is_suspect) and not has_header and not is_shared_status(status)
        if has_header:
            self._expects_header, self._catch_all_status = True, None
        try:
            body = read(request.method, request.path, status, headers, text)
        except LaneError as error:
            if lacks_header and error.code == "http_error" and not error._is_foreign:
                await self._raise_if_catch_all(request, address, status, text, is_suspect)
            raise
        if lacks_header:
            await self._raise_if_catch_all(request, address, status, text, is_suspect)
        return body, headers

    async def _raise_if_catch_all(
        self, request: Request, address: Address, status: int, text: bytes, is_suspect: bool
    ) -> None:
        """For a response that lacks LaneMQ's header, although the one before had it.

        A proxy may have begun to strip the header, so the response counts as foreign only if the liveness route gets
        the same status and fields, and not from a broker.
        """
        probe = Request("GET", "/api/v1/raft/liveness", timeout=2)
        failed_with = None  # 0 without a response.
        probe_text = b""
        try:
            probe_status, headers, probe_text = await self._exchange(probe, address, self._token.held, None)
            read(probe.method, probe.path, probe_status, headers, probe_text)
        except LaneError as failure:
            failed_with = failure.status
        is_catch_all = failed_with == status and fields_of(text) == fields_of(probe_text)
        if failed_with != 0:
            self._catch_all_status = status if is_catch_all else None
        if is_catch_all or is_suspect:
            message = f"{request} got status {status}, as does any other route"
            error = LaneError(message, "bad_response" if status < 300 else "http_error", status)
            error._is_foreign = True
            raise error
        if failed_with != 0:
            self._expects_header = False

    async def _exchange(
        self, request: Request, address: Address, token: str | None, key: str | None
    ) -> tuple[int, Mapping[str, str], bytes]:
        tls = self._tls if address.is_secure else None
        context = tls.current() if isinstance(tls, TLSContext) else tls
        sent_at, has_frozen, connection = monotonic(), None, None
        if len(self.addresses) > 1 and not request.is_probe:
            has_frozen = functools.partial(self.addresses.has_frozen, address, sent_at)
        deadline = Deadline(sent_at + (request.timeout or self._settings.timeout) + request.wait, has_frozen)
        encoded = self._encode(request, address, token, key)
        try:
            connection = await connect(Origin(address.host, address.port, context), deadline)
            response = await connection.exchange(encoded, deadline)
        except OSError as cause:
            if is_from_signal_handler(cause):
                raise
            reason = str(cause.strerror if isinstance(cause, TimeoutError) else cause)
            if context is not None and isinstance(cause, ssl.SSLCertVerificationError):
                reason += f". {certificate_advice(context)}"
            if isinstance(cause, ConnectionRefusedError) and not self._has_reached_broker:
                reason += ". Start a broker with `lanemq serve`, or correct the URL"
            error = LaneConnectionError(f"no response to {request} from {address.url}: {reason}", "network")
            error.outcome_unknown = connection is not None
            raise error from cause
        address.heard_at, address.is_frozen = monotonic(), False
        warning = response.headers.get("lanemq-warning")
        if warning and warning not in self._warnings and len(self._warnings) < _WARNINGS_MAX:
            self._warnings.add(warning)
            log.warning("broker warning for %s: %s", request, warning)
        request.response_headers = response.headers
        return response.status, response.headers, response.body

    def _encode(self, request: Request, address: Address, token: str | None, key: str | None) -> bytes:
        body = request.body or b""
        lines = {"host": f"Host: {address.host_header}\r\n", **self._headers}
        if is_always_strict(request.path):
            lines |= _STRICT_LINES
        for name, value in (request.headers or {}).items():
            lines[name] = f"{name}: {value}\r\n"
        if token is not None:
            lines["authorization"] = f"Authorization: Bearer {token}\r\n"
        if key is not None:
            lines["idempotency-key"] = f"Idempotency-Key: {key}\r\n"
        if request.pop_id is not None:
            lines["lanemq-pop-id"] = f"LaneMQ-Pop-Id: {request.pop_id}{'' if request.copies else ';first'}\r\n"
            request.copies += 1
        if body or request.method not in ("GET", "HEAD"):
            lines["content-length"] = f"Content-Length: {len(body)}\r\n"
        target = address.path_prefix + request.path
        if "{wait}" in target:
            target = target.replace("{wait}", str(round(request.wait * 1000)))
        return f"{request.method} {target} HTTP/1.1\r\n{''.join(lines.values())}\r\n".encode() + body


def _header_lines(headers: Mapping[str, str]) -> dict[str, str]:
    """By name in lower case, so that a later header replaces an earlier one."""
    for name, value in headers.items():
        if not re.fullmatch(r"[\w!#$%&'*+.^`|~-]+", name, re.ASCII) or re.search(r"[\0-\x08\n-\x1f\x7f]", value):
            raise ValueError(f"the header {name!r} has a character that HTTP does not allow")
    return {name.lower(): f"{name}: {value}\r\n" for name, value in headers.items()}


def is_stored_in_part(error: LaneError) -> bool:
    """Only some shards took a push. Its key cannot complete it, so the rest needs a new request."""
    return any(row.get("status") in ("queued", "duplicate") for row in error.body.get("results") or ())
