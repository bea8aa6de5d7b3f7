"""Retries, addresses and credentials, against real brokers and through a proxy that injects faults."""

import asyncio
import copy
import http.client
import json
import logging
import os
import pickle
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from servers import Broker, beside, cli, free_port, until

from lanemq import TLS, App, Client, Job, JobFailed, LaneError, Push, RetryLater, Worker


class Proxy(ThreadingHTTPServer):
    """Applies one of `faults` to each POST: `lose` its response, or respond with a status and code of its own."""

    def __init__(self, upstream: str, faults=(), drops_keys: bool = False) -> None:
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.upstream, self.faults, self.drops_keys = upstream.removeprefix("http://"), list(faults), drops_keys
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.keys: list[str] = []
        self.page: tuple[int, dict[str, str], bytes] | None = None
        self.page_path = "/"
        self.pages_sent = 0
        self.stripped: set[str] = set()
        self.blocks = lambda path, body: False
        self.thawed = threading.Event()
        self.thawed.set()
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def close(self) -> None:
        self.thawed.set()
        self.shutdown()
        self.server_close()

    def handle_error(self, *_) -> None:
        """A client that has left is no error."""


class Forwarder(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        proxy, fault = self.server, None
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "POST":
            proxy.keys.append(self.headers["Idempotency-Key"])
            fault = proxy.faults.pop(0) if proxy.faults else None
        proxy.thawed.wait()
        if (page := proxy.page) and self.path.startswith(proxy.page_path):
            status, headers, body = page
            proxy.pages_sent += 1
        elif proxy.blocks(self.path, body):
            status, headers, body = 403, {}, b"blocked"
        elif isinstance(fault, tuple):
            status, headers, body = fault[0], {"Retry-After": "0"}, json.dumps({"code": fault[1]}).encode()
        else:
            if proxy.drops_keys:
                del self.headers["Idempotency-Key"]
            upstream = http.client.HTTPConnection(proxy.upstream)
            upstream.request(self.command, self.path, body or None, dict(self.headers))
            response = upstream.getresponse()
            status, headers, body = response.status, response.headers, response.read()
            upstream.close()
        if fault != "lose":
            self.send_response_only(status)
            for name in {*headers} - {"Connection", "connection", *proxy.stripped}:
                self.send_header(name, headers[name])
            self.end_headers()
            self.wfile.write(body)

    do_POST = do_GET


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("broker"))
    yield broker
    broker.close()


def test_a_lost_response_applies_a_write_once(broker, own):
    proxy = own(Proxy(broker.url, ["lose", (503, "no_leader"), (429, "overloaded"), "lose"]))
    client = Client(proxy.url)
    assert [client.incr("lost", "n", ttl=None), client.incr("lost", "n", ttl=None)] == [1, 2]
    assert len(set(proxy.keys[:5])) == 1
    assert re.fullmatch(r"[\w-]{16};seq=2;at=\d+;strict", proxy.keys[5])


def test_a_push_whose_response_was_lost_is_no_duplicate(broker, own):
    client = Client(own(Proxy(broker.url, ["lose", None] * 3)).url)
    pushed = [client.push("retried", 1, key=key) for key in (None, "a", "a")]
    assert [(each.offset, each.is_duplicate) for each in pushed] == [(0, False), (1, False), (1, True)]


def test_a_generated_key_is_a_duplicate_only_if_the_application_repeats_it(broker, own):
    client = Client(own(Proxy(broker.url, ["lose", None] * 2, drops_keys=True)).url)
    generated, named, renamed = Push("generated", 1), Push("generated", 2, key="a"), Push("generated", 3)
    renamed.key = "a"
    client.push_many([named])
    pushed = client.push_many([generated, generated, named, renamed])
    assert [each.is_duplicate for each in pushed] == [False, True, True, True]
    assert client.push_many([generated])[0].is_duplicate


