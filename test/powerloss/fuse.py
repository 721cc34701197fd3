"""The part of the FUSE protocol (linux/fuse.h) that serves one file of a fixed size to a loop device."""

import contextlib
import ctypes
import errno
import os
import stat
import struct
from enum import IntEnum
from pathlib import Path
from typing import Protocol

VERSION = (7, 31)
MODE = stat.S_IFREG | 0o600
SECTOR_BYTES = 512
PAGE_BYTES = 4096
MAX_WRITE_BYTES = 1 << 20
MAX_REQUEST_BYTES = MAX_WRITE_BYTES + 2 * PAGE_BYTES
MAX_BACKGROUND_REQUESTS = 16
CONGESTION_THRESHOLD = 12
MAX_NAME_BYTES = 255
ATTRIBUTES_VALID_SECONDS = 3600
FUSE_ROOT_ID = 1
FUSE_BIG_WRITES = 1 << 5
FUSE_MAX_PAGES = 1 << 22
FOPEN_DIRECT_IO = 1 << 0

# The layouts skip the fields that this server ignores or leaves zero.
IN_HEADER = struct.Struct("=4xIQ24x")  # opcode, unique
IO_IN = struct.Struct("=8xQI20x")  # offset, size
OUT_HEADER = struct.Struct("=IiQ")  # len, error, unique
INIT_OUT = struct.Struct("=II4xIHHI4xH34x")  # major, minor, flags, max_background, congestion_threshold, max_write, max_pages
ATTR_OUT = struct.Struct("=Q8xQQQ36xII12xI4x")  # attr_valid, ino, size, blocks, mode, nlink, blksize
OPEN_OUT = struct.Struct("=8xI4x")  # open_flags
WRITE_OUT = struct.Struct("=I4x")  # size
STATFS_OUT = struct.Struct("=Q32xIII28x")  # blocks, bsize, namelen, frsize


class Opcode(IntEnum):
    FORGET = 2
    GETATTR = 3
    SETATTR = 4
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    FSYNC = 20
    FLUSH = 25
    INIT = 26
    INTERRUPT = 36
    DESTROY = 38
    BATCH_FORGET = 42


class Device(Protocol):
    """The contents of the file."""

    size: int

    def read(self, offset: int, length: int) -> bytes: ...
    def write(self, offset: int, data: bytes) -> None: ...
    def flush(self) -> None: ...


def mount(file: Path) -> int:
    """Mounts a FUSE file over an existing file, and returns the connection on which the kernel sends its requests."""
    connection = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
    options = f"fd={connection},rootmode={MODE:o},user_id=0,group_id=0"
    if ctypes.CDLL(None, use_errno=True).mount(b"disk", bytes(file), b"fuse", ctypes.c_ulong(0), options.encode()):
        code = ctypes.get_errno()
        os.close(connection)
        raise OSError(code, f"mount the FUSE file: {os.strerror(code)}", file)
    return connection


def serve_request(connection: int, device: Device) -> bool:
    """Serves the next request, if there is any. Returns False once the file is unmounted."""
    try:
        request = os.read(connection, MAX_REQUEST_BYTES)
    except BlockingIOError:  # The sender of the request was killed.
        return True
    except OSError as error:
        if error.errno == errno.ENODEV:
            return False
        raise
    opcode, unique = IN_HEADER.unpack_from(request)
    if opcode not in (Opcode.FORGET, Opcode.BATCH_FORGET, Opcode.INTERRUPT):
        reply = _execute(opcode, request[IN_HEADER.size :], device)
        status, body = (-errno.ENOSYS, b"") if reply is None else (0, reply)
        with contextlib.suppress(FileNotFoundError):  # The kernel no longer waits for the reply.
            os.writev(connection, [OUT_HEADER.pack(OUT_HEADER.size + len(body), status, unique), body])
    return True


def _execute(opcode: int, body: bytes, device: Device) -> bytes | None:
    """Returns the body of the reply, or None if the operation is not implemented."""
    match opcode:
        case Opcode.READ:
            return device.read(*IO_IN.unpack_from(body))
        case Opcode.WRITE:
            offset, length = IO_IN.unpack_from(body)
            device.write(offset, body[IO_IN.size : IO_IN.size + length])
            return WRITE_OUT.pack(length)
        case Opcode.FSYNC:  # A loop device turns a flush of the disk's cache into an fsync of its file.
            device.flush()
            return b""
        case Opcode.INIT:
            limits = MAX_BACKGROUND_REQUESTS, CONGESTION_THRESHOLD, MAX_WRITE_BYTES, MAX_WRITE_BYTES // PAGE_BYTES
            return INIT_OUT.pack(*VERSION, FUSE_BIG_WRITES | FUSE_MAX_PAGES, *limits)
        case Opcode.GETATTR | Opcode.SETATTR:
            return ATTR_OUT.pack(ATTRIBUTES_VALID_SECONDS, FUSE_ROOT_ID, device.size, device.size // SECTOR_BYTES, MODE, 1, PAGE_BYTES)
        case Opcode.OPEN:  # A page cache of the file would keep the writes that a cut has undone.
            return OPEN_OUT.pack(FOPEN_DIRECT_IO)
        case Opcode.STATFS:
            return STATFS_OUT.pack(device.size // PAGE_BYTES, PAGE_BYTES, MAX_NAME_BYTES, PAGE_BYTES)
        case Opcode.RELEASE | Opcode.FLUSH | Opcode.DESTROY:
            return b""
    return None
