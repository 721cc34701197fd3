"""Runs a program whose syncs succeed without doing anything: nosync.py PROGRAM [ARGUMENT...]."""

import ctypes
import os
import platform
import struct
import sys

PR_SET_SECCOMP = 22
PR_SET_NO_NEW_PRIVS = 38
SECCOMP_MODE_FILTER = 2
SECCOMP_RET_ALLOW = 0x7FFF0000
SECCOMP_RET_ERRNO = 0x00050000  # The low bits are the error number, and 0 makes the skipped call succeed.
SECCOMP_DATA_NR_OFFSET = 0
BPF_LOAD_WORD = 0x20
BPF_JUMP_IF_EQUAL = 0x15
BPF_RETURN = 0x06
SOCK_FILTER = struct.Struct("HBBI")  # code, instructions to skip if true, instructions to skip if false, operand
SOCK_FPROG = struct.Struct("HP")  # number of instructions, their address


def sync_calls() -> dict[str, int]:
    """Returns the numbers of the system calls on this machine."""
    return {
        "x86_64": {"fsync": 74, "fdatasync": 75, "msync": 26, "syncfs": 306},
        "aarch64": {"fsync": 82, "fdatasync": 83, "msync": 227, "syncfs": 267},
    }[platform.machine()]


def disable_syncs() -> None:
    """Installs a seccomp filter, which the programs that this process executes inherit."""
    calls = sync_calls().values()
    instructions = [
        SOCK_FILTER.pack(BPF_LOAD_WORD, 0, 0, SECCOMP_DATA_NR_OFFSET),
        *(SOCK_FILTER.pack(BPF_JUMP_IF_EQUAL, len(calls) - index, 0, call) for index, call in enumerate(calls)),
        SOCK_FILTER.pack(BPF_RETURN, 0, 0, SECCOMP_RET_ALLOW),
        SOCK_FILTER.pack(BPF_RETURN, 0, 0, SECCOMP_RET_ERRNO),
    ]
    code = ctypes.create_string_buffer(b"".join(instructions))
    program = ctypes.create_string_buffer(SOCK_FPROG.pack(len(instructions), ctypes.addressof(code)))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int] + 4 * [ctypes.c_ulong]
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program), 0, 0):
        raise OSError(ctypes.get_errno(), "install the seccomp filter")


if __name__ == "__main__":
    disable_syncs()
    os.execv(sys.argv[1], sys.argv[1:])
