package vfs

// Gradual is what an FS may offer to split large writes and deletions into small steps. A sync waits for all that
// is ahead of it on the disk, so one large step delays the syncs of every file.
type Gradual interface {
	// WriteBack sends the changed bytes in these ranges to the disk and waits for them, so that a later Sync has
	// less to do. It makes nothing durable, and that Sync still reports a failed write. Missing files are skipped.
	WriteBack(ranges []Range) error
	// Shrink cuts up to n bytes from the end of a file that is about to be removed, and returns its new size. It
	// returns 0 and changes nothing if someone else may read the file, through a descriptor or another name.
	Shrink(name string, n int64) (left int64)
}

// Range is Bytes bytes at Offset in a file.
type Range struct {
	Name          string
	Offset, Bytes int64
}
