"""The public names and the job format of the SDK. With a release's SDK on PYTHONPATH, this prints its fixtures:

python releases.py surface > RELEASE-python.surface
LANEMQ_URL=... python releases.py jobs > RELEASE.jobs    # needs an empty broker
"""

import dis
import importlib
import inspect
import json
import re
import subprocess
import sys
from collections.abc import Iterator

import django
from servers import PROGRAMS, ROOT

from lanemq import Client

FIXTURES = ROOT / "tests/releases"
# The latest last.
RELEASES = ["cc8aaaff"]
HAS_DJANGO_TASKS = django.VERSION >= (6, 1)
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


def surface() -> list[str]:
    help_text = subprocess.check_output([sys.executable, "-m", "lanemq", "worker", "--help"], text=True)
    lines = {f"flag worker {flag}" for flag in re.findall(r"--[\w-]+", help_text)}
    for module_name in ["lanemq", "lanemq.testing", *["lanemq.django"] * HAS_DJANGO_TASKS]:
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
    queues = ["frozen", *["default"] * HAS_DJANGO_TASKS]
    listed = [row for queue in queues for row in client.request("GET", f"/api/v1/messages?queue={queue}")["messages"]]
    items = []
    for row in sorted(listed, key=lambda row: row["createdAt"]):
        place = {"queue": row["queue"], "partition": row["partition"]}
        [record] = client.request("POST", "/api/v1/fetch", {"entries": [place]})["entries"][0]["records"]
        items.append(place | {name: record[name] for name in ("transactionId", "payload", "headers") if name in record})
    return items


if __name__ == "__main__":
    if sys.argv[1] == "surface":
        print("\n".join(surface()))
    else:
        ids = run_frozen_jobs()
        for job_id, message, result in zip(ids, stored_messages(Client()), run_frozen_jobs(*ids), strict=True):
            print(json.dumps({"id": job_id, "message": message, "result": result}))