@pytest.mark.parametrize("clone", [copy.copy, copy.deepcopy, lambda push: pickle.loads(pickle.dumps(push))])
def test_a_push_and_its_copy_are_duplicates_of_each_other(broker, own, clone):
    client = Client(own(Proxy(broker.url, [None, "lose", None] * 2)).url)
    for order in (list, reversed):
        original = Push("copied", 1)
        pushed = [client.push_many([push])[0] for push in order([original, clone(original)])]
        assert [each.is_duplicate for each in pushed] == [False, True]


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_generated_key_that_the_other_side_of_a_fork_has_used_is_a_duplicate(broker, own):
    client = Client(own(Proxy(broker.url, [None, "lose", None, None, "lose"])).url)
    childs, parents = Push("forked", 1), Push("forked", 2)
    if (pid := os.fork()) == 0:
        try:
            client.push_many([childs])
            until(lambda: client.status("forked", "Default", parents.key).state != "unknown")
            os._exit(0 if client.push_many([parents])[0].is_duplicate else 1)
        finally:
            os._exit(2)
    until(lambda: client.status("forked", "Default", childs.key).state != "unknown")
    duplicates = [client.push_many([push])[0].is_duplicate for push in (childs, parents)]
    assert (duplicates, os.waitpid(pid, 0)[1]) == ([True, False], 0)


def test_a_generated_key_that_another_message_has_used_is_a_duplicate(broker):
    client, push = Client(broker.url), Push("shared-key", 1)
    client.push("shared-key", 2, key=push.key)
    assert client.push_many([push])[0].is_duplicate


def test_without_idempotency_keys_only_a_push_is_repeated(broker, own):
    proxy = own(Proxy(broker.url, ["lose", "lose"], drops_keys=True))
    client = Client(proxy.url)
    with pytest.raises(LaneError) as failure:
        client.incr("keyless", "n", ttl=None)
    assert (failure.value.code, failure.value.outcome_unknown) == ("network", True)
    assert client.push("keyless", 1).offset == 0
    assert client.get("keyless", "n").value == 1


def test_retries_end_with_an_error_that_says_whether_the_write_may_have_happened(broker, own):
    for faults, tries, is_unknown in [
        ([(400, "bad_request")], 1, False),
        ([(429, "queue_full")] * 20, 10, False),
        (["lose", (403, "forbidden")], 2, True),
    ]:
        proxy = own(Proxy(broker.url, faults))
        with pytest.raises(LaneError) as failure:
            Client(proxy.url).push("q", 1)
        assert (failure.value.code, len(proxy.keys), failure.value.outcome_unknown) == (
            faults[-1][1],
            tries,
            is_unknown,
        )
    proxy = Proxy(broker.url)
    proxy.close()
    with pytest.raises(LaneError, match=proxy.url) as failure:
        Client(proxy.url, retry_for=0.2).push("q", 1)
    assert (failure.value.code, failure.value.outcome_unknown) == ("network", False)


PAGES = [
    (404, {}, b"404 page not found\n"),
    (403, {}, b'{"error":"denied"}'),
    (200, {}, b"<html>maintenance</html>"),
    (200, {}, b"{}"),
    (302, {"Location": "/login"}, b""),
]


@pytest.mark.parametrize("page", PAGES, ids=str)
def test_a_worker_and_its_callers_outlast_a_proxy_without_a_route(broker, own, page):
    proxy, runs = own(Proxy(broker.url)), []
    app = App(proxy.url)

    @app.queue(f"routeless-{PAGES.index(page)}").task
    def lose_route(n: int) -> int:
        runs.append(n)
        proxy.page, sent = page, proxy.pages_sent
        threading.Thread(
            target=lambda: (until(lambda: proxy.pages_sent > sent + 3), setattr(proxy, "page", None))
        ).start()
        return n

    def test():
        assert lose_route.enqueue(1).result(60) == 1
        job = lose_route.enqueue(2)
        until(lambda: len(runs) == 2)
        assert app.client.incr("routeless", str(PAGES.index(page)), ttl=None) == 1
        assert job.result(60) == 2

    beside([Worker(app)], test)
    assert runs == [1, 2]


