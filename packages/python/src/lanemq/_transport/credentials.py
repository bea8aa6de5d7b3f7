"""Bearer tokens and TLS settings."""

from __future__ import annotations

import contextlib
import inspect
import os
import re
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from .._base.clock import monotonic
from .._base.drivers import Limit, driver
from .._base.errors import LaneError
from .._base.runtime import log

type TokenSource = str | os.PathLike[str] | Callable[[], str | Awaitable[str]]
"""A token, the `Path` of a file with one, or a function. The last two are read again when the broker refuses it."""

_STALE_SECONDS_MAX = 60
"""How long a cache or file may go on holding a token that has expired."""


class Token:
    def __init__(self, source: TokenSource | None) -> None:
        if source is None:
            file = os.environ.get("LANEMQ_TOKEN_FILE")
            source = os.environ.get("LANEMQ_TOKEN") or (Path(file) if file else None)
        self._read = Path(source).read_text if isinstance(source, os.PathLike) else source
        self.is_renewable = callable(self._read)
        self._one_reader = Limit(1)
        self.held = _checked(source) if isinstance(source, str) else None
        self._accepted: str | None = None
        self._stale_since: float | None = None

    async def current(self, timeout: float) -> str | None:
        held = self.held
        if held is not None or not callable(self._read):
            return held
        try:
            async with driver().timeout(timeout):
                release = await driver().acquire(self._one_reader)
                try:
                    held = self.held = self.held or await _read_token(self._read)
                finally:
                    release()
        except Exception as error:
            raise LaneError(f"the token could not be read: {error!r}", "no_token") from error
        return held

    def accepted(self, token: str | None) -> None:
        self._accepted, self._stale_since = token, None

    def refused(self, token: str | None, error: LaneError, was_parked: bool) -> LaneError:
        """Drops a token that got a 401. One that has worked before gives the retriable `no_token` for a while."""
        if self.is_renewable and self.held == token:
            self.held = None
        if was_parked and token != self._accepted:
            self.accepted(token)
        if not self.is_renewable or token != self._accepted:
            return error
        self._stale_since = self._stale_since or monotonic()
        if monotonic() - self._stale_since > _STALE_SECONDS_MAX:
            return error
        return LaneError(f"the token was refused, and there is no new one yet: {error}", "no_token")


async def _read_token(read: Callable[[], str | Awaitable[str]]) -> str:
    """An asynchronous function always runs in the same event loop, so that it can keep its connections."""

    async def awaited(token: Awaitable[str]) -> str:
        return await token

    token = await driver().call(read)
    return _checked(await driver().on_io_thread(awaited(token)) if inspect.isawaitable(token) else token)


def _checked(token: object) -> str:
    if not isinstance(token, str) or not re.fullmatch(r"[!-~]+", token.strip()):
        raise ValueError("a token must be a non-empty string of printable ASCII characters")
    return token.strip()


@dataclass(frozen=True, kw_only=True)
class TLS:
    """PEM files. They default to `LANEMQ_CLIENT_CA`, `LANEMQ_CLIENT_CERT` and `LANEMQ_CLIENT_KEY`."""

    ca: str | os.PathLike[str] | None = None
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None


class TLSContext:
    """Follows the files as they are rotated."""

    def __init__(self, tls: TLS) -> None:
        self._files = [
            getattr(tls, name) or os.environ.get(f"LANEMQ_CLIENT_{name.upper()}") or None
            for name in ("ca", "cert", "key")
        ]
        self._version = self._read_version()
        self._context = self._load()

    def current(self) -> ssl.SSLContext:
        if (version := self._read_version()) != self._version:
            self._version = version
            try:
                self._context = self._load()
            except ValueError as error:
                # The certificate may have been replaced, and its key not yet.
                log.warning("the previous TLS files stay in use: %s", error)
        return self._context

    def _read_version(self) -> object:
        with contextlib.suppress(OSError):
            return [(stat.st_ino, stat.st_size, stat.st_ctime_ns) for stat in map(os.stat, filter(None, self._files))]
        return None

    def _load(self) -> ssl.SSLContext:
        ca, cert, key = self._files
        try:
            context = ssl.create_default_context(cafile=ca)
            if ca:
                # The default refuses a CA without a key usage, which `openssl req -x509` omits.
                context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if cert:
                context.load_cert_chain(cert, key, password="")
            elif key:
                raise ValueError("the TLS key has no effect without its certificate: set cert too")
        except OSError as error:
            files = ", ".join(str(file) for file in self._files if file)
            raise ValueError(f"the TLS files cannot be used ({files}): {error}") from error
        return context


def certificate_advice(context: ssl.SSLContext) -> str:
    """What to do about a server certificate that this context has refused."""
    advice = "If a private CA has issued the certificate, name the CA's file in TLS(ca=...) or LANEMQ_CLIENT_CA."
    if context.verify_flags & ssl.VERIFY_X509_STRICT:
        advice += " If the CA is trusted but lacks an extension, that helps too, as does an ssl.SSLContext"
        advice += " without VERIFY_X509_STRICT as the option `tls`."
    return advice
