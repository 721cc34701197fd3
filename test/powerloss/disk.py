"""A kernel file system whose power can be cut. It is on a loop device over the FUSE file of a drive."""

import contextlib
import multiprocessing
import os
import random
import signal
import subprocess
from multiprocessing.connection import Connection
from pathlib import Path

import fuse
from drive import Drive, Order
from waiting import TIMEOUT_SECONDS, polls

IMAGE_BYTES = 3000 << 20
FLUSH_WAIT_SECONDS = 1
CONTROL_COMMIT_SECONDS = 600  # By default, ext4 commits its journal every five seconds without a sync.


def run(*command: str | Path) -> str:
    """Returns the output of a program that must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    if done.returncode:
        raise RuntimeError(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
    return done.stdout.strip()


def isolate_mounts() -> int:
    """Moves this process to a mount namespace of its own, and returns a descriptor of the previous namespace.

    No other program can then keep a disk busy, and the kernel removes the mounts even if this process is killed.
    """
    previous = os.open("/proc/self/ns/mnt", os.O_RDONLY)
    os.unshare(os.CLONE_NEWNS)
    run("mount", "--make-rprivate", "/")
    return previous


class Disk:
    """Creates an image with an empty file system, and mounts it on a new directory. The stack `cleanup` unmounts it."""

    def __init__(self, directory: Path, file_system: str, seed: int, outer_namespace: int, cleanup: contextlib.ExitStack) -> None:
        self.directory = directory
        self._file_system = file_system
        self._image = directory.with_suffix(".img")
        self._fuse_file = directory.with_suffix(".fuse")
        directory.mkdir()
        self._fuse_file.touch(exist_ok=False)
        with self._image.open("xb") as image:
            image.truncate(IMAGE_BYTES)
        run(f"mkfs.{file_system}", "-q", self._image)

        connection = fuse.mount(self._fuse_file)
        cleanup.callback(run, "umount", "--lazy", "--no-canonicalize", self._fuse_file)
        self._orders, orders = multiprocessing.Pipe()
        drive = multiprocessing.get_context("fork").Process(target=self._serve, args=(connection, orders, seed, outer_namespace))
        drive.start()
        cleanup.callback(drive.join)
        cleanup.callback(drive.kill)
        os.close(connection)
        orders.close()
        cleanup.callback(self._unmount)
        self._mount()

    def _serve(self, connection: int, orders: Connection, seed: int, outer_namespace: int) -> None:
        """Runs in the drive's process, which must outlive the file system."""
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        self._orders.close()
        drive = Drive(self._image, orders, random.Random(seed))
        # The last process of a namespace unmounts its file systems, for which this process would wait for itself.
        os.setns(outer_namespace, os.CLONE_NEWNS)
        with contextlib.suppress(EOFError, ConnectionError):
            drive.serve(connection)

    def _mount(self) -> None:
        run("mount", "-t", self._file_system, "-o", "loop", self._fuse_file, self.directory)

    def _unmount(self) -> None:
        if self.directory.is_mount():
            run("umount", self.directory)
        for _ in polls("the loop device to be detached"):  # Until then, the device's cache has writes that a cut undoes.
            if not run("losetup", "--associated", self._fuse_file):
                return

    def begin_control(self, *, lying: bool) -> None:
        """Syncs an ext4 disk, and makes a cut return it to the last sync that took effect.

        That state is intact, so the nodes start, and it is left to the checks to notice what is missing.
        """
        run("mount", "-o", f"remount,commit={CONTROL_COMMIT_SECONDS}", self.directory)
        run("sync", "--file-system", self.directory)
        self._orders.send(Order.KEEP_NOTHING)
        if lying:
            self._orders.send(Order.LIE)

    def begin_cut(self, at_flush: bool) -> None:
        self._orders.send(Order.CUT_AT_FLUSH if at_flush else Order.CUT)

    def await_cut(self) -> None:
        """Returns when the drive no longer responds."""
        if not self._orders.poll(FLUSH_WAIT_SECONDS):
            self._orders.send(Order.CUT)
        self._reply()

    def release(self) -> None:
        """Lets the requests of a killed node finish, without which its process cannot end."""
        self._orders.send(Order.RELEASE)

    def power_on(self) -> bool:
        """Mounts what has survived the cut. Returns whether the drive has kept only a part of its cached writes."""
        self._unmount()
        self._orders.send(Order.POWER_ON)
        torn = bool(self._reply())
        self._mount()
        return torn

    def _reply(self) -> object:
        if not self._orders.poll(TIMEOUT_SECONDS):
            raise TimeoutError(f"the drive of {self.directory} did not reply within {TIMEOUT_SECONDS} s")
        return self._orders.recv()
