//go:build !unix

package proc

import "io/fs"

// allocated is a file's size where the system does not tell more.
func allocated(info fs.FileInfo) int64 { return info.Size() }
