package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// shrinkSyncBytes is how much Shrink cuts between two syncs. A file system with a journal discards freed blocks
// when it commits, so it would otherwise join many steps.
const shrinkSyncBytes = 8 << 20

var _ Gradual = osFS{}

// WriteBack uses descriptors of its own, because the kernel reports a failed write only once to each.
func (osFS) WriteBack(ranges []Range) error {
	files := make([]*os.File, len(ranges))
	for i, r := range ranges {
		f, err := os.Open(r.Name)
		if err != nil {
			continue
		}
		defer f.Close()
		files[i] = f
		if len(ranges) > 1 { // let the disk work on all ranges at once
			_ = syncRange(f, r, unix.SYNC_FILE_RANGE_WRITE)
		}
	}
	for i, f := range files {
		if f == nil {
			continue
		}
		if err := syncRange(f, ranges[i], unix.SYNC_FILE_RANGE_WRITE_AND_WAIT); err != nil {
			return SyncFailed(f.Name(), err)
		}
	}
	return nil
}

func syncRange(f *os.File, r Range, flags int) error {
	return onFD(f, "sync_file_range", func(fd int) error {
		err := unix.SyncFileRange(fd, r.Offset, r.Bytes, flags)
		if err == unix.ENOSYS || err == unix.EPERM || err == unix.EOPNOTSUPP || err == unix.EINVAL {
			return nil // a sandbox or file system lacks the call, and nothing was written
		}
		return err
	})
}

func (osFS) Shrink(name string, n int64) (left int64) {
	fd, err := unix.Open(name, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	// The kernel grants a write lease only to the sole descriptor of a file.
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return 0
	}
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Nlink != 1 {
		return 0
	}
	left = max(st.Size-n, 0)
	if unix.Ftruncate(fd, left) != nil {
		return 0
	}
	if left/shrinkSyncBytes != st.Size/shrinkSyncBytes {
		_ = unix.Fdatasync(fd) // the contents no longer matter
	}
	return left
}
