"""The connection settings of a client, from its arguments and the environment."""

from __future__ import annotations

import os
import re
import ssl
from base64 import b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeAlias

import httpx

from ._proxies import is_loopback, proxy_for

CA: TypeAlias = str | os.PathLike[str] | ssl.SSLContext


@dataclass(frozen=True)
class Connection:
    """Where to connect, and as whom."""

    servers: tuple[str, ...]
    verify: ssl.SSLContext
    proxies: Mapping[str, httpx.Proxy | None] = field(repr=False)
    authorization: str | None = field(repr=False)


def connection(servers: str | Sequence[str] | None, token: object, user: str | None, password: str | None, ca: CA | None) -> Connection:
    """Resolve the arguments of a client. The environment's credentials go only to the environment's servers."""
    if servers is None:
        servers = os.environ.get("CHRONIK_SERVER") or "http://localhost:8080"
        ca = ca or os.environ.get("CHRONIK_CA") or None
        if token is None and user is None:
            token = _secret("CHRONIK_TOKEN")
        if token is None:
            user = user or os.environ.get("CHRONIK_USER") or None
            if user is not None and password is None:
                password = _secret("CHRONIK_PASSWORD")
    if token is not None and user is not None:
        raise ValueError("pass either token, or user and password")
    if (user is None) != (password is None):
        raise ValueError("pass user and password together")
    authorization = None
    if user is not None:
        authorization = "Basic " + b64encode(f"{user}:{password}".encode()).decode()
    elif token is not None and not callable(token):
        authorization = bearer(token)
    addresses = [part.strip() for entry in ([servers] if isinstance(servers, str) else servers) for part in entry.split(",")]
    has_credentials = token is not None or user is not None
    urls = [_url(address, has_ca=ca is not None, has_credentials=has_credentials) for address in addresses if address]
    if not urls:
        raise ValueError('servers is empty: pass an address such as "http://localhost:8080"')
    proxies = {url: proxy_for(url, has_credentials=has_credentials) for url in urls}
    return Connection(tuple(proxies), _default_tls(urls) if ca is None else _tls(ca), proxies, authorization)


def bearer(token: object) -> str:
    """Return the Authorization header for a token."""
    if not isinstance(token, str):
        raise TypeError(f"token must be a str, or a function that returns one, not {type(token).__name__}")
    if not token.strip():
        raise ValueError("token is empty: omit it to connect without credentials")
    return "Bearer " + header_value("token", token)


def header_value(name: str, value: str) -> str:
    """Check the value of an HTTP header here, because the HTTP library's error would quote a secret."""
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a str, not {type(value).__name__}")
    value = value.strip()
    if re.search(r"[\x00-\x08\x0a-\x1f\x7f]", value):
        raise ValueError(f"{name} must not contain line breaks or other control characters")
    return value


def _secret(variable: str) -> str | None:
    if value := os.environ.get(variable):
        return value
    path = os.environ.get(variable + "_FILE")
    return Path(path).read_text(encoding="utf-8").rstrip("\r\n") if path else None


def _url(address: str, *, has_ca: bool, has_credentials: bool) -> str:
    if "@" in address:
        raise ValueError("a server's address must not contain credentials: pass user and password")
    try:
        url = httpx.URL(address if "://" in address else "http://" + address)
    except httpx.InvalidURL as error:
        raise ValueError(f"{address!r} is not a server's address: {error}") from None
    if url.scheme not in ("http", "https") or not url.host or url.query or url.fragment:
        raise ValueError('a server\'s address must look like "https://host:8080", with an optional path and no query')
    if "://" not in address and (has_ca or (has_credentials and not is_loopback(url.host))):
        url = httpx.URL("https://" + address)
    return str(url).rstrip("/")


def _default_tls(urls: list[str]) -> ssl.SSLContext:
    if not any(url.startswith("https:") for url in urls):  # loading the CAs takes longer than a request
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context = httpx.create_ssl_context()  # certifi's CAs, unless SSL_CERT_FILE or SSL_CERT_DIR is set
    context.load_default_certs()
    return context


def _tls(ca: CA) -> ssl.SSLContext:
    if isinstance(ca, ssl.SSLContext):
        return ca
    try:
        if isinstance(ca, str) and "-----BEGIN" in ca:
            return ssl.create_default_context(cadata=ca)
        return ssl.create_default_context(cafile=Path(ca))
    except OSError as error:
        raise ValueError(f"ca must be PEM certificates, or the path of a file that has them: {error}") from None
