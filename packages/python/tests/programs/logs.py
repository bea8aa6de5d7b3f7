"""A worker that configures one logger at import, and the others only in its main block."""

import contextvars
import logging

from lanemq import App, Worker

print("imported", flush=True)
app = App()
context = contextvars.ContextVar("context", default="nothing")


def add_context(record: logging.LogRecord) -> bool:
    record.context = context.get()
    return True


handler = logging.StreamHandler()
handler.setFormatter(logging.Formatter("audit: in %(context)s"))
handler.addFilter(add_context)
audit = logging.getLogger("audit")
audit.addHandler(handler)
audit.propagate = False


@app.queue("logs").task(run_in="process")
def speak() -> None:
    context.set("speak")
    audit.warning("")
    shop = logging.getLogger("shop")
    logging.getLogger("other").debug("hidden")
    shop.debug("debug %d", 1, extra={"customer": "acme"})
    try:
        raise ValueError("the cause")
    except ValueError:
        shop.exception("failed")
    circular = []
    circular.append(circular)
    shop.info("last", extra={"customer": circular})


if __name__ == "__main__":
    root = logging.StreamHandler()
    root.setFormatter(logging.Formatter("root %(name)s: %(message)s for %(customer)s", defaults={"customer": None}))
    logging.basicConfig(level="INFO", handlers=[root])
    logging.getLogger("shop").setLevel("DEBUG")
    Worker(app).run()
