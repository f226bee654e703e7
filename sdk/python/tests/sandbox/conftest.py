"""These tests need a cluster whose template `python` has ipykernel; test/sandboxsdk starts one."""

import itertools
import os
import subprocess
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

import creto


@pytest.fixture(scope="session")
def create_agent():
    def create(*flags):
        name = f"agent-{uuid.uuid4().hex[:12]}"
        subprocess.run(["creto", "agent", "create", name, *flags], check=True, capture_output=True)
        return name

    return create


@pytest.fixture(scope="session")
def agent(create_agent):
    return create_agent()


@pytest.fixture(scope="session")
def client(agent):
    with creto.Client(agent=agent) as client:
        yield client


@pytest.fixture(scope="session")
def sandbox(client):
    with client.sandbox() as sandbox:
        yield sandbox


@pytest.fixture(scope="session")
def anyio_backend():
    return "asyncio"


class LossyProxy(BaseHTTPRequestHandler):
    """Forwards each request to the next node, and drops the first response to each request."""

    def do_POST(self):
        proxy = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = next(proxy.nodes) + self.path
        response = proxy.http.request(self.command, url, content=body, headers=self.headers.items())
        if (self.path, body) not in proxy.lost:
            proxy.lost.add((self.path, body))
            return
        self.send_response(response.status_code)
        self.end_headers()
        self.wfile.write(response.content)

    do_GET = do_POST

    def log_message(self, *args):
        pass


@pytest.fixture
def lossy_url():
    with (
        ThreadingHTTPServer(("127.0.0.1", 0), LossyProxy) as proxy,
        httpx.Client(trust_env=False, timeout=60) as proxy.http,
    ):
        proxy.nodes, proxy.lost = itertools.cycle(os.environ["CRETO_API_URL"].split(",")), set()
        threading.Thread(target=proxy.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{proxy.server_port}"
        proxy.shutdown()
        assert proxy.lost
