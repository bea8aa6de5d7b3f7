"""Warnings about a mistake that would recur with each call."""

import functools

from .runtime import log


@functools.lru_cache(maxsize=1000)
def warn_once(text: str) -> None:
    log.warning("%s", text)
