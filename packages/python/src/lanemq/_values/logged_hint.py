"""The hint of a result or event whose JSON has no object to hold it. It goes into an entry of the job's log."""

from __future__ import annotations

import hashlib
import json
from datetime import datetime
from typing import Any

from .._base.entry_names import Prefix
from . import hints
from .parts import parts
from .unset import without_result_keys


class WithHint(bytes):
    """JSON text, with the hint that it lacks."""

    hint: hints.Hint

    @staticmethod
    def of(text: bytes, hint: hints.Hint) -> WithHint:
        made = WithHint(text)
        made.hint = hint
        return made

    def entry_name(self, owner: str) -> str:
        return entry_name(owner, json.loads(self))


def entry_name(owner: str, data: Any) -> str:
    """It depends on the value, since another attempt or a refused event may have left an entry too."""
    text = json.dumps([owner, without_result_keys(data)], sort_keys=True)
    return Prefix.VALUE_ZONES.of(hashlib.sha256(text.encode()).hexdigest()[:32])


def may_lack_hint(data: Any, value: Any) -> bool:
    """`value` is `data` decoded without a hint. A string or list of JSON may stand for another standard type."""
    return type(data) in (str, list) or _may_lack_zone(value)


def _may_lack_zone(value: Any) -> bool:
    if isinstance(value, datetime):
        return value.tzinfo is not None and not hasattr(value.tzinfo, "key")
    return any(map(_may_lack_zone, parts(value).values()))
