"""A week in production, with only what the manual shows. tests/tasks/week.extended.test.ts has TypeScript's."""

import signal
import sys
from pathlib import Path

import pytest
from servers import PROGRAMS, Broker, Process, free_port, until

from lanemq import App
from lanemq.testing import broker_command


def test_a_renamed_task_a_removed_argument_a_crash_an_outage_and_yesterdays_job(own, tmp_path):
    port, gate = free_port(), tmp_path / "gate"
    broker = own(Broker(tmp_path / "data", port=port))
    env, web = {"LANEMQ_URL": broker.url}, App(broker.url, account=lambda: "acme")

    def start_worker() -> Process:
        return own(Process([sys.executable, "-m", "lanemq", "worker", "week:app"], env, cwd=PROGRAMS))

    def command(*arguments: str) -> Process:
        return own(Process([*broker_command(), *arguments], env))

    @web.queue("images").declare
    def resize() -> None: ...

    @web.queue("mail").declare
    def send_mail(to: str, cc: str) -> None: ...

    @web.queue("reports").declare
    def report(gate: Path) -> None: ...

    image = resize.enqueue()
    assert [start_worker().wait() for _ in range(3)] == [-signal.SIGKILL] * 3
    mail = send_mail.enqueue("ann", cc="removed")
    worker = start_worker()
    worker.wait_for("sent to ann")
    worker.wait_for("alert: resize: its worker crashed or froze in 3 runs")
    assert image.status().phase == "failed"
    assert command("status", "--check").wait() == 1

    until(lambda: mail.status().phase == "unknown")
    command("jobs", "show", mail.id).wait_for("Finished jobs are kept for 1 second in mail")
    worker.wait_for(f"outcome=succeeded queue=mail task=send_mail account=acme .* id={mail.id}\n")

    running = report.enqueue(gate)
    worker.wait_for("reporting")
    broker.kill()
    gate.touch()
    with pytest.raises(ConnectionError):
        send_mail.enqueue("bob", cc="")
    own(Broker(broker.data, port=port))
    worker.wait_for("sent to the boss")
    running.result(60)
    assert not running.status().errors, "the enqueue of a job outlasts the outage"
    assert "bob" not in worker.output()
