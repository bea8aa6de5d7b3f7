"""The public names and the job format of the SDK. Run it with a release's SDK on PYTHONPATH:

python releases.py names                                 # what test_releases.py compares
LANEMQ_URL=... python releases.py jobs > RELEASE.jobs    # needs an empty broker
python releases.py tasks RELEASE                         # writes RELEASE-tasks.tar.xz
"""

import contextlib
import dis
import importlib
import inspect
import json
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

from servers import PROGRAMS, ROOT, Process, until

from lanemq import App, Client

FIXTURES = ROOT / "tests/releases"
# The latest last.
RELEASES = ["cc8aaaff", "82522daf", "1781b5f4", "9517bc47", "113214ea"]
LATEST = RELEASES[-1]
_PUBLIC = re.compile(r"[^_].*|__(init|call|a?enter|a?exit|a?iter|a?next)__")


def _parameters(name: str, function: object) -> Iterator[str]:
    for index, each in enumerate(inspect.signature(function).parameters.values()):
        if each.name in ("self", "cls") or each.name.startswith("_"):
            continue
        if each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD):
            yield f"positional {name} {index} {each.name}"
        if each.kind in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY):
            yield f"keyword {name} {each.name}"
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            yield f"variadic {name} {each.kind.name}"
        if each.default is not each.empty:
            yield f"optional {name} {each.name}"


def _members(name: str, kind: type) -> Iterator[str]:
    """Leaves out what a class inherits from other packages, which varies with their versions."""
    for base in kind.__mro__:
        if not base.__module__.startswith("lanemq"):
            continue
        constructor = vars(base).get("__init__")
        steps = dis.get_instructions(constructor) if inspect.isfunction(constructor) else ()
        assigned = [step.argval for step in steps if step.opname == "STORE_ATTR"]
        for member in filter(_PUBLIC.fullmatch, [*vars(base), *inspect.get_annotations(base), *assigned]):
            yield f"export {name}.{member}"
            if inspect.isfunction(value := getattr(kind, member, None)):
                yield from _parameters(f"{name}.{member}", value)


def public_names() -> list[str]:
    help_text = subprocess.check_output([sys.executable, "-m", "lanemq", "worker", "--help"], text=True)
    lines = {f"flag worker {flag}" for flag in re.findall(r"--[\w-]+", help_text)}
    for module_name in ["lanemq", "lanemq.testing", "lanemq.django"]:
        module = importlib.import_module(module_name)
        for export in module.__all__:
            name, value = f"{module_name}.{export}", getattr(module, export)
            lines.add(f"export {name}")
            if inspect.isclass(value):
                lines.update(_members(name, value))
            elif inspect.isfunction(value):
                lines.update(_parameters(name, value))
    return sorted(lines)


def run_frozen_jobs(*job_ids: str) -> list:
    return json.loads(subprocess.check_output([sys.executable, PROGRAMS / "frozen_jobs.py", *job_ids], timeout=120))


def stored_messages(client: Client) -> list[dict]:
    """As items of a push, in the order in which frozen_jobs.py enqueues them."""
    queues = ["frozen", "default"]
    listed = [row for queue in queues for row in client.request("GET", f"/api/v1/messages?queue={queue}")["messages"]]
    items = []
    for row in sorted(listed, key=lambda row: row["createdAt"]):
        place = {"queue": row["queue"], "partition": row["partition"]}
        [record] = client.request("POST", "/api/v1/fetch", {"entries": [place]})["entries"][0]["records"]
        items.append(place | {name: record[name] for name in ("transactionId", "payload", "headers") if name in record})
    return items


def built(release: str) -> Path:
    script = "import('./dist/tests/support/release-build.js').then((m) => m.buildRelease(process.argv[1]))"
    return Path(
        subprocess.check_output(["node", "-e", f"{script}.then(console.log)", release], cwd=ROOT, text=True).strip()
    )


