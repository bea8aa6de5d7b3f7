"""Enqueueing from Django under the common web servers."""

import json
import shlex
import signal
import socket
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import PROGRAMS, Process, until

OPTIONS = "web:wsgi --bind fd://{fd} --graceful-timeout 1 --no-control-socket"
GUNICORN = f"-m gunicorn {OPTIONS}"
# Django itself fails if it is loaded before gevent's patches, so this loads only LaneMQ.
EARLY = "import lanemq, gunicorn.app.wsgiapp as server; lanemq.Client().get('web', 'early'); server.run()"
SERVERS = {
    "gunicorn sync": f"{GUNICORN} --workers 2 --preload",
    "gunicorn threads": f"{GUNICORN} --threads 4",
    "gunicorn gevent": f"{GUNICORN} --worker-class gevent",
    "gunicorn gevent, patched after the import": f'-c "{EARLY}" {OPTIONS} --worker-class gevent',
    "uWSGI": "-c 'import pyuwsgi; pyuwsgi.run()' --http-socket fd://{fd} --module web:wsgi --master --processes 2 "
    "--threads 2 --die-on-term --need-app",
    "uvicorn": "-m uvicorn web:asgi --fd {fd} --lifespan off",
}


@pytest.mark.parametrize("name", SERVERS)
def test_requests_enqueue_without_a_thread_and_a_wait_holds_up_no_other(lanemq, app, own, name):
    @app.queue("web").task
    def double(n: int) -> int:
        return 2 * n

    def get(path):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url + path, timeout=60) as response:
            return json.load(response)

    listener = own(socket.create_server(("127.0.0.1", 0)))
    url, fd = f"http://127.0.0.1:{listener.getsockname()[1]}/", listener.fileno()
    server = own(Process([sys.executable, *shlex.split(SERVERS[name].format(fd=fd))], cwd=PROGRAMS, pass_fds=[fd]))
    views = ["enqueue", "aenqueue"] if name == "uvicorn" else ["enqueue"]
    try:
        until(lambda: server.exit_code is not None or lanemq.client.get("web", "loads"), server.output)
        assert server.exit_code is None, server.output()
        with ThreadPoolExecutor(8) as pool:
            waiting = pool.submit(get, "wait/50")
            until(lambda: lanemq.client.get("web", "waiting"), server.output)
            responses = list(pool.map(get, [f"{views[n % len(views)]}/{n}" for n in range(24)]))
            assert not waiting.done()
            assert lanemq.drain(app, concurrency=10).completed == 25
            assert waiting.result() == {"result": 100}
    finally:
        server.signal(signal.SIGTERM)
        server.wait()
    assert [app.job(each["id"]).result() for each in responses] == [2 * n for n in range(24)]
    assert [thread for each in responses for thread in each["threads"]] == []
