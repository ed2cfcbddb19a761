"""`scripted_server`: an HTTP server on loopback that gives prepared answers, as a proxy or a failing API server would."""

from __future__ import annotations

import hashlib
import json
import ssl
import threading
from base64 import b64encode
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from shardwright.platforms.kubernetes.control.client.credentials import Login

WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


@dataclass
class Script:
    """The answers still to give, and the requests so far. The last answer is repeated.

    An answer is a function of the `Handler`. A request has ``command``, ``path``, ``headers``, ``body`` and ``peer``,
    the common name of the client's certificate.
    """

    answers: list
    url: str = ""
    requests: list = field(default_factory=list)
    over: threading.Event = field(default_factory=threading.Event)

    def login(self):
        return Login(self.url, "test", "pods", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))


@dataclass
class Request:
    command: str
    path: str
    headers: object
    body: bytes
    peer: str


def answer(code, body, **headers):
    """A whole answer. `body` is a text, or a value for JSON. Write ``_`` for ``-`` in the names of headers."""
    data = body.encode() if isinstance(body, str) else json.dumps(body).encode()

    def send(handler):
        handler.begin(code, Content_Length=len(data), **headers)
        handler.wfile.write(data)

    return send


def page(code, title):
    html = f"<html><head><style>p {{margin: 0}}</style><title>{title}</title></head></html>"
    return answer(code, html, Content_Type="text/html; charset=utf-8")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with suppress(OSError):
            super().handle()

    def do_GET(self):
        script = self.server.script
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        certificate = self.connection.getpeercert() if isinstance(self.connection, ssl.SSLSocket) else None
        peer = certificate["subject"][-1][0][1] if certificate else ""
        script.requests.append(Request(self.command, self.path, self.headers, body, peer))
        (script.answers.pop(0) if len(script.answers) > 1 else script.answers[0])(self)

    do_PUT = do_POST = do_PATCH = do_DELETE = do_GET

    def begin(self, code, **headers):
        self.send_response(code)
        for name, value in {"Content_Type": "application/json", **headers}.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()

    def chunk(self, data):
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))

    def upgrade(self):
        """Accept a WebSocket."""
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode()).digest()
        accepted = {"Sec_WebSocket_Accept": b64encode(digest).decode(), "Sec_WebSocket_Protocol": "v4.channel.k8s.io"}
        self.begin(101, Upgrade="websocket", Connection="Upgrade", **accepted)
        self.close_connection = True

    def drip(self, data):
        """Send `data` again and again, until the client or the test ends."""
        while not self.server.script.over.wait(0.02):
            self.wfile.write(data)

    def stay(self):
        """Say nothing more, until the client closes the connection."""
        self.rfile.read()
        self.close_connection = True

    def log_message(self, *_):
        """Log nothing."""


@contextmanager
def scripted_server(*answers, tls=None):
    """A server with these answers, until the context ends. `tls` is an `ssl.SSLContext` for HTTPS."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler, bind_and_activate=False)
    server.daemon_threads, server.request_queue_size = True, 64
    server.server_bind()
    server.server_activate()
    if tls is not None:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.script = Script([*answers], f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}")
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield server.script
    finally:
        server.script.over.set()
        server.shutdown()
        server.server_close()
