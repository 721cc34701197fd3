//go:build unix && !race

package remoteread

import "syscall"

// mapMemory uses the heap if the kernel refuses another mapping.
func mapMemory(size int) []byte {
	buf, err := syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return make([]byte, size)
	}
	return buf
}

func unmapMemory(buf []byte) {
	_ = syscall.Munmap(buf) // it rejects a slice that Mmap has not returned
}
