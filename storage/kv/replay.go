package kv

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// prepareLogs handles the logs left by a crash that Badger could not open with o.
func prepareLogs(o Options, lost *atomic.Pointer[string]) error {
	files, err := os.ReadDir(o.Dir)
	if err != nil {
		return err
	}
	replay, logs := false, 0
	for _, file := range files {
		ext := filepath.Ext(file.Name())
		if ext != ".mem" && ext != ".vlog" {
			continue
		}
		info, err := file.Info()
		if err != nil {
			return err
		}
		name := filepath.Join(o.Dir, file.Name())
		switch {
		case info.Size() == 0:
			// A log is briefly empty while Badger creates or deletes it.
			err = os.Remove(name)
		case ext == ".mem":
			logs++
			if !replay && o.MemTable > 0 && o.MemTable < memTable {
				replay, err = mayOverflow(name, info.Size(), o.MemTable)
			}
		}
		if err != nil {
			return err
		}
	}
	if !replay && logs <= flushQueue {
		return nil
	}
	// Badger exits the process if a log overflows its memtable. It also waits until all logs are in its flush
	// queue, which is forever if level 0 is full. Closing turns the logs into tables even then.
	o.MemTable = max(o.MemTable, memTable)
	b, err := badger.Open(settings(o, lost).WithNumMemtables(len(files)))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return b.Close()
}

// mayOverflow reports whether a log may be that of a larger memtable. A log is created with twice its
// memtable's size and ends in zeros, until a replay truncates it to its entries.
func mayOverflow(name string, size, memTable int64) (bool, error) {
	if size != 2*memTable {
		return true, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	var end, zeros [64]byte
	_, err = f.ReadAt(end[:], size-int64(len(end)))
	return end != zeros, err
}
