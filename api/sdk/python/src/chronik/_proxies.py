"""Selects a server's proxy from the environment, by the rules of the chronik CLI."""

from __future__ import annotations

import ipaddress
import os
from contextlib import suppress

import httpx


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def proxy_for(server: str, *, has_credentials: bool) -> httpx.Proxy | None:
    """Return the proxy for a server. A variable that cannot be parsed is ignored."""
    url = httpx.URL(server)
    # A proxy could read credentials that are sent without TLS. Under CGI, a request's header can set HTTP_PROXY.
    if is_loopback(url.host) or (url.scheme == "http" and (has_credentials or "REQUEST_METHOD" in os.environ)):
        return None
    address = _variable(url.scheme + "_proxy")
    if not address or any(_excludes(entry.strip().lower(), url) for entry in _variable("no_proxy").split(",")):
        return None
    try:
        proxy = httpx.Proxy(address if "://" in address else "http://" + address)
    except ValueError, httpx.InvalidURL:
        return None
    return proxy if proxy.url.host and "%" not in proxy.url.host else None


def _variable(name: str) -> str:
    return (os.environ.get(name.upper()) or os.environ.get(name, "")).strip()


def _excludes(entry: str, url: httpx.URL) -> bool:
    """Report whether an entry of no_proxy matches: "*", a network, or an address or domain with an optional port."""
    host, colon, port = entry.rpartition(":")
    if colon and (host.endswith("]") or ":" not in host):
        if port != str(url.port or (443 if url.scheme == "https" else 80)):
            return False
        entry = host
    if entry == "*":
        return True
    with suppress(ValueError):
        return ipaddress.ip_address(url.host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    domain = entry.removeprefix("*")
    return bool(domain) and (url.host == domain or url.host.endswith("." + domain.removeprefix(".")))
