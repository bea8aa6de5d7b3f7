"""The second release of the application in test_week.py."""

import os
import signal
import time
from pathlib import Path

from lanemq import App, Failure

app = App()


@app.on_failure
def alert(failure: Failure) -> None:
    print(f"alert: {failure.task}: {failure.error}", flush=True)


# A short time stands for the day after which the broker has forgotten a job.
@app.queue("mail", forget_after="1s").task(former_names=["send_mail"])
def send(to: str, **removed: object) -> None:
    print(f"sent to {to}", flush=True)


@app.queue("reports").task
def report(gate: Path) -> None:
    print("reporting", flush=True)
    while not gate.exists():
        time.sleep(0.02)
    send.enqueue("the boss")


@app.queue("images", lease="1s", options={"retryDelay": 1}).task(retries=0)
def resize() -> None:
    os.kill(os.getpid(), signal.SIGKILL)
