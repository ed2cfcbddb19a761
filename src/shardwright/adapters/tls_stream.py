"""TLS over any stream: sockets, and ssh channels, which are not sockets.

`TlsConnector` adds TLS to functions that open streams. The encryption works in memory (`ssl.MemoryBIO`), so one thread
can send while another waits for an answer.
"""

from __future__ import annotations

import platform
import socket
import ssl
import tempfile
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from threading import Lock
from typing import Any, cast

from shardwright.adapters.bounded_stream import Connect, Stream
from shardwright.errors import ObservationError
from shardwright.model.certificates import Certificates, Leaf
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.parallel import run_parallel
from shardwright.ports import Addresses
from shardwright.spec.local_files.memory_file import memory_file

CHUNK = 1 << 16
MOMENT = 0.001
"""Minimum seconds that a read waits: 0 would mean not to wait at all."""
MOST_AT_ONCE = 64
HANDSHAKE_SECONDS = 5.0
NO_CHECK_TIME = ssl.VerifyFlags(0x200000)
"""X509_V_FLAG_NO_CHECK_TIME of OpenSSL. Python has no name for it."""
NAME_MISMATCH = (62, 64)
"""X509_V_ERR_HOSTNAME_MISMATCH and X509_V_ERR_IP_ADDRESS_MISMATCH of OpenSSL."""


class TlsRefused(ConnectionError):
    """No TLS connection was possible; the text says why."""


class OtherName(TlsRefused):
    """The server's certificate is valid, but not for the name that was asked for."""


class CertificateRequired(TlsRefused):
    """The server requires a client certificate of its CA."""


class Ended(ConnectionError):
    """The server closed the connection."""


class Dropped(Ended):
    """The server closed the connection during the handshake, and gave no reason."""


class TlsStream:
    """Adds TLS to `raw`, and can be used like a socket. The constructor does the handshake.

    Args:
        raw: a connected stream.
        context: the trusted CAs, and the client certificate.
        name: address or host name that the server's certificate must have.
        timeout: seconds for the handshake.

    Raises:
        TlsRefused: the server's certificate is not accepted, or the server rejects the client certificate or does not
            speak TLS.
        Dropped: the server closed the connection.
    """

    def __init__(self, raw: Stream, context: ssl.SSLContext, name: str, timeout: float) -> None:
        self._raw = raw
        self._come, self._go = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._come, self._go, server_hostname=name)
        self._lock = Lock()
        self.settimeout(timeout)
        try:
            self._await(self._tls.do_handshake)
        except (Ended, ConnectionResetError, BrokenPipeError) as error:
            raise Dropped(
                "it closed the connection before the TLS handshake, as a server at maxclients does"
            ) from error

    @property
    def chain(self) -> str:
        """The certificates that the server sent, its own first, as PEM."""
        return "".join(map(ssl.DER_cert_to_PEM_cert, self._tls.get_unverified_chain() or ()))

    def settimeout(self, value: float | None) -> None:
        """See `Stream.settimeout`."""
        self._limit = value
        self._raw.settimeout(value)

    def recv(self, count: int) -> bytes:
        """See `Stream.recv`.

        Raises:
            TlsRefused: the server rejects the client certificate, or wants one. With TLS 1.3, it only says so after the
                handshake.
        """
        try:
            return self._await(lambda: self._tls.read(count))
        except Ended:
            return b""

    def send(self, data: memoryview | bytes) -> int:
        """Send all of `data`, and return its length.

        Raises:
            TlsRefused: see `recv`. A server that rejects the client may already have closed the connection.
        """
        with self._lock:
            sent = self._tls.write(data)
            try:
                self._flush()
                return sent
            except ConnectionError as error:
                lost = error
        self.recv(1)  # raises the reason, if the server gave one
        raise lost

    def sendall(self, data: bytes) -> None:
        """Send all of `data`."""
        self.send(data)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._raw, name)

    def _await[T](self, act: Callable[[], T]) -> T:
        """Call `act` until enough data has arrived, and return its result. One timeout applies to all of that data."""
        deadline = time.monotonic() + self._limit if self._limit else None
        while True:
            with self._lock:
                try:
                    return act()
                except ssl.SSLWantReadError:
                    pass
                except (ssl.SSLZeroReturnError, ssl.SSLEOFError) as error:
                    raise Ended("the server closed the connection") from error
                except ssl.SSLError as error:
                    raise _refusal(error) from error
                finally:
                    self._flush()
            if deadline is not None:
                if time.monotonic() > deadline:
                    raise TimeoutError("the server sent no complete answer in time")
                self._raw.settimeout(max(deadline - time.monotonic(), MOMENT))
            self._take()

    def _flush(self) -> None:
        left = memoryview(self._go.read())
        while left:
            left = left[self._raw.send(left) :]

    def _take(self) -> None:
        data = self._raw.recv(CHUNK)
        if data:
            self._come.write(data)
        else:
            self._come.write_eof()


