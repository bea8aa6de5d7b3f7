import contextlib
import gc
import os
import shlex

import pytest
from servers import ROOT, postgres

from lanemq import App, Worker

for name in [name for name in os.environ if name.startswith("LANEMQ_") and name != "LANEMQ_COMMAND"]:
    del os.environ[name]
os.environ.setdefault("LANEMQ_COMMAND", shlex.join(["node", str(ROOT / "bin/lanemq.js")]))


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """The imported libraries stay, and every full garbage collection would walk them again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture
def own():
    """Closes a process or server at the end of the test."""
    with contextlib.ExitStack() as stack:
        yield lambda thing: stack.enter_context(contextlib.closing(thing))


@pytest.fixture
def app(lanemq):
    return App()


@pytest.fixture
def real_children(monkeypatch):
    """`drain` uses child processes, as a worker does."""
    monkeypatch.setattr("lanemq.testing._DrainingWorker._create_executors", Worker._create_executors)


@pytest.fixture
def no_overdue_pops(monkeypatch):
    """For tests of the order of jobs. A worker gives the slot of a slow pop to the next job."""
    for bound in ("MIN", "MAX"):
        monkeypatch.setattr(f"lanemq._client.fetcher._RESERVATION_SECONDS_{bound}", 60)


@pytest.fixture(scope="session")
def _postgres():
    with postgres() as url:
        yield url


@pytest.fixture
def database(_postgres, lanemq):
    """The URL of a database with an empty outbox."""
    import psycopg

    with psycopg.connect(_postgres, autocommit=True) as connection:
        connection.execute("drop schema if exists lanemq cascade")
        connection.execute(lanemq.outbox_schema())
    return _postgres