@pytest.mark.parametrize("page", PAGES, ids=str)
def test_a_wrong_url_is_reported_at_once(broker, own, page):
    proxy = own(Proxy(broker.url))
    proxy.page = page
    with pytest.raises(LaneError, match=f"no broker responded at {proxy.url}.*status {page[0]}") as failure:
        Client(proxy.url).push("q", 1)
    assert (failure.value.retriable, proxy.pages_sent) == (False, 1)


@pytest.mark.parametrize("page", [(400, {}, b'{"error":"Bad Request"}'), (200, {}, b'{"error":"later"}')], ids=str)
def test_an_ack_outlasts_json_that_could_be_a_brokers(broker, own, page):
    proxy = own(Proxy(broker.url))
    app = App(proxy.url)

    @app.queue(f"json-page-{page[0]}").task
    def lose_route() -> str:
        proxy.page = page
        return "done"

    def test():
        job = lose_route.enqueue()
        until(lambda: proxy.pages_sent > 12)
        proxy.page = None
        assert job.result(20) == "done"

    beside([Worker(app)], test)


@pytest.mark.parametrize("page", [None, (200, {}, b"<html>app</html>"), (200, {}, b'{"status":"ok"}')], ids=str)
def test_a_proxy_may_begin_to_strip_the_brokers_header(broker, own, page):
    proxy = own(Proxy(broker.url))
    client = Client(proxy.url, retry_for=0)
    first = client.incr("stripped", "n", ttl=None)
    proxy.stripped = {"Cache-Control"}
    proxy.page, proxy.page_path = page, "/api/v1/raft/liveness"
    assert client.incr("stripped", "n", ttl=None) == first + 1


def test_a_request_that_a_firewall_blocks_fails(broker, own):
    proxy = own(Proxy(broker.url, [None, (403, "BLOCKED"), (403, "BLOCKED")]))
    client = Client(proxy.url)
    client.push("firewall", 1)
    with pytest.raises(LaneError) as failure:
        client.push("firewall", 2)
    assert (failure.value.status, failure.value.retriable) == (403, False)


def test_a_blocked_request_fails_behind_a_gateway_that_hides_health(broker, own):
    proxy = own(Proxy(broker.url))
    proxy.blocks = lambda path, body: path == "/health" or b"select" in body
    client = Client(proxy.url, retry_for=1)
    client.push("hidden-health", 1)
    with pytest.raises(LaneError) as failure:
        client.push("hidden-health", "select")
    assert (failure.value.status, failure.value.retriable) == (403, False)


def test_an_ack_that_a_firewall_blocks_does_not_hold_up_other_jobs(broker, own):
    proxy = own(Proxy(broker.url))
    blocked = []
    proxy.blocks = lambda path, body: "/ack" in path and b"select" in body and not blocked.append(path)
    app = App(proxy.url)

    @app.queue("blocked-ack").task
    def repeat(text: str, times: int) -> str:
        return text * times

    def test():
        repeat.enqueue("select", 1)
        until(lambda: blocked)
        assert repeat.enqueue("a", 2).result(20) == "aa"

    beside([Worker(app, grace=1)], test)


def test_a_wrong_clock_is_corrected(broker, monkeypatch):
    monkeypatch.setattr(time, "time", lambda real=time.time: real() - 86_400)
    assert Client(broker.url).incr("clock", "n", ttl=None) == 1


def test_a_frozen_address_is_left_before_the_timeout(broker, own):
    proxies = [own(Proxy(broker.url)) for _ in range(2)]
    client = Client([proxy.url for proxy in proxies], timeout="1h")
    assert client.incr("frozen", "n", ttl=None) == 1
    used, other = sorted(proxies, key=lambda proxy: -len(proxy.keys))
    used.thawed.clear()
    assert [client.incr("frozen", "n", ttl=None) for _ in range(2)] == [2, 3]
    assert (len(used.keys), len(other.keys)) == (2, 2)


