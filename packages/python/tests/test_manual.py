"""The programs of the guides, and the example. Those of the latest release run on this build too."""

import gzip
import http.server
import json
import re
import runpy
import sys
import threading
import urllib.request

import psycopg
import pytest
from releases import LATEST, built
from servers import ROOT, Process, until


def blocks(page, language="python", root=ROOT):
    return re.findall(rf"```{language}\n(.*?)```", (root / f"docs/{page}.md").read_text(), re.DOTALL)


TESTED_SEPARATELY = ["guides/manage-jobs", "guides/testing-your-application"]


def guide_programs():
    """Each program with its output. One that the latest release shows unchanged runs once."""
    found = {}
    for label, root in (("", ROOT), (f" of {LATEST}", built(LATEST))):
        for path in sorted((root / "docs/guides").glob("*.md")):
            page = f"guides/{path.stem}"
            programs, outputs = blocks(page, root=root), blocks(page, "text", root)
            if programs and outputs and page not in TESTED_SEPARATELY:
                found.setdefault((*programs, *outputs), page + label)
    return [pytest.param(*blocks_of_page, id=name) for blocks_of_page, name in found.items()]


def variants(path):
    """The roots in which a file differs: this checkout, and perhaps the latest release."""
    release = built(LATEST)
    is_same = (release / path).read_bytes() == (ROOT / path).read_bytes()
    return pytest.mark.parametrize("root", [ROOT] if is_same else [ROOT, release], ids=lambda root: root.name)


@pytest.mark.parametrize(("program", "output"), guide_programs())
def test_a_guide_prints_the_same_as_in_typescript(lanemq, own, tmp_path, capsys, program, output):
    (tmp_path / "tasks.py").write_text(program)
    if "__main__" in program:
        own(Process([sys.executable, "-m", "lanemq", "worker", "tasks:app"], cwd=tmp_path)).wait_for("ready")
    runpy.run_path(str(tmp_path / "tasks.py"), run_name="__main__")
    assert capsys.readouterr().out == output


