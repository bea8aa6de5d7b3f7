"""Real servers and worker programs for the tests, all on loopback."""

from __future__ import annotations

import asyncio
import contextlib
import glob
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lanemq.testing import broker_command

ROOT = Path(__file__).parents[3]
PROGRAMS = Path(__file__).parent / "programs"
# The soak adds the cases that repeat another with other settings.
IS_SOAK = bool(os.environ.get("SOAK"))


def until(condition: Callable[[], object], describe: Callable[[], object] = lambda: ""):
    started_at = time.monotonic()
    while not (found := condition()):
        waited = time.monotonic() - started_at
        assert waited < 60, f"timed out\n{describe()}"
        # Most conditions make requests, which would take the CPU from what they wait for.
        time.sleep(min(0.01 + waited / 10, 0.2))
    return found


def beside(workers, test):
    """Runs `test` in a thread while the workers run in this thread's event loop."""

    async def main(first, *rest):
        async with first:
            return await (main(*rest) if rest else asyncio.to_thread(test))

    return asyncio.run(main(*workers))


def free_port() -> int:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return listener.getsockname()[1]


@contextlib.contextmanager
def responding(status: int, body: object) -> Iterator[str]:
    """Yields the URL of a server that gives every request the same response."""

    class Handler(BaseHTTPRequestHandler):
        def respond(self) -> None:
            self.rfile.read(int(self.headers.get("content-length", 0)))
            self.send_response(status)
            self.send_header("content-type", "application/json")
            self.send_header("retry-after", "7")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        do_GET = do_POST = do_PUT = respond

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def is_running(pid: int) -> bool:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False


def cli(*arguments: object) -> str:
    return subprocess.check_output([*broker_command(), *map(str, arguments)], text=True).strip()


def correct_job(job_id: str, args: dict, work) -> str:
    """The ID of the new job, or else the refusal. `work` stands in for a worker, since the command waits for one."""
    command = [*broker_command(), "jobs", "retry", job_id, "--args", json.dumps(args), "--yes"]
    while True:
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            while process.poll() is None:
                work()
                time.sleep(0.1)
            output, error = process.communicate()
        if "no worker has started" not in error:
            return error if process.returncode else json.loads(output)["id"]


class Process:
    def __init__(self, command: list, env: dict[str, str] | None = None, **options) -> None:
        self._output = tempfile.NamedTemporaryFile("a", prefix="lanemq-test-")  # noqa: SIM115
        self._process = subprocess.Popen(
            list(map(str, command)), env=os.environ | (env or {}), stdout=self._output, stderr=self._output, **options
        )

    def output(self) -> str:
        return Path(self._output.name).read_text()

    def wait_for(self, pattern: str) -> re.Match:
        def search():
            has_ended = self.exit_code is not None
            found = re.search(pattern, self.output())
            assert found or not has_ended, self.output()
            return found

        return until(search, self.output)

    @property
    def exit_code(self) -> int | None:
        return self._process.poll()

    def signal(self, number: int) -> None:
        self._process.send_signal(number)

    def wait(self, timeout: float = 60) -> int:
        return self._process.wait(timeout)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def close(self) -> None:
        self.kill()
        self._output.close()


class Broker(Process):
    """Returns once it listens, because an app gives up after five seconds of refused connections."""

    def __init__(self, data: Path, *options: object, port: int = 0) -> None:
        defaults = ["--segment-bytes", "1MiB", "--disk-full-share", "1"]
        super().__init__([*broker_command(), "serve", "--data", data, "--port", port, *defaults, *options])
        self.data = data
        try:
            self.url = self.wait_for(r"listening on (\S+) ")[1]
        except BaseException:
            self.close()
            raise


class WorkerProgram(Process):
    """`worker.py`, `worker.mjs` or `tasks.mjs` of `programs`, which have the same tasks, and print events as JSON."""

    def __init__(
        self,
        language: str,
        *,
        concurrency: int = 4,
        grace: float = 25,
        env: dict[str, str] | None = None,
        programs: Path = PROGRAMS,
    ):
        if language == "python":
            command = [sys.executable, "-m", "lanemq", "worker", "worker:app", "--concurrency", concurrency]
            command += ["--grace", grace]
        elif language == "tasks":
            command = [*broker_command(), "worker", "tasks.mjs", "--concurrency", concurrency, "--grace", f"{grace}s"]
        else:
            command = ["node", "worker.mjs", concurrency, grace]
        super().__init__(command, env, cwd=programs)

    def events(self, kind: str) -> list[dict]:
        events = map(json.loads, re.findall(r'^(\{"event".*)\n', self.output(), re.MULTILINE))
        return [event for event in events if event["event"] == kind]

    def jobs(self, kind: str) -> list[int]:
        return [event["n"] for event in self.events(kind)]

    def wait_until(self, kind: str, n: int) -> None:
        until(lambda: n in self.jobs(kind), self.output)


@contextlib.contextmanager
def postgres() -> Iterator[str]:
    """Yields the URL of a database."""
    debian = ":".join(glob.glob("/usr/lib/postgresql/*/bin"))
    program = shutil.which("postgres", path=f"{os.environ['PATH']}:{debian}")
    assert program, "PostgreSQL is not on the PATH"
    programs = Path(program).resolve().parent
    # The server refuses to run as root.
    account = {"user": 65534, "group": 65534} if os.getuid() == 0 else {}
    with tempfile.TemporaryDirectory(prefix="lanemq-postgres-") as directory:
        if account:
            shutil.chown(directory, **account)
        initdb = [
            programs / "initdb",
            "-D",
            "data",
            "-U",
            "app",
            "-A",
            "trust",
            "-E",
            "UTF8",
            "--locale",
            "C",
            "--no-sync",
        ]
        subprocess.run(initdb, cwd=directory, check=True, capture_output=True, **account)
        port = free_port()
        command = [programs / "postgres", "-D", "data", "-p", port, "-h", "127.0.0.1", "-k", directory, "-F"]
        with contextlib.closing(Process(command, cwd=directory, **account)) as server:
            try:
                server.wait_for("ready to accept connections")
                yield f"postgresql://app@127.0.0.1:{port}/postgres"
            finally:
                server.signal(signal.SIGQUIT)
                server.wait()
