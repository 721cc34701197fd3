//go:build !unix

package remoteread

func mapMemory(size int) []byte { return make([]byte, size) }

func unmapMemory([]byte) {}
