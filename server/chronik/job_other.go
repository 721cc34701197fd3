//go:build !unix

package main

import (
	"os"
	"syscall"
	"time"
)

// Without process groups and SIGTERM, stopping a job kills its process immediately and leaves its children.

func ownProcessGroup() *syscall.SysProcAttr { return nil }

func terminateGroup(leader *os.Process) error { return leader.Kill() }

func killGroup(*os.Process, time.Time) {}
