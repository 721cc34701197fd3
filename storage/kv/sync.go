package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"runtime"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/storage/vfs"
)

// activeLog is the write-ahead log to which Badger appends. Badger's own sync of a transaction takes twice
// as long as a sync of this file, because it also syncs the value log, which is empty.
type activeLog struct {
	fs     vfs.FS
	dir    string
	number int
	file   vfs.File
}

func (l *activeLog) name(number int) string { return path.Join(l.dir, fmt.Sprintf("%05d.mem", number)) }

// open finds the log that Badger has created at its start, which has the highest number.
func (l *activeLog) open() error {
	files, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return err
	}
	for _, file := range files {
		digits, isLog := strings.CutSuffix(file.Name, ".mem")
		if number, err := strconv.Atoi(digits); isLog && err == nil {
			l.number = max(l.number, number)
		}
	}
	l.file, err = l.fs.Open(l.name(l.number))
	return err
}

// sync must follow each transaction. Badger begins the next log only before a transaction, so the
// newest log has all of it.
func (l *activeLog) sync() error {
	next, err := l.fs.Open(l.name(l.number + 1))
	switch {
	case err == nil:
		full := l.file
		l.file, l.number = next, l.number+1
		if err := full.Close(); err != nil {
			return err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return vfs.SyncFailed(l.name(l.number), l.file.Sync())
}

// sync makes the batch that was just committed durable.
func (d *DB) sync(b *Batch) error {
	// Linux syncs the mapped pages of a file through any descriptor. A value reaches the value log
	// only if the memtable is small.
	if runtime.GOOS == "linux" && int64(b.longest+sealSize) < d.db.Opts().ValueThreshold {
		return d.log.sync()
	}
	return d.db.Sync()
}
