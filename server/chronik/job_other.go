//go:build !unix

package main

import (
	"io"
	"os"
	"syscall"
	"time"
)

// Without process groups and SIGTERM, stopping a job kills its process immediately and leaves its children.

func ownProcessGroup() *syscall.SysProcAttr { return nil }

func terminateGroup(leader *os.Process) error { return leader.Kill() }

func hasNoReader(io.Writer) bool { return false }

func unlinkedFile([]byte) *os.File { return nil }

func killGroup(*os.Process, time.Time) {}
