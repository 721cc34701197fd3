package check

import "syscall"

// exitsWithParent also stops a server when the test is killed or times out.
func exitsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
