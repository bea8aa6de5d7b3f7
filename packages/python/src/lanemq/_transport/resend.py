"""What callers do once the transport has given up: split a batch that is too large, or wait out an outage."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from .._base.drivers import driver
from .._base.errors import DeadLetter, LaneError


def is_too_large(error: BaseException | None) -> bool:
    if isinstance(error, DeadLetter):
        error = error.__cause__
    return isinstance(error, LaneError) and (error.code in ("body_too_large", "items_refused") or error.status == 413)


async def in_parts[T](
    items: list[T],
    send: Callable[[list[T]], Awaitable[object]],
    should_split: Callable[[Exception], bool] = is_too_large,
) -> None:
    """Sends `items` in order, and halves them for as long as the broker or a proxy refuses their size."""
    try:
        await send(items)
        return
    except (DeadLetter, LaneError) as error:
        if len(items) < 2 or not should_split(error):
            raise
    await in_parts(items[: len(items) // 2], send, should_split)
    await in_parts(items[len(items) // 2 :], send, should_split)


async def through_outage[T](
    call: Callable[[], Awaitable[T]], on_error: Callable[[LaneError], None] | None = None, *, pause: float = 0.25
) -> T:
    """Repeats `call` after each retriable error. `on_error` sees the error first, and can raise to end the wait."""
    while True:
        try:
            return await call()
        except LaneError as error:
            if not error.retriable:
                raise
            if on_error is not None:
                on_error(error)
            await driver().sleep(error.retry_after or pause)