@pytest.mark.parametrize(("failures", "expected"), [(1, [0, 3]), (2, [2, 2])])
def test_an_unknown_outcome_is_retried_once_at_the_same_address(broker, own, failures, expected):
    proxies = [own(Proxy(broker.url)) for _ in range(2)]
    proxies[0].faults = proxies[1].faults = [(503, "outcome_unknown")] * failures
    client = Client([proxy.url for proxy in proxies])
    for payload in range(2):
        client.push("stays", payload)
    assert sorted(len(proxy.keys) for proxy in proxies) == expected


@pytest.mark.parametrize("url", ["localhost:6632", "http://user:secret@127.0.0.1", "http://127.0.0.1:port", []])
def test_a_bad_url_is_refused(url):
    with pytest.raises(ValueError) as refusal:
        Client(url).push("q", 1)
    assert "secret" not in str(refusal.value)


def test_a_worker_waits_for_its_broker_and_reports_its_health(tmp_path, own, caplog):
    def problem():
        connection = http.client.HTTPConnection(
            until(lambda: re.search(r"serving http://(\S+)/health", caplog.text))[1]
        )
        connection.request("GET", "/health")
        response = connection.getresponse()
        problem = json.load(response)["problem"]
        connection.close()
        assert response.status == (503 if problem else 200)
        return problem

    def test():
        assert problem() == "it is starting"
        broker = own(Broker(tmp_path, port=port))
        assert task.enqueue().result(60) == "done"
        assert problem() is None
        broker.signal(signal.SIGKILL)
        until(lambda: problem() == "the broker is unavailable")

    caplog.set_level(logging.INFO, "lanemq")
    port = free_port()
    app = App(f"http://127.0.0.1:{port}")
    task = app.queue("docs").task(name="task")(lambda: "done")
    beside([Worker(app, health_port=0)], test)


DUAL_STACK_HEALTH = """
import http.client, logging, os
from lanemq import App, Worker
from servers import beside, until

def test():
    until(lambda: worker._health_server)
    for host in ("127.0.0.1", "::1"):
        connection = http.client.HTTPConnection(host, 9632)
        connection.request("GET", "/health")
        print(connection.getresponse().status, flush=True)
    os._exit(0)

logging.basicConfig(level=logging.INFO)
app = App("http://127.0.0.1:6632")
app.queue("docs").task(name="task")(lambda: None)
worker = Worker(app, health_host="::", health_port=9632)
beside([worker], test)
"""


def test_a_health_port_on_all_addresses_accepts_ipv4_and_ipv6():
    isolated = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if not shutil.which("unshare") or subprocess.run([*isolated, "true"]).returncode != 0:
        pytest.skip("needs network namespaces")
    command = [*isolated, sys.executable, "-c", DUAL_STACK_HEALTH]
    result = subprocess.run(command, cwd=os.path.dirname(__file__), capture_output=True, text=True, timeout=120)
    assert result.stdout.split() == ["503", "503"], result.stderr
    assert "serving http://[::]:9632/health" in result.stderr


def test_an_outage_longer_than_the_lease_interrupts_only_what_can_be_interrupted(tmp_path, own):
    port, runs, interrupted = free_port(), [], threading.Event()
    app = App(f"http://127.0.0.1:{port}")
    queue = app.queue("docs", lease=2)

    @queue.task(retries=0)
    async def coroutine(job: Job) -> None:
        runs.append("coroutine")
        try:
            await asyncio.sleep(600 if job.attempt == 1 else 0)
        finally:
            interrupted.set()

    @queue.task(retries=0)
    def thread() -> str:
        runs.append("thread")
        interrupted.wait()
        return "finished"

    def test():
        jobs = app.enqueue_many([coroutine.prepare(), thread.prepare()])
        until(lambda: len(runs) == 2)
        broker.kill()
        until(interrupted.is_set)
        own(Broker(tmp_path, port=port))
        return [job.result(60) for job in jobs]

    broker = own(Broker(tmp_path, port=port))
    assert beside([Worker(app)], test) == [None, "finished"]
    assert sorted(runs) == ["coroutine", "coroutine", "thread"]


