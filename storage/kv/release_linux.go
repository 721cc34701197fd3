package kv

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
)

// releaseTables takes the pages of the tables out of the process's resident memory. Badger writes and
// reads tables through mappings, so all of them would stay resident. The pages remain in the page cache.
func (d *DB) releaseTables() error {
	dir, err := filepath.Abs(d.dir)
	if err != nil {
		return err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	// The advice would erase other memory that took the address of a deleted table. An iterator keeps
	// its tables mapped, and it has those that exist both before and after its creation.
	before := map[uint64]bool{}
	for _, t := range d.db.Tables() {
		before[t.ID] = true
	}
	if len(before) == 0 {
		return nil
	}
	txn := d.db.NewTransaction(false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	pinned := map[string]bool{}
	for _, t := range d.db.Tables() {
		pinned[table.NewFilename(t.ID, dir)] = before[t.ID]
	}

	// Badger does not expose the addresses.
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	for line := range strings.SplitSeq(string(mappings), "\n") {
		name := strings.IndexByte(line, '/')
		if name < 0 || !pinned[line[name:]] {
			continue
		}
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
			return err
		}
		if _, _, errno := syscall.Syscall(syscall.SYS_MADVISE, from, to-from, syscall.MADV_DONTNEED); errno != 0 {
			return errno
		}
	}
	return nil
}
