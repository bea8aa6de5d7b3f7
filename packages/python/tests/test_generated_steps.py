"""Generated programs with steps, in both SDKs, through retries, crashes, cancellations, redrives and passing days.

`STEP_SEEDS=0:20` runs those seeds. A seed fixes the programs and the faults, but not the timing.
"""

import contextlib
import itertools
import json
import os
import random
import sys
import time
from typing import Any

import pytest
from releases import broker_at
from servers import IS_SOAK, PROGRAMS, ROOT, Process, until

from lanemq import App, LaneError
from lanemq.testing import broker_command

SEEDS = range(*map(int, os.environ.get("STEP_SEEDS", "0:1").split(":")))
JOBS = 30 if IS_SOAK else 10
DAYS = 4


def generate(rng, job):
    """Returns a program, and the names of its events. Each name starts with the job's number."""
    numbers, events = itertools.count(), []

    def node(kind, **fields):
        return {"kind": kind, "name": f"{job}.{next(numbers)}", "variant": rng.random() < 0.5, **fields}

    def part(depth, level):
        leaves = ["step"] * 4 + ["write", "sleep", "until"] + ["event"] * 2 * (level == 0) + ["gather"] * (level < 2)
        branches = ["race", "race", "all", "try", "try", "sequence"]
        match kind := rng.choice(branches if rng.random() < depth / 3 else leaves):
            case "step" | "write" | "sleep":
                return node(kind, ms=rng.choice([0, 0, 5, 30, 100]), fails=rng.random() < 0.25)
            case "until":
                return node(kind, date=f"2026-06-{rng.randint(2, DAYS):02}T0{rng.randrange(10)}:00:00Z")
            case "event":
                event = node(kind, ms=rng.choice([50, 20 * 3_600_000, 200 * 3_600_000]))
                events.append(event["name"])
                return event
            case "gather":
                return node(kind, parts=[program(1, level + 1) for _ in range(rng.randint(1, 2))])
        return node(kind, parts=[part(depth - 1, level) for _ in range(1 if kind == "try" else rng.randint(2, 3))])

    def program(depth, level):
        parts = [part(depth, level), node("throw") if rng.random() < 0.4 else part(0, level)]
        if level == 0:
            parts += [part(depth - 1, level), node("until", date=f"2026-06-{rng.randint(2, DAYS):02}T11:00:00Z")]
        return node("sequence", parts=[*parts, node("step", ms=0, fails=False)])

    return program(3, 0), events