def test_a_token_cache_may_return_the_expired_token(lanemq, own):
    proxy = own(Proxy(lanemq.url, [None, *[(401, "auth_required")] * 4]))
    client = Client(proxy.url, token=lambda: lanemq.token)
    assert [client.push("docs", n).offset for n in range(2)] == [0, 1]


def create_certificate(cert, key):
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    command += " -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*command.split(), "-out", cert, "-keyout", key], check=True, capture_output=True)


def test_a_private_ca_from_plain_openssl_and_an_ssl_context(tmp_path, own):
    new_key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for arguments in (
        f"{new_key} -subj /CN=ca -keyout ca-key -out ca",
        f"{new_key} -subj /CN=broker -keyout key -out cert -CA ca -CAkey ca-key -addext subjectAltName=IP:127.0.0.1",
    ):
        subprocess.run(["openssl", "req", "-x509", *arguments.split()], cwd=tmp_path, check=True, capture_output=True)
    url = own(Broker(tmp_path / "data", "--tls-cert", tmp_path / "cert", "--tls-key", tmp_path / "key")).url
    strict, lenient = (ssl.create_default_context(cafile=tmp_path / "ca") for _ in range(2))
    strict.verify_flags |= ssl.VERIFY_X509_STRICT
    lenient.verify_flags &= ~ssl.VERIFY_X509_STRICT
    for tls, cure in [(TLS(), "LANEMQ_CLIENT_CA"), (strict, "without VERIFY_X509_STRICT")]:
        with pytest.raises(LaneError, match=cure) as failure:
            Client(url, tls=tls, retry_for=0).push("docs", 1)
        assert not failure.value.outcome_unknown
    large = "x" * 500_000
    for tls in (TLS(ca=tmp_path / "ca"), lenient):
        client = Client(url, tls=tls)
        offset = asyncio.run(client.apush("docs", large)).offset
        peeked = client.request("GET", f"/api/v1/resources/queues/docs/partitions/Default/peek?offset={offset}")
        assert peeked["records"][0]["data"] == large


def test_a_client_follows_rotated_tls_files(tmp_path, own):
    cert, key, new_cert, new_key = (tmp_path / name for name in ("cert", "key", "new-cert", "new-key"))
    create_certificate(cert, key)
    create_certificate(new_cert, new_key)
    options = ["--tls-cert", new_cert, "--tls-key", new_key, "--tls-client-ca", new_cert]
    client = Client(own(Broker(tmp_path / "data", *options)).url, tls=TLS(ca=cert, cert=cert, key=key), retry_for=0)
    for file, new in ((cert, new_cert), (key, new_key)):
        with pytest.raises(LaneError, match="certificate"):
            client.push("docs", 1)
        file.write_bytes(new.read_bytes())
    assert client.push("docs", 1).offset == 0


