//go:build !linux

package check

import "syscall"

func exitsWithParent() *syscall.SysProcAttr { return nil }
