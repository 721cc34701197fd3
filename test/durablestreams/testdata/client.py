"""Does the same as client.mjs with the official Python client: python client.py URL COUNT"""

import os
import sys
import threading
from itertools import islice

from durable_streams import DurableStream, stream

url, count = sys.argv[1], int(sys.argv[2])
input_ended = threading.Event()


def fail(error):
    threading.__excepthook__(error)
    os._exit(1)


def await_input():
    sys.stdin.read()
    input_ended.set()


def write():
    for number in range(count):
        input_ended.wait(0.003 if number < count - 1 else None)
        handle.append({"n": number})


def follow():
    with stream(url) as response:
        for message in islice(response.iter_json(), count):
            print(message["n"], flush=True)


handle = DurableStream.create(url, content_type="application/json")
threading.excepthook = fail
for work in (write, follow, await_input):
    threading.Thread(target=work).start()
