package segment

import (
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

const canMap = true

// mapCached maps a part of a file. It returns nil after any failure, or if the page cache lacks one of the pages.
func mapCached(name string, at int64, size int) []byte {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	window, err := unix.Mmap(fd, at, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil
	}
	pages := make([]byte, (size-1)/os.Getpagesize()+1)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&window[0])), uintptr(size), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 || slices.ContainsFunc(pages, func(state byte) bool { return state&1 == 0 }) {
		unmap(window)
		return nil
	}
	return window
}

func unmap(window []byte) {
	_ = unix.Munmap(window) // This fails only for nil.
}
