//go:build !unix || race

package remoteread

// mapMemory uses the heap, which is also the only memory that the race detector watches.
func mapMemory(size int) []byte { return make([]byte, size) }

func unmapMemory([]byte) {}