class World:
    def __init__(self, seed, folder):
        self.rng, self.trace = random.Random(seed), folder / "trace"
        self.programs, self.events = zip(*(generate(self.rng, job) for job in range(JOBS)), strict=True)
        self.unfinished, self.cancelled = {}, set()
        self.acted, self.stored, self.replays = {}, set(), 0

    def connect(self, url):
        self.app = App(url)
        self.trace.write_text("")

        @self.app.queue("programs").declare
        def run(program: dict[str, Any]) -> list[str]: ...

        return run

    def send(self, job, name, value):
        if job in self.unfinished:
            self.app.job(self.unfinished[job]).send(name, value)

    def redrive(self):
        client = self.app.client
        for letter in client.request("GET", "/api/v1/dlq?queue=programs")["messages"]:
            assert "A redrive accepts" not in str(letter), "a run on the same branch has been taken for a departure"
            route = f"/api/v1/messages/{letter['partitionId']}/{letter['transactionId']}/retry"
            client.request("POST", route, {"toAllGroups": False})

    def disturb(self):
        for _ in range(self.rng.randint(JOBS * 2 // 3, JOBS * 2)):
            job, fault = self.rng.randrange(JOBS), self.rng.random()
            if fault < 0.05:
                if job in self.unfinished and self.app.job(self.unfinished[job]).cancel():
                    self.cancelled.add(job)
                    del self.unfinished[job]
            elif fault < 0.15:
                self.redrive()
            elif self.events[job]:
                self.send(job, self.rng.choice(self.events[job]), self.rng.choice([1, 2, "malformed"]))
            time.sleep(0.02)

    def repair(self):
        """True if another job has succeeded."""
        count = len(self.unfinished)
        for job in self.unfinished:
            for name in self.events[job]:
                self.send(job, name, 3)
        self.redrive()
        time.sleep(0.2)
        self.check_output()
        return len(self.unfinished) < count

    def check_output(self):
        for job, job_id in list(self.unfinished.items()):
            ref, chunks = self.app.job(job_id), []
            if ref.status().state == "completed":
                for update in ref.output():
                    chunks = ([] if update.reset else chunks) + update.chunks
                assert len(chunks) == len(set(chunks)) and set(ref.result(0)) <= set(chunks), self.describe(job)
                del self.unfinished[job]

    def check_trace(self, cancelled_before):
        for kind, name, decision in map(json.loads, self.trace.read_text().splitlines()):
            job = int(name.partition(".")[0])
            if kind == "stored":
                self.stored.add(name)
                continue
            assert self.acted.get(name, decision) == decision, f"{name} has changed: {self.describe(job)}"
            self.replays += kind == "decided" and name in self.acted
            if kind == "step":
                assert name not in self.stored, f"{name} has run again: {self.describe(job)}"
                is_forbidden = job in cancelled_before and name.removesuffix(".act") in self.held(self.programs[job])
                assert not is_forbidden, f"{name} has run a day after its job was cancelled"
                self.acted[name] = decision

    def held(self, node):
        """The names under a node. A child that has succeeded has let its own children go."""
        yield node["name"]
        for part in node.get("parts", ()):
            if node["kind"] != "gather" or part["parts"][-1]["name"] not in self.stored:
                yield from self.held(part)

    def describe(self, job):
        lines = [json.dumps(self.programs[job])]
        with contextlib.suppress(KeyError, LaneError):
            ref = self.app.job(self.unfinished[job])
            route = "/api/v1/resources/queues/{}/partitions/{}/messages/{}/log?kind=checkpoint,event,failure"
            entries = self.app.client.request("GET", route.format(*ref._address[:3]))["entries"]
            lines += [str(ref.status()), *(f"{each['name']} {each['value']!s:.120}" for each in entries[:100])]
        return "\n".join(lines)


def worker_command(language):
    if language == "typescript":
        return [*broker_command(), "worker", "generated.mjs", "--concurrency", 100]
    return [sys.executable, "-m", "lanemq", "worker", "generated:app", "--concurrency", 100]


@pytest.mark.parametrize("language", ["python", "typescript"])
def test_after_two_crashes_a_parent_with_a_hidden_wait_makes_room_for_its_children(language, tmp_path):
    def node(kind, *parts):
        return {"kind": kind, "name": f"0.{kind}", "parts": [*parts], "variant": False, "date": "2026-06-09T00:00:00Z"}

    world = World(0, tmp_path)
    for day in (1, 3):
        with broker_at("12:00", ROOT, tmp_path / "data", day) as url:
            task = world.connect(url)
            if day == 1:
                job_id = task.enqueue(node("hidden", node("gather", node("until")))).id
            pop = "/api/v1/pop/queue/programs?retryPolicy=backoff&leaseSeconds=1&wait=true&timeout=20000"
            for _ in range(day - 1):
                assert world.app.client.request("GET", pop)["messages"]
            env = {"LANEMQ_URL": url, "FOLDER": str(tmp_path), "AGENT": "none"}
            with contextlib.closing(Process(worker_command(language), env, cwd=PROGRAMS)):
                until(lambda: world.app.queue("programs").counts()["waiting"] == 2, world.app.job(job_id).status)


@pytest.mark.parametrize("agent", ["none", "tracer"] if IS_SOAK else ["tracer"])
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("language", ["python", "typescript"])
def test_no_run_contradicts_an_earlier_one(language, seed, agent, tmp_path):
    world = World(seed, tmp_path)
    for day in range(1, DAYS + 1):
        with broker_at("12:00", ROOT, tmp_path / "data", day) as url:
            task, cancelled_before = world.connect(url), set(world.cancelled)
            if day == 1:
                world.unfinished = {job: task.enqueue(program).id for job, program in enumerate(world.programs)}
            env = {"LANEMQ_URL": url, "FOLDER": str(tmp_path), "AGENT": agent}
            # Each day ends with a crash of the worker.
            with contextlib.closing(Process(worker_command(language), env, cwd=PROGRAMS)) as worker:
                until(world.trace.read_text, worker.output)
                if day < DAYS:
                    world.disturb()
                while day == DAYS and world.unfinished:
                    until(world.repair, lambda: world.describe(min(world.unfinished)))
                assert worker.exit_code is None, worker.output()
            world.check_trace(cancelled_before)
            world.check_output()
    assert world.replays > JOBS
