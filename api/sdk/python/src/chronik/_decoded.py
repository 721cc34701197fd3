"""Parses responses that embed the JSON documents of records."""

from __future__ import annotations

import json
import re
from base64 import b64encode
from typing import Any

# A quote inside a string is escaped, so outside the documents this matches only the two fields of a record, and a job's progress.
_FIELD = re.compile(r'"(key_)?json":|"(progress)":')
_SPACE = re.compile(r"[ \t\r\n]*")
_TOKEN = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"?|([\[{])|([\]}])')


def load_decoded(body: bytes) -> Any:
    """Parse a response, with the text of each field "json" as the record's value.

    Converting a document would round its numbers, and one that exceeds Python's limits would fail the whole response.
    """
    text = body.decode("latin-1")  # one character for each byte
    scanner = json.JSONDecoder(parse_int=len, parse_float=len)
    parts, position = [], 0
    while field := _FIELD.search(text, position):
        parts.append(body[position : field.start()])
        position = _after_space(text, _end_of_document(scanner, text, _after_space(text, field.end())))
        if field[2]:  # The application's own fields may have any name.
            parts.append(body[field.start() : position])
            continue
        parts.append(b'"key_json":null' if field[1] else b'"encoding":"base64","value":"%s"' % b64encode(body[field.end() : position]))
    return json.loads(b"".join([*parts, body[position:]]))


def _after_space(text: str, start: int) -> int:
    space = _SPACE.match(text, start)
    return space.end() if space else start


def _end_of_document(scanner: json.JSONDecoder, text: str, start: int) -> int:
    try:
        return scanner.raw_decode(text, start)[1]
    except RecursionError:
        depth = 0
        for token in _TOKEN.finditer(text, start):
            depth += bool(token[1]) - bool(token[2])
            if depth == 0:
                return token.end()
        raise json.JSONDecodeError("the document is incomplete", text, start) from None
