package vfs

import "unsafe"

// pageCacher is a File whose use of the page cache can be tuned.
type pageCacher interface {
	bypassCache() bool
	startWriteback(off, n int64)
}

// uncachedAlign is the alignment of an uncached write's memory, offset and length.
const uncachedAlign = 4096

// BypassCache makes later writes to f skip the page cache (O_DIRECT), and reports whether the file system allows
// that. They still need Sync. Write whole 4 KiB pages from an AlignedBuffer, because any other write turns the
// cache back on. f must not be read afterwards.
func BypassCache(f File) bool {
	c, ok := f.(pageCacher)
	return ok && c.bypassCache()
}

// StartWriteback asks the disk to start on n written bytes at off, so that a later Sync has less to wait for.
// It is a hint: it makes nothing durable, and that Sync still reports a failed write.
func StartWriteback(f File, off, n int64) {
	if c, ok := f.(pageCacher); ok {
		c.startWriteback(off, n)
	}
}

// AlignedBuffer returns n zero bytes for writes after BypassCache.
func AlignedBuffer(n int) []byte { return aligned(n, uncachedAlign) }

// HugeBuffer returns an AlignedBuffer of 2 MiB, in one huge page if possible. The disk transfers it in one
// piece instead of 512, which makes large uncached writes up to 1.4 times as fast.
func HugeBuffer() []byte {
	const hugePage = 2 << 20
	b := aligned(hugePage, hugePage)
	adviseHugePage(b)
	return b
}

func aligned(n, to int) []byte {
	b := make([]byte, n+to)
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) % uintptr(to))
	return b[skip : skip+n : skip+n]
}

func (f *faultFile) bypassCache() bool { return BypassCache(f.inner) }

func (f *faultFile) startWriteback(off, n int64) { StartWriteback(f.inner, off, n) }
