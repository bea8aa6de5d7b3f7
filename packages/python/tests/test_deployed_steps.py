"""Jobs with steps on brokers as companies run them: with grants, tenants, shards, encryption and body limits."""

import base64
import contextlib
import functools
import hmac
import json
import secrets
import sys
import time
from typing import Any

import pytest
from servers import IS_SOAK, PROGRAMS, Broker, Process, until

from lanemq import App, Client, JobFailed, LaneError
from lanemq.testing import broker_command

SECRET = "0123456789abcdef" * 4
PARENT_GRANTS = ["consume:parents", "push:children", "read:children"]
CHILD_GRANTS = ["consume:children", "push:parents", "read:parents"]
both = pytest.mark.parametrize("language", ["python", "typescript"])
OTHER = {"python": "typescript", "typescript": "python"}


def token(grants=None, tenant="acme"):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    claims = {"sub": "test", "tenant": tenant, "exp": int(time.time() + 600)}
    claims |= {"role": "admin"} if grants is None else {"grants": grants}
    text = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT"}, claims))
    return (text + b"." + encode(hmac.digest(SECRET.encode(), text, "sha256"))).decode()


def worker_command(language):
    if language == "typescript":
        return [*broker_command(), "worker", "deployed.mjs"]
    return [sys.executable, "-m", "lanemq", "worker", "deployed:app"]


def secured_broker(folder, *flags):
    (folder / "secret").write_text(SECRET)
    access = ["--auth", "tokens", "--jwt-secret-file", folder / "secret", "--jwt-grants-claim", "grants"]
    return Broker(folder / "data", *access, "--encryption-key-file", folder / "secret", *flags)


class Site:
    def __init__(self, own, broker, tenant="acme"):
        self.own, self.data, self.url, self.workers = own, broker.data, broker.url, []
        self.token = functools.partial(token, tenant=tenant)
        self.admin = Client(self.url, token=self.token())

    def work(self, language, queue, grants):
        command = worker_command(language)
        # Without the manage grant, the worker cannot apply its defaults.
        is_spread = self.admin.configure(queue, forgetAfterSeconds=3600)["options"].get("spread")
        self.admin.configure(queue, **{} if is_spread else {"accountSeparator": ":"})
        env = {"LANEMQ_URL": self.url, "LANEMQ_TOKEN": self.token(grants)}
        self.workers.append(self.own(Process([*command, "--queues", queue, "--concurrency", 50], env, cwd=PROGRAMS)))
        return self.workers[-1]

    def task(self, bearer=None):
        @App(self.url, token=bearer or self.token()).queue("parents").declare
        def parent(count: int, pad: int = 0, waits: bool = False, outcomes: bool = False, args: Any = None) -> Any: ...

        return parent

    def result(self, ref, seconds=150):
        try:
            return ref.result(seconds)
        except Exception:
            print(*(worker.output()[:1500] for worker in self.workers), sep="\n---\n")
            raise


