//go:build unix

package main

import (
	"os"
	"syscall"
	"time"
)

// ownProcessGroup keeps Ctrl-C from reaching a job, and lets the worker signal the job's children.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func terminateGroup(leader *os.Process) error { return syscall.Kill(-leader.Pid, syscall.SIGTERM) }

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
