"""Reads a response, without I/O, and tells a broker's from a proxy's by the rules of `proxy-responses.ts`."""

from __future__ import annotations

import contextlib
import functools
import re
import time
from collections.abc import Mapping
from email.utils import mktime_tz, parsedate_tz
from typing import Any, NamedTuple

from .._base.errors import LaneError
from .._values.encoding import from_json


class _Route(NamedTuple):
    path: re.Pattern[str]
    fields: tuple[str, ...]  # A broker's 2xx body has one of these. `[]` stands for a list, and `204` for no body.
    has_payloads: bool = False  # A firewall may refuse them.


# The routes that producers and workers depend on.
_ROUTES = (
    _Route(re.compile(r"/api/v1/push$"), ("[]",), has_payloads=True),
    _Route(re.compile(r"/api/v1/pop\b"), ("messages", "204")),
    _Route(re.compile(r"/api/v1/ack/batch$"), ("[]", "error")),
    _Route(re.compile(r"/api/v1/raft/liveness\b"), ("alive",)),
    _Route(re.compile(r"/api/v1/lease/"), ("success", "progressVersion")),
    _Route(
        re.compile(r"/api/v1/transaction\b"), ("transactionId", "results", "reason", "responses"), has_payloads=True
    ),
    _Route(re.compile(r"/api/v1/(kv|timers)$"), ("results", "ok", "rows"), has_payloads=True),
    _Route(re.compile(r"/api/v1/resources/queues/[^?]+/messages/[^/?]+/status(\?|$)"), ("state", "final")),
    _Route(re.compile(r"/api/v1/log$"), ("results",), has_payloads=True),
    _Route(re.compile(r"/api/v1/messages/status$"), ("statuses",)),
    _Route(
        re.compile(r"/api/v1/resources/queues/[^?]+/messages/[^/?]+/log(\?|$)"),
        ("entries", "stored"),
        has_payloads=True,
    ),
)


@functools.lru_cache(maxsize=64)
def _route_of(path: str) -> _Route | None:
    return next((route for route in _ROUTES if route.path.match(path)), None)


def is_shared_status(status: int) -> bool:
    """These mean the same from a proxy as from a broker."""
    return status >= 500 or status in (413, 414, 429, 431)


def has_broker_header(headers: Mapping[str, str]) -> bool:
    """Every release of LaneMQ puts this header on all API responses."""
    return headers.get("cache-control") == "no-store"


def is_foreign(path: str, status: int, body: object) -> bool:
    """The response is not a broker's, and so says nothing about the request."""
    if is_shared_status(status):
        return False
    if status < 300:
        found = {"204"} if status == 204 else {"[]"} if isinstance(body, list) else body
        route = _route_of(path)
        return not isinstance(found, (set, dict)) or (route is not None and set(found).isdisjoint(route.fields))
    facts = body if isinstance(body, dict) else {}
    if "error" not in facts and isinstance(facts.get("message"), str):  # Gateways have codes too.
        return not (path.startswith(("/queue/", "/graph/")) and facts.get("status") == status)
    has_code = isinstance(facts.get("code"), str) and re.fullmatch("[a-z_]+", facts["code"])
    # A pop's 400 has no code, nor have some errors of Queen MQ.
    return not (has_code or (isinstance(facts.get("error"), str) and status in (400, 409, 422)))


def proves_broker(path: str, headers: Mapping[str, str]) -> bool:
    """On other routes, any JSON passes for a 2xx response, so it takes the header that LaneMQ puts on all of them."""
    return _route_of(path) is not None or has_broker_header(headers)


def may_be_blocked(path: str, status: int, has_handler_text: bool) -> bool:
    """A proxy that reaches the broker may refuse this request for good: its content, or a route that it hides."""
    if status == 200 and path == "/api/v1/push":  # Some firewalls send their block page with status 200.
        return True
    route = _route_of(path)
    return route is None or ((route.has_payloads or has_handler_text) and status in (400, 403, 406, 415, 422))


def fields_of(text: bytes) -> list[str] | None:
    """The top-level field names or list indexes of a JSON body."""
    with contextlib.suppress(ValueError):
        body = from_json(text)
        if isinstance(body, dict | list):
            return [str(key) for key in (body if isinstance(body, dict) else range(len(body)))]
    return None


def read(method: str, path: str, status: int, headers: Mapping[str, str], text: bytes) -> Any:
    """Returns the body of a broker's 2xx response, or raises LaneError."""
    try:
        body = from_json(text) if text else None
    except ValueError:
        body = None
    is_from_proxy = is_foreign(path, status, body)
    if status < 300 and not is_from_proxy:
        return body
    facts = body if isinstance(body, dict) else {}
    facts["isRecorded"] = "idempotent-replayed" in headers
    reason = facts.get("detail") or facts.get("error") or " ".join(text[:500].decode(errors="replace").split())
    if facts.get("code") == "no_such_route" and not facts.get("detail"):
        reason = "the broker has no such route: upgrade it if it is older than this SDK"
    if 300 <= status < 400:
        reason = f"it is redirected to {headers.get('location')}: use that address"
    code = facts.get("code") or ("body_too_large" if status == 413 else "http_error")
    message = f"{method} {path.partition('?')[0]} failed with status {status}: {reason}"
    error = LaneError(message, "bad_response" if status < 300 else str(code), status, facts)
    error.retry_after = retry_after(headers.get("retry-after", ""), time.time())
    error._is_foreign = is_from_proxy
    raise error


def retry_after(text: str, now: float) -> float | None:
    """The header holds seconds or a date."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return float(text)
    with contextlib.suppress(ValueError, OverflowError):
        return max(0.0, mktime_tz(date) - now) if (date := parsedate_tz(text)) else None
    return None
