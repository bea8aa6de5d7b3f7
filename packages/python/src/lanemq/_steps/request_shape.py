"""The errors of HTTP clients hold their requests, with credentials and payloads.

Tasks test, parse and log them, so the copy of a request has the same parts. Only the method and path keep their values.
"""

from __future__ import annotations

import contextlib
import json
import re
from typing import Any

_REDACTED = "[redacted]"
_URL_CREDENTIALS = re.compile(r"(?<=//)[^/]*@")
_FIELD_NAME = re.compile(r"(?:^|&)([\w.%\[\]-]{1,30})=(?![=&]|$)")
_PLAIN_KEY = re.compile(r"[\w-]{1,30}")
_ITEMS_MAX = 100
_TEXT_MAX = 2000


def _redacted(value: object) -> Any:
    if isinstance(value, dict):
        return {key: _redacted(each) for key, each in value.items() if _PLAIN_KEY.fullmatch(key)}
    if isinstance(value, list):
        return [_redacted(each) for each in value[:5]]
    if not isinstance(value, str):
        return value if isinstance(value, bool | None) else 0
    form = "&".join(f"{name}={_REDACTED}" for name in _FIELD_NAME.findall(value[:_TEXT_MAX]))
    return form or (f"{_REDACTED} {_REDACTED}" if " " in value else value and _REDACTED)


def _redacted_url(url: object) -> str:
    path, mark, query = _URL_CREDENTIALS.sub("", str(url)).partition("?")
    return f"{path[:_TEXT_MAX]}{mark}{_redacted(query)}"


def url_of(owner: Any) -> str | dict[str, str]:
    text = _redacted_url(owner.url)
    return text if isinstance(owner.url, str) else {"text": text, "of": "url"}


def _body_of(request: Any) -> str | dict[str, str]:
    # The body may be missing, streamed or binary.
    with contextlib.suppress(Exception):
        body = request.body if hasattr(request, "body") else request.content
        text = body if isinstance(body, str) else body.decode()
        shape: str = json.dumps(_redacted(json.loads(text))) if text[0] in "[{" else _redacted(text)
        if len(shape) <= 2 * _TEXT_MAX and shape.isascii():
            return shape if isinstance(body, str) else {"bytes": shape}
    return {"bytes": f'"{_REDACTED}"'}


def request_shape(request: Any) -> dict[str, Any]:
    given = getattr(request, "headers", None) or {}
    headers = {str(name)[:100]: _redacted(str(value)) for name, value in list(dict(given).items())[:_ITEMS_MAX]}
    url, body = url_of(request), _body_of(request)
    line = {"method": str(getattr(request, "method", None)), "url": url, "real_url": url}
    line["path_url"] = _redacted_url(getattr(request, "path_url", ""))
    return {
        "object": line | {"headers": {"headers": headers}, "content": body, "body": body, "extensions": {"dict": {}}}
    }
