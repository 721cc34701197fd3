//go:build !linux

package kv

// releaseTables leaves it to the system to reclaim the pages of mapped tables.
func (d *DB) releaseTables() error { return nil }