def test_tokens_and_mutual_tls(tmp_path, own, monkeypatch):
    cert, key, token_file = tmp_path / "cert.pem", tmp_path / "key.pem", tmp_path / "token"
    create_certificate(cert, key)
    broker = own(
        Broker(tmp_path / "data", "--auth", "tokens", "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", cert)
    )
    url, tls = broker.url, TLS(ca=cert, cert=cert, key=key)
    token = cli(
        "token", "create", "--data", broker.data, *(f"--grant={each}:docs" for each in ("push", "consume", "manage"))
    )

    for incomplete, reason in [(TLS(), "certificate"), (TLS(ca=cert), "no response")]:
        with pytest.raises(LaneError, match=reason):
            Client(url, token=token, tls=incomplete, retry_for=0).push("docs", 1)
    with pytest.raises(ValueError, match=r"missing\.pem"):
        Client(url, tls=TLS(ca="missing.pem")).push("docs", 1)

    token_file.write_text("expired\n")
    monkeypatch.setenv("LANEMQ_TOKEN_FILE", str(token_file))
    for name, file in [("CA", cert), ("CERT", cert), ("KEY", key)]:
        monkeypatch.setenv(f"LANEMQ_CLIENT_{name}", str(file))
    app = App(url)
    task = app.queue("docs").task(name="task")(lambda: "done")
    with pytest.raises(LaneError) as refusal:
        task.enqueue()
    assert refusal.value.code == "auth_required"
    token_file.write_text(f"{token}\n")
    job = task.enqueue()
    assert beside([Worker(app)], lambda: job.result(60)) == "done"

    @app.queue("docs").task(retries=1, backoff=0)
    def fail(job: Job):
        raise RetryLater(0) if job.attempt == 1 else ValueError(f"attempt {job.attempt}")

    with pytest.raises(JobFailed, match="attempt 3"):
        beside([Worker(app)], lambda: fail.enqueue().result(60))

    tokens = [token, "expired"]

    async def next_token():
        return tokens.pop()

    assert Client(url, token=next_token, tls=tls).push("docs", 1).offset == 0
    with pytest.raises(LaneError, match="pop from empty list"):
        Client(url, token=tokens.pop, tls=tls, retry_for=0).push("docs", 1)


def test_tokens_may_expire_more_than_once_in_a_long_poll(lanemq, _lanemq_broker, monkeypatch):
    def issue():
        # It lasts up to two seconds, because the broker allows 30 for clock skew.
        issued.append(_lanemq_broker.token("expiring", expires_at=int(time.time()) - 28))
        return issued[-1]

    monkeypatch.delenv("LANEMQ_TEST_BROKER")
    issued = []
    app = App(token=issue)
    task = app.queue("docs").task(name="task")(lambda: "done")
    assert beside([Worker(app)], lambda: task.using(delay=5).enqueue().result(20)) == "done"
    assert len(issued) > 2


def test_a_stopping_worker_uses_its_grace_time_to_deliver_acks(tmp_path, own, monkeypatch):
    monkeypatch.setattr("lanemq._client.consumer._CLEANUP_SECONDS", 0.01)
    broker = own(Broker(tmp_path / "data", port=(port := free_port())))
    app = App(broker.url)

    @app.queue("docs").task
    def last() -> str:
        broker.kill()
        worker.stop()
        return "done"

    def test():
        until(lambda: worker._acks)
        own(Broker(broker.data, port=port))
        assert job.result(5) == "done"

    job, worker = last.enqueue(), Worker(app)
    beside([worker], test)


def test_a_job_and_those_who_wait_for_it_outlast_a_long_outage(tmp_path, own, caplog):
    broker = own(Broker(tmp_path / "data", port=(port := free_port())))
    app = App(broker.url, retry_for=0)
    started = asyncio.Event()

    @app.queue("docs", lease=1).task
    async def slow(job: Job) -> str:
        if not started.is_set():
            started.set()
            await asyncio.Event().wait()
        return "done"

    async def main():
        job = await slow.aenqueue()
        updates = aiter(job.updates())
        async with Worker(app):
            while (await anext(updates)).state != "leased":
                pass
            # A job is leased before its worker starts it, and only a started one reports a lost lease.
            await started.wait()
            broker.kill()
            waiting = asyncio.gather(job.aresult(60), anext(updates))
            with pytest.raises(LaneError):
                await slow.aenqueue()
            await asyncio.to_thread(until, lambda: "lease_lost" in caplog.text)
            own(await asyncio.to_thread(Broker, broker.data, port=port))
            assert (await waiting)[0] == "done"

    asyncio.run(main())


