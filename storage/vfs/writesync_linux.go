//go:build amd64 || arm64

package vfs

import (
	"io/fs"
	"syscall"
	"unsafe"
)

// In an ordinary system call, a goroutine keeps its processor until the runtime's monitor takes it away. A few
// concurrent syncs then occupy all processors, and delay the network by up to milliseconds. entersyscallblock gives
// the processor away at once. The Go project keeps both functions available for this use (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// blockingWriteSync calls pwrite, and then fdatasync if all bytes were written. The stack must not grow between the
// runtime's two functions.
//
//go:nosplit
//go:norace
func blockingWriteSync(fd uintptr, p *byte, size, off uintptr) (written bool, errno syscall.Errno) {
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PWRITE64, fd, uintptr(unsafe.Pointer(p)), size, off, 0, 0)
	written = errno == 0 && n == size
	if written {
		_, _, errno = syscall.RawSyscall6(syscall.SYS_FDATASYNC, fd, 0, 0, 0, 0, 0)
	}
	exitsyscall()
	return written, errno
}

func (f *osFile) writeSync(name string, p []byte, off int64) (done bool, err error) {
	var written bool
	var errno syscall.Errno
	err = onFD(f.f, "write", func(fd int) error {
		written, errno = blockingWriteSync(uintptr(fd), unsafe.SliceData(p), uintptr(len(p)), uintptr(off))
		return nil
	})
	switch {
	case err != nil, written && errno == 0:
		return true, err
	case errno == syscall.EINTR, !written && (errno == 0 || errno == syscall.EINVAL): // WriteAt and Sync handle these
		return false, nil
	case written:
		return true, SyncFailed(name, &fs.PathError{Op: "fdatasync", Path: f.f.Name(), Err: errno})
	}
	return true, &fs.PathError{Op: "write", Path: f.f.Name(), Err: errno}
}
