//go:build unix

package main

import (
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ownProcessGroup keeps Ctrl-C from reaching a job, and lets the worker signal the job's children.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func terminateGroup(leader *os.Process) error { return syscall.Kill(-leader.Pid, syscall.SIGTERM) }

// hasNoReader reports whether w is a pipe or socket whose other end is closed.
func hasNoReader(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}

// unlinkedFile returns a file without a name that contains data, or nil if none can be written.
func unlinkedFile(data []byte) *os.File {
	f, err := os.CreateTemp("", "chronik-job-")
	if err != nil {
		return nil
	}
	if err = os.Remove(f.Name()); err == nil {
		_, err = f.WriteAt(data, 0)
	}
	if err != nil {
		_ = f.Close()
		return nil
	}
	return f
}

// killGroup waits for the children of a job that has exited, and kills those that remain at the deadline.
func killGroup(leader *os.Process, deadline time.Time) {
	const interval = 20 * time.Millisecond
	for syscall.Kill(-leader.Pid, 0) == nil {
		if time.Now().After(deadline) {
			_ = syscall.Kill(-leader.Pid, syscall.SIGKILL) // fails only if they have just exited
			return
		}
		time.Sleep(interval)
	}
}