@pytest.mark.parametrize("status", [200, 308, 400, 403, 404, 502])
def test_a_worker_and_a_consumer_start_during_the_outage_of_a_proxy(broker, own, status):
    proxies, name, received = [own(Proxy(broker.url)) for _ in range(2)], f"early-{status}", []
    for proxy in proxies:
        proxy.page = (status, {}, b"<html>no route</html>")
    app = App(proxies[0].url, retry_for=0)
    task = app.queue(name, lease=7).task(name="work")(lambda: "done")

    def test():
        for proxy in proxies:
            until(lambda proxy=proxy: proxy.pages_sent >= 2)
            proxy.page = None
        assert task.enqueue().result(60) == "done"
        until(lambda: received)

    other = Client(proxies[1].url).consume(name, received.append, group="other", subscription_mode="all")
    beside([Worker(app), other], test)
    assert app.client.configure(name)["options"]["leaseTime"] == 7


@pytest.mark.parametrize("strict_order", [False, True])
def test_a_queue_whose_pops_hang_does_not_keep_the_slots_from_the_others(broker, own, strict_order):
    proxy, hung, ended = own(Proxy(broker.url)), [], threading.Event()
    app = App(proxy.url, timeout=600)
    hanging, healthy = (app.queue(f"{name}-{strict_order}").task(name="work")(lambda: 1) for name in ("hanging", "ok"))

    def hang(path, _):
        if "/pop/queue/hanging" in path and "wait=true" not in path:
            hung.append(path)
            ended.wait()

    def test():
        try:
            until(lambda: hung)
            assert [healthy.enqueue().result(30) for _ in range(3)] == [1, 1, 1]
        finally:
            ended.set()

    proxy.blocks = hang
    hanging.enqueue()
    beside([Worker(app, concurrency=1, strict_order=strict_order)], test)


def test_a_retry_follows_the_schedule_although_the_broker_is_busy_with_reads(broker, own):
    proxy = own(Proxy(broker.url))
    proxy.page_path = "/api/v1/resources/queues/busy/partitions/"
    proxy.page = (503, {}, b'{"code": "retry", "error": "16 large reads are running"}')
    app, direct = App(proxy.url), Client(broker.url)
    task = app.queue("busy", options={"retrySchedule": [600_000]}).task(name="fail", max_backoff="1h")(lambda: 1 / 0)
    _, partition, key, _ = task.enqueue()._address

    def due():
        return direct.request("GET", f"{proxy.page_path}{partition}/messages/{key}/status")["nextDeliveryAt"]

    def test():
        until(lambda: proxy.pages_sent)
        proxy.page = None
        until(due)
        assert datetime.fromisoformat(due()).timestamp() > time.time() + 60

    beside([Worker(app)], test)


def test_enqueue_many_splits_a_lane_under_a_lowered_entry_limit(own, tmp_path):
    app = App(own(Broker(tmp_path, "--max-entry-bytes", "2KiB")).url)
    task = app.queue("docs").task(name="work", lane="{lane}")(lambda lane, text: None)
    jobs = app.enqueue_many(task.using(key=n).prepare(n % 2, "x" * (n % 2 * 900)) for n in range(10))
    assert [(job.is_new, job.status().offset) for job in jobs] == [(True, n // 2) for n in range(10)]
    with pytest.raises(LaneError, match="--max-entry-bytes") as failure:
        app.enqueue_many(task.prepare(0, "x" * size) for size in (1, 3000, 1))
    assert list(map(bool, failure.value.stored)) == [True, False, False]


def test_enqueue_many_keeps_its_order_under_a_lowered_body_limit(own, tmp_path):
    app = App(own(Broker(tmp_path, "--max-body-bytes", "2KiB")).url)
    task = app.queue("docs").task(name="work", lane="a")(lambda text: None)
    jobs = app.enqueue_many(task.prepare("x" * 300) for _ in range(30))
    assert [job.status().offset for job in jobs] == list(range(30))
    with pytest.raises(LaneError) as failure:
        app.enqueue_many(task.prepare("x" * size) for size in (1, 3000, 1))
    assert (failure.value.status, list(map(bool, failure.value.stored))) == (413, [True, False, False])