@pytest.fixture(scope="module")
def shared_broker(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield functools.cache(
            lambda *flags: stack.enter_context(
                contextlib.closing(secured_broker(tmp_path_factory.mktemp("site"), *flags))
            )
        )


@pytest.fixture
def site(own, shared_broker):
    """A new tenant. Tests that give the same flags share a broker."""
    return lambda *flags: Site(own, shared_broker(*flags), f"test-{secrets.token_hex(8)}")


@both
def test_minimal_grants_on_encrypted_spread_queues(site, language):
    at = site("--shards", 3)
    for queue in ("parents", "children"):
        at.admin.configure(queue, spread=3, encryptionEnabled=True)
    at.work(language, "parents", PARENT_GRANTS)
    at.work(OTHER[language], "children", CHILD_GRANTS)
    producer, admin = at.task(at.token(["push:parents"])), at.task()
    refs = [producer.enqueue(20, waits=True, args={"size": 3}) for _ in range(9 if IS_SOAK else 3)]
    failing = producer.enqueue(20, outcomes=True, args={"fails": True})
    for ref in refs:
        assert ref.send("review", "yes")
    for ref in refs:
        assert at.result(admin.job(ref.id)) == [10] * 20 + ["yes"]
        body = {"grants": ["read:parents"], "partition": ref._address.partition}
        browser = at.task(at.admin.request("POST", "/api/v1/tokens", body)["token"]).job(ref.id)
        assert [chunk for update in browser.output() for chunk in update.chunks] == ["draft", "gathered"]
    assert at.result(admin.job(failing.id)) == ["failed"] * 20
    assert not any(b"secret-x" in path.read_bytes() for path in at.data.rglob("*") if path.is_file())


@pytest.mark.parametrize(
    ("language", "grant"), [("python", "manage"), ("typescript", "manage"), ("typescript", "read")]
)
def test_running_and_queued_children_stop_with_the_grants_of_their_own_worker(site, language, grant):
    at = site("--shards", 3)
    for queue in ("parents", "children"):
        at.admin.configure(queue, spread=3, encryptionEnabled=True)
    at.work(language, "parents", PARENT_GRANTS)
    at.work(OTHER[language], "children", [*CHILD_GRANTS, f"{grant}:children"])
    ref = at.task().enqueue(60, args={"hangs": True})
    until(lambda: ref.status().state == "delayed")
    until(lambda: at.admin.request("GET", "/api/v1/messages?queue=children&status=processing")["messages"])
    at.admin.request("DELETE", f"/api/v1/resources/queues/parents/partitions/{ref._address.partition}")
    route, phase = "/api/v1/resources/queues/children/jobs/counts", "cancelled" if grant == "manage" else "failed"
    until(lambda: at.admin.request("GET", route)["counts"][phase] == 60, lambda: at.admin.request("GET", route))


@both
def test_a_cancelled_parent_without_manage(site, language):
    at = site("--shards", 3)
    for queue in ("parents", "children"):
        at.admin.configure(queue, spread=3)
    at.work(language, "parents", PARENT_GRANTS)
    ref = at.task().enqueue(5)
    until(lambda: ref.status().state == "delayed")
    ref.cancel()
    at.work(language, "children", CHILD_GRANTS)
    until(lambda: at.admin.request("GET", "/api/v1/dlq?queue=children")["total"] == 5)


def test_children_are_pushed_under_the_default_body_limit_of_nginx(site):
    at = site("--max-body-bytes", "1MiB")
    at.work("python", "parents", PARENT_GRANTS)
    at.work("typescript", "children", CHILD_GRANTS)
    assert at.result(at.task().enqueue(300, pad=4000)) == list(range(300))


def test_statuses_are_read_under_a_small_body_limit(site):
    at = site("--max-body-bytes", "64KiB")
    at.work("python", "parents", PARENT_GRANTS)
    at.work("typescript", "children", ["consume:children"])
    assert at.result(at.task().enqueue(1000)) == list(range(1000))


@both
def test_outcomes_are_stored_under_a_small_body_limit(site, language):
    at = site("--max-body-bytes", "100KiB")
    at.work(language, "parents", PARENT_GRANTS)
    at.work(language, "children", ["consume:children"])
    assert at.result(at.task().enqueue(20, args={"size": 10_000})) == [10_007] * 20


def test_events_of_children_are_sent_under_a_small_body_limit(site):
    at = site("--max-body-bytes", "100KiB")
    at.work("typescript", "parents", PARENT_GRANTS)
    at.work("python", "children", CHILD_GRANTS)
    assert at.result(at.task().enqueue(40, args={"size": 10_000, "ms": 50})) == [10_007] * 40


@pytest.mark.parametrize("grants", [CHILD_GRANTS, ["consume:children"]])
def test_a_typescript_child_that_cuts_an_emoji_in_half(site, grants):
    at = site()
    at.work("python", "parents", PARENT_GRANTS)
    at.work("typescript", "children", grants)
    refs = [at.task().enqueue(1, outcomes=True, args={"cut": True, "fails": fails}) for fails in (False, True)]
    assert [at.result(ref) for ref in refs] == [[{"preview": "preview \ufffd"}], ["failed"]]


@both
def test_a_step_does_not_run_again_while_its_tenant_is_full(site, language):
    at = site("--tenant-bytes", "64KiB")
    worker = at.work(language, "parents", PARENT_GRANTS)
    ref = at.task().enqueue(0, args={"ms": 1000})
    worker.wait_for("drafting")
    with pytest.raises(LaneError, match="quota"):
        for size in (10_000, 1):
            with contextlib.suppress(LaneError) if size > 1 else contextlib.nullcontext():
                for _ in range(2000):
                    at.admin.push("other", "x" * size)
    with contextlib.suppress(TimeoutError, JobFailed):
        ref.result(2)
    assert worker.output().count("drafting\n") == 1, ref.status().error


@both
def test_at_the_key_quota_children_run_and_watches_are_deleted(site, language):
    def keys(op, **fields):
        namespace = {"name": "lanemq-children", "queue": "parents", "partition": "lanemq:children"}
        return at.admin.request("POST", "/api/v1/kv", {"operations": [{"op": op, "ns": namespace, **fields}]})

    at = site("--tenant-key-bytes", "4KiB")
    ref = at.task().enqueue(1, args={"size": 3})
    parent = {"queue": "parents", "partition": "gone", "id": "gone"}
    keys("put", key="parent:gone:", value={"parent": parent, "queue": "children", "children": []}, forever=True)
    with pytest.raises(LaneError, match=r"quota|limit"):
        for index in range(4096):
            keys("put", key=str(index), value=0, forever=True)
    at.work(language, "parents,children", None)
    assert at.result(ref) == [10]
    until(lambda: not keys("getPrefix", prefix="parent:")["results"][0]["rows"])


@both
def test_a_gather_while_the_key_value_store_is_off(own, tmp_path, language):
    url = own(Broker(tmp_path / "data")).url
    Client(url).request("POST", "/api/v1/system/kv-timers", {"kv": False})
    own(Process(worker_command(language), {"LANEMQ_URL": url}, cwd=PROGRAMS))

    @App(url).queue("parents").declare
    def parent(count: int) -> Any: ...

    assert parent.enqueue(2).result(60) == [0, 1]


@both
def test_a_grandchild_stops_although_its_worker_may_not_read_the_root(site, language):
    at = site()

    def push(queue, payload, **more):
        item = {"queue": queue, "partition": "a", "transactionId": "a", "payload": payload, **more}
        at.admin.request("POST", "/api/v1/push", {"items": [item]})

    push("roots", {})
    link = {"lanemq-parent": '["roots","a","a"]', "lanemq-ancestors": "0123456789ab"}
    push("parents", {"task": "parent", "args": {"count": 1}}, headers=link)
    at.work(OTHER[language], "parents", [*PARENT_GRANTS, "read:roots"])
    until(lambda: at.admin.status("parents", "a", "a").state == "delayed")
    at.admin.cancel("roots", "a", "a")
    until(lambda: at.admin.status("parents", "a", "a").state == "dead")
    at.work(language, "children", CHILD_GRANTS)
    until(lambda: at.admin.request("GET", "/api/v1/dlq?queue=children")["total"] == 1)