@pytest.mark.parametrize("page", ["guides/testing-your-application", "../packages/python/README"])
def test_the_test_of_a_page(own, tmp_path, page):
    (tmp_path / "test_tasks.py").write_text(blocks(page)[-1])
    program = own(Process([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path))
    assert program.wait(300) == 0, program.output()
    assert "1 passed" in program.output()


@variants("docs/guides/manage-jobs.md")
def test_the_guide_on_managing_jobs(lanemq, root):
    exec(*blocks("guides/manage-jobs", root=root), names := {})
    assert len(list(names["imports"].jobs(phase="cancelled"))) == 3


@variants("docs/guides/outbox.md")
def test_the_guide_on_the_outbox(lanemq, app, database, root):
    indexed = []
    index = app.queue("docs").task(name="index")(lambda doc: indexed.append(doc))
    with psycopg.connect(database, autocommit=True) as db:
        db.execute("create temporary table documents (id int, title text)")
        exec(*blocks("guides/outbox", root=root), {"db": db, "index": index, "id": 7, "title": "new"})
    lanemq.relay(database)
    lanemq.drain(app)
    assert indexed == [7]


@variants("docs/guides/django.md")
def test_the_guide_on_django(own, tmp_path, root):
    settings, tasks, test = blocks("guides/django", root=root)
    settings += """
SECRET_KEY = "test"
ROOT_URLCONF = "mysite.tasks"
INSTALLED_APPS = ["mysite"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
"""
    tasks += """
from django.http import HttpResponse
from django.urls import path
urlpatterns = [path("<customer>/docs", lambda _, customer: HttpResponse(ocr.enqueue(customer, 7).id))]
"""
    (tmp_path / "mysite").mkdir()
    files = {"__init__": "", "settings": settings, "tasks": tasks, "test_site": f"import pytest\n{test}"}
    for name, text in files.items():
        (tmp_path / f"mysite/{name}.py").write_text(text)
    program = own(Process([sys.executable, "-m", "pytest", "-q", "--ds", "mysite.settings"], cwd=tmp_path))
    assert program.wait(300) == 0, program.output()
    assert "1 passed" in program.output()


def test_the_sentry_recipe_reports_each_failure_once_with_its_own_user(lanemq, own, tmp_path):
    events, users = [], []

    class Sentry(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            text = gzip.decompress(body) if self.headers["Content-Encoding"] == "gzip" else body
            for event in map(json.loads, text.splitlines()):
                if "level" in event and (error := event["exception"]["values"][-1])["type"] == "PermissionError":
                    users.append((error["value"], event.get("user", {}).get("id", "")))
                elif "level" in event:
                    events.append((event["tags"]["task"], event["exception"]["values"][-1]["type"]))
            self.send_response(200)
            self.end_headers()

    [recipe] = (block for block in blocks("reference/python") if "sentry_sdk" in block)
    (tmp_path / "worker.py").write_text(recipe)
    # Sentry imports every library that it can instrument, and these take seconds in each process.
    for library in ("anthropic", "celery", "fastapi", "openai", "pydantic_ai", "sqlalchemy", "starlette"):
        (tmp_path / f"{library}.py").write_text("raise ImportError")
    (tmp_path / "tasks.py").write_text((ROOT / "packages/python/tests/programs/reported.py").read_text())
    for user in ("ann", "bob"):
        lanemq.client.push("docs", {"task": "overlap", "args": {"user": user}}, partition=f"_:{user}")
    for name in ("in_thread", "in_process"):
        for user in (name, ""):
            lanemq.client.push("docs", {"task": name, "args": {"user": user}}, partition="_:a")
    for name in ("defer", "hang", "raise_in_process", "crash"):
        lanemq.client.push("docs", {"task": name}, partition="_:a")
    with http.server.HTTPServer(("127.0.0.1", 0), Sentry) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        env = {"SENTRY_DSN": f"http://key@127.0.0.1:{server.server_port}/1", "no_proxy": "127.0.0.1"}
        command = [sys.executable, "-m", "lanemq", "worker", "worker:app", "--max-tasks-per-child", 3]
        worker = own(Process(command, env, cwd=tmp_path))
        try:
            until(lambda: len(events) >= 3 and len(users) >= 6, worker.output)
        finally:
            server.shutdown()
    assert sorted(users) == [(user, user) for user in ("", "", "ann", "bob", "in_process", "in_thread")]
    assert sorted(events) == [
        ("crash", "ChildProcessError"),
        ("hang", "TimeoutError"),
        ("raise_in_process", "KeyError"),
    ]


@variants("examples/python/app.py")
def test_the_fastapi_example(lanemq, database, own, root):
    options = {"env": {"DATABASE_URL": database}, "cwd": root / "examples/python"}
    own(Process([sys.executable, "-m", "lanemq", "worker", "app:tasks"], **options))
    web = own(Process([sys.executable, "-m", "uvicorn", "app:web", "--port", "0"], **options))
    url = web.wait_for(r"running on (\S+) ")[1]
    fetch = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
    with fetch(url) as page:
        assert b"<progress" in page.read()
    body = json.dumps({"text": "One. More.\nTwo. More."}).encode()
    with fetch(urllib.request.Request(f"{url}/acme/documents", body, {"Content-Type": "application/json"})) as response:
        doc = json.load(response)["id"]
    with fetch(f"{url}/acme/documents/{doc}/progress", timeout=60) as stream:
        events = (json.loads(line.removeprefix(b"data:")) for line in stream if line.strip())
        assert next(events)["state"] == "unknown"
        lanemq.relay(database)
        *_, last = events
    assert last == {"state": "completed", "final": True, "progress": {"percent": 100}, "summary": "One. Two."}


@variants("examples/python/steps.py")
def test_the_example_with_steps_repeats_no_finished_step(lanemq, own, root):
    def start(*arguments):
        return own(Process([sys.executable, "-m", *arguments], cwd=root / "examples/python"))

    def post(route, body):
        request = urllib.request.Request(url + route, json.dumps(body).encode(), {"Content-Type": "application/json"})
        with fetch(request) as response:
            return json.load(response)

    workers = [start("lanemq", "worker", "steps:tasks")]
    url = start("uvicorn", "steps:web", "--port", "0").wait_for(r"running on (\S+) ")[1]
    fetch = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
    with fetch(url) as page:
        assert b"EventSource" in page.read()
    job = post("/jobs", {"text": "One two three. More.\nFour five six. More."})
    with fetch(f"{url}/jobs/{job}/draft", timeout=60) as stream:
        events = (json.loads(line.removeprefix(b"data:")) for line in stream if line.strip())
        text = next(events)["text"]
        workers[0].kill()
        workers.append(start("lanemq", "worker", "steps:tasks"))
        assert post(f"/jobs/{job}/review", {"approved": True}) is True
        *updates, last = events
    for update in updates:
        text = ("" if update["reset"] else text) + update["text"]
    assert (text, last) == ("One two three. Four five six. ", {"outcome": "Published"})
    printed = "".join(worker.output() for worker in workers)
    assert [printed.count(line) for line in ("splitting", "reading a page", "publishing with")] == [1, 2, 1]
    # On a loaded machine, the draft may be stored before the kill.
    assert printed.count("drafting") == 1 + any(update["reset"] for update in updates)
