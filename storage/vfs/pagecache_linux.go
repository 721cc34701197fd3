package vfs

import "golang.org/x/sys/unix"

func (f *osFile) bypassCache() bool { return f.setUncached(true) }

// setUncached sets or clears O_DIRECT, and reports whether it succeeded.
func (f *osFile) setUncached(on bool) bool {
	err := onFD(f.f, "fcntl", func(fd int) error {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		if err != nil {
			return err
		}
		if flags &^= unix.O_DIRECT; on {
			flags |= unix.O_DIRECT
		}
		_, err = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags)
		return err
	})
	return err == nil
}

// startWriteback must not pass a SYNC_FILE_RANGE_WAIT flag. With one, the kernel would report a failed write
// here, and not again to the next fdatasync.
func (f *osFile) startWriteback(off, n int64) {
	_ = onFD(f.f, "sync_file_range", func(fd int) error { return unix.SyncFileRange(fd, off, n, unix.SYNC_FILE_RANGE_WRITE) })
}

// adviseHugePage asks for a huge page behind b, which must be unused. The small pages that it may have are dropped.
func adviseHugePage(b []byte) {
	if unix.Madvise(b, unix.MADV_HUGEPAGE) == nil {
		_ = unix.Madvise(b, unix.MADV_DONTNEED)
	}
}