@contextlib.contextmanager
def broker_at(time: str, root: Path, data: Path, day: int = 1) -> Iterator[str]:
    """Yields the URL of a broker whose clock starts at a time of the fixtures' day, just after a boot."""
    clock = data.with_name("clock.cjs")
    clock.write_text(
        f"const {{ now }} = Date, shift = Date.parse('2026-06-{day:02}T{time}Z') - now();"
        "Date.now = () => now() + shift; require('os').uptime = process.uptime;"
        # With the ID of the boot that wrote the data, a slow start would look like a clock that was set ahead.
        "const fs = require('fs'), read = fs.readFileSync;"
        "fs.readFileSync = (path, how) => (/boot_id$/.test(path) ? String(process.pid) : read(path, how));"
    )
    command = ["node", "--require", clock, root / "packages/broker/bin/lanemq.js", "serve", "--data", data]
    with contextlib.closing(
        Process([*command, "--port", 0, "--segment-bytes", "1MiB", "--disk-full-share", 1])
    ) as broker:
        yield broker.wait_for(r"listening on (\S+) ")[1]


@contextlib.contextmanager
def frozen_workers(root: Path, url: str, label: str) -> Iterator[None]:
    """Runs the frozen tasks of every release in both languages, with the SDKs of a built checkout."""
    env = {"LANEMQ_URL": url, "PYTHONPATH": str(root / "packages/python/src"), "LABEL": label}
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        Path(folder, "node_modules").mkdir()
        Path(folder, "node_modules/lanemq").symlink_to(root / "packages/broker")
        for program in PROGRAMS.glob("frozen*"):
            shutil.copy(program, folder)
        for command in (
            [sys.executable, "-m", "lanemq", "worker", "frozen_logs:app"],
            ["node", root / "packages/broker/bin/lanemq.js", "worker", "frozen-logs.mjs"],
        ):
            worker = stack.enter_context(contextlib.closing(Process(command, env, cwd=folder)))
            stack.callback(lambda worker=worker: print(worker.output()))
        yield


def start_jobs(app: App, language: str, task: str, last_to_wait: str) -> dict[str, str]:
    """Runs a task that enqueues jobs, and returns their IDs once none runs. One reaches its review in a later run."""

    @app.queue(language).declare(name=task)
    def start() -> dict[str, str]: ...

    ids = start.enqueue().result(60)
    for ref in map(app.job, ids.values()):
        until(lambda ref=ref: ref.status().phase in ("waiting", "retrying", "delayed"), ref.status)
    until(lambda: "review" in json.dumps(app.job(ids[last_to_wait]).status().waits_for))
    return ids


def write_tasks(root: Path, folder: Path) -> None:
    """Leaves `data`, with ended and suspended jobs of both languages, and JSON files with their IDs."""
    with broker_at("12:00", root, folder / "data") as url, frozen_workers(root, url, "first"):
        app, jobs = App(url), {}
        for language in ("python", "typescript"):

            @app.queue(language).declare
            def start() -> dict[str, str]: ...

            jobs[language] = start.enqueue().result(60)
            for ref in map(app.job, jobs[language].values()):
                until(lambda ref=ref: ref.status().state in ("delayed", "completed", "dead"), ref.status)
            assert app.job(jobs[language]["cancelled"]).cancel()
        for language in jobs:
            log = f"/api/v1/resources/queues/{language}/partitions/acme:gather/messages/flow:gather/log"
            until(lambda log=log: (page := Client(url).request("GET", log))["events"] and page["state"] == "delayed")
            checkpoints = {each["name"]: each["value"] for each in Client(url).request("GET", log)["entries"]}
            for child in checkpoints["enqueued:all"]["children"]:
                until(lambda child=child: Client(url).status(*child).state in ("delayed", "completed"))
        for kind, last_to_wait in (("options", "race"), ("logs", "looped")):
            ids = {language: start_jobs(app, language, f"start_{kind}", last_to_wait) for language in jobs}
            (folder / f"{kind}.json").write_text(json.dumps(ids))
    (folder / "jobs.json").write_text(json.dumps(jobs))


if __name__ == "__main__":
    if sys.argv[1] == "names":
        print("\n".join(public_names()))
    elif sys.argv[1] == "tasks":
        with tempfile.TemporaryDirectory() as scratch:
            write_tasks(built(sys.argv[2]), Path(scratch))
            with tarfile.open(FIXTURES / f"{sys.argv[2]}-tasks.tar.xz", "x:xz") as archive:
                for name in ("data", "jobs.json", "options.json", "logs.json"):
                    archive.add(
                        Path(scratch, name), name, filter=lambda each: None if each.name == "data/lock" else each
                    )
    else:
        ids = run_frozen_jobs()
        for job_id, message, result in zip(ids, stored_messages(Client()), run_frozen_jobs(*ids), strict=True):
            print(json.dumps({"id": job_id, "message": message, "result": result}))
