"""`Reply`: one HTTP answer, from an API server or from a proxy in front of it, and what a client should do with it.

Like client-go, we obey ``Retry-After`` and follow redirections. Unlike it, we also repeat a request after a server error
without that header, and never take our credentials to another host.
"""

from __future__ import annotations

import http.client
import json
import re
from dataclasses import dataclass
from typing import Any
from urllib.parse import urljoin, urlsplit

LONGEST_TEXT = 1_000
"""Bytes that count of an answer that is not JSON."""
_LONGEST_QUOTE = 200
_PAUSE = 0.5
_LONGEST_PAUSE = 4.0
_REPEATS_AFTER_500 = 3
"""An internal error often lasts, such as that of a broken admission webhook."""
_PASSING = (
    http.client.TOO_MANY_REQUESTS,
    http.client.BAD_GATEWAY,
    http.client.SERVICE_UNAVAILABLE,
    http.client.GATEWAY_TIMEOUT,
)
_SAME_METHOD = (http.client.TEMPORARY_REDIRECT, http.client.PERMANENT_REDIRECT)
_WRONG_TYPE = "failed to create typed patch object"
"""The API server answers a manifest with an unknown field or a wrong type with this text, and status 500."""
_MARKUP = re.compile(r"<(script|style)\b.*?(</\1>|$)|<[^>]*(>|$)", re.DOTALL | re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Reply:
    """The status code, the body, and the headers ``Content-Type``, ``Retry-After`` and ``Location``."""

    code: int
    data: bytes
    content_type: str = ""
    retry_after: str = ""
    location: str = ""

    @classmethod
    def read(cls, response: http.client.HTTPResponse) -> Reply:
        """Read a response to its end."""
        with response:
            headers = (response.getheader(name, "") for name in ("Content-Type", "Retry-After", "Location"))
            return cls(response.status, response.read(), *headers)

    @property
    def is_page(self) -> bool:
        """Whether it is a web page. An API server sends none."""
        return "html" in self.content_type.lower()

    @property
    def is_redirection(self) -> bool:
        """Whether its status is 3xx."""
        return http.client.MULTIPLE_CHOICES <= self.code < http.client.BAD_REQUEST

    def object(self) -> dict[str, Any] | None:
        """The JSON object in the body; None if it has something else."""
        try:
            found = json.loads(self.data)
        except ValueError:
            return None
        return found if isinstance(found, dict) else None

    def status(self) -> dict[str, Any]:
        """The Status object of a rejection. If the body has none, its text is the message."""
        found = self.object()
        return {"message": self.description()} if found is None else found

    def description(self) -> str:
        """The status code, and where it redirects to or how its text begins. A query may have secrets, so it is cut."""
        if self.is_redirection:
            return f"HTTP {self.code}, a redirection to {re.split('[?#]', self.location)[0] or 'nowhere'}"
        text = self.data[: 8 * LONGEST_TEXT].decode("utf-8", "replace")
        words = " ".join((_MARKUP.sub(" ", text) if self.is_page else text).split())[:_LONGEST_QUOTE]
        page = ", a web page" if self.is_page else ""
        return f"HTTP {self.code}{page}: {words or 'no text'}"

    def pause(self, repeats: int) -> float | None:
        """Seconds to wait before the request is sent again, after `repeats` repetitions; None if that would not help."""
        if not is_server_fault(self.code, self.data[:LONGEST_TEXT].decode("utf-8", "replace")):
            return None
        if self.retry_after.strip().isdecimal():
            return max(float(self.retry_after), _PAUSE)
        if self.code in _PASSING or repeats < _REPEATS_AFTER_500:
            return min(_PAUSE * 2.0**repeats, _LONGEST_PAUSE)
        return None

    def redirection(self, method: str, server: str, target: str) -> str | None:
        """The path and query to ask instead of `target`; None if there is no redirection that is safe to follow."""
        if not self.is_redirection or not self.location or (method != "GET" and self.code not in _SAME_METHOD):
            return None
        try:
            old, new = urlsplit(server), urlsplit(urljoin(urljoin(server, target), self.location))
        except ValueError:
            return None
        if (old.scheme, old.netloc) != (new.scheme, new.netloc) or not self.location.isascii():
            return None
        return f"{new.path}?{new.query}" if new.query else new.path


def is_server_fault(code: int, message: str) -> bool:
    """Whether a rejection is due to the server's state, and not to the request."""
    if code >= http.client.INTERNAL_SERVER_ERROR:
        return _WRONG_TYPE not in message
    return code == http.client.TOO_MANY_REQUESTS