class TlsConnector:
    """Opens TLS connections to servers, over the streams of `connect`; None: over TCP.

    A server must show a certificate of the cluster's CA, for its address or its hostname. An expired
    certificate is accepted: `verify` reports it, and a deploy must be able to connect to replace it.

    With `plain`, servers that do not listen for TLS yet are contacted without TLS.
    """

    def __init__(
        self, connect: Connect | None, certificates: Certificates, addresses: Addresses, *, plain: bool = False
    ) -> None:
        self._connect = connect or _over_tcp
        self._plain = plain
        self._addresses = addresses
        self._certificates = certificates
        self._context = _context(certificates)
        self._context.load_verify_locations(cadata=_ascii(certificates.ca))
        self._unchecked = _context(certificates)
        self._unchecked.check_hostname = False
        self._unchecked.verify_mode = ssl.CERT_NONE

    def open(self, seat: Seat, endpoint: Endpoint, timeout: float) -> socket.socket:
        """See `Connect`.

        Raises:
            TlsRefused: see `TlsStream`.
        """
        try:
            raw = self._raw(seat, endpoint, timeout)
        except ConnectionError:
            if not self._plain:
                raise
            return self._connect(seat, endpoint, timeout)
        try:
            stream = self._encrypted(raw, seat, timeout, self._context)
        except OtherName:
            name = self._certificates.other_name(seat, self._addresses.endpoint(seat).host)
            if not name:
                raise
            stream = self._encrypted(self._raw(seat, endpoint, timeout), seat, timeout, self._context, name)
        return cast(socket.socket, stream)

    def served(self, seats: Collection[Seat]) -> dict[Seat, str]:
        """Return the certificates that each server shows to a new connection, as PEM, even if they are not valid.

        Servers that show none are left out.
        """
        shown = run_parallel(self._shown, seats, limit=MOST_AT_ONCE)
        return {seat: pem for seat, pem in zip(seats, shown, strict=True) if pem}

    def _shown(self, seat: Seat) -> str:
        try:
            raw = self._raw(seat, self._addresses.endpoint(seat), HANDSHAKE_SECONDS)
            stream = self._encrypted(raw, seat, HANDSHAKE_SECONDS, self._unchecked)
        except OSError, ObservationError:
            return ""
        try:
            return stream.chain
        finally:
            stream.close()

    def _raw(self, seat: Seat, at: Endpoint, timeout: float) -> socket.socket:
        """Open a stream to the server's TLS port."""
        return self._connect(seat, replace(at, port=at.peer_port), timeout)

    def _encrypted(
        self, raw: socket.socket, seat: Seat, timeout: float, context: ssl.SSLContext, name: str = ""
    ) -> TlsStream:
        try:
            name = name or self._certificates.name(seat, self._addresses.endpoint(seat).host)
            return TlsStream(raw, context, name, timeout)
        except BaseException:
            raw.close()
            raise


def handshake_fault(leaf: Leaf, ca: str, address: str, *, mutual: bool) -> str:
    """Return why OpenSSL refuses a connection between two servers with this certificate; empty if it accepts it.

    Args:
        leaf: the certificate and its key.
        ca: certificates to trust, as PEM.
        address: the address or hostname that the certificate must have.
        mutual: whether the server asks for the certificate of the client.
    """
    contexts = [ssl.SSLContext(protocol) for protocol in (ssl.PROTOCOL_TLS_CLIENT, ssl.PROTOCOL_TLS_SERVER)]
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    try:
        for context in contexts:
            _load(context, leaf)
            context.load_verify_locations(cadata=_ascii(ca))
        contexts[1].verify_mode = ssl.CERT_REQUIRED if mutual else ssl.CERT_NONE
        client = contexts[0].wrap_bio(back, there, server_hostname=address)
        server = contexts[1].wrap_bio(there, back, server_side=True)
        for end in (client, server) * 3:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
    except ssl.SSLError as error:
        return str(_refusal(error))
    return ""


def _over_tcp(_: Seat, at: Endpoint, timeout: float) -> socket.socket:
    return socket.create_connection((at.host, at.port), timeout)


def _context(certificates: Certificates) -> ssl.SSLContext:
    """Make a TLS context with the client certificate, because servers may ask for one."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= NO_CHECK_TIME
    if certificates.client is not None:
        _load(context, certificates.client)
    return context


def _load(context: ssl.SSLContext, leaf: Leaf | tuple[str, str]) -> None:
    """Give a context its certificate and key. It only reads files; on Linux, that file is never on a disk."""
    if not isinstance(leaf, Leaf):
        context.load_cert_chain(*leaf)
    elif platform.system() == "Linux":
        with memory_file(leaf.pem.encode()) as descriptor:
            context.load_cert_chain(f"/proc/self/fd/{descriptor}")
    else:
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(leaf.pem.encode())
            context.load_cert_chain(file.name)


def _ascii(pem: str) -> str:
    """Python refuses other characters even in comments between certificates."""
    return pem.encode("ascii", "ignore").decode()


def _refusal(error: ssl.SSLError) -> TlsRefused:
    """Explain an error so that the user knows what to check."""
    if isinstance(error, ssl.SSLCertVerificationError):
        kind = OtherName if error.verify_code in NAME_MISMATCH else TlsRefused
        return kind(f"its certificate is not accepted: {error.verify_message}")
    reason = (error.reason or str(error)).lower().replace("_", " ")
    if "certificate required" in reason or "handshake failure" in reason:
        return CertificateRequired("it requires a client certificate of its CA")
    if reason in ("wrong version number", "record layer failure", "packet length too long", "http request"):
        return TlsRefused("it does not speak TLS on that port")
    return TlsRefused(f"no TLS connection: {reason}")
