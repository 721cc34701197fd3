package kv

import (
	"reflect"

	"github.com/dgraph-io/ristretto/v2/z"
)

// pooledBuffers is the capacity of Badger's pool.
const pooledBuffers = 8

// releaseBuffers empties the pool of buffers in which Badger builds tables. A merge fills the pool,
// and flushes then grow each buffer in turn to as much as four memtables. No option limits the pool, so
// this reads a private field. TestBuffersAreReleased fails if a new version of Badger changes it.
func (d *DB) releaseBuffers() {
	field := reflect.ValueOf(d.db).Elem().FieldByName("allocPool")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*z.AllocatorPool]() {
		return
	}
	pool := (*z.AllocatorPool)(field.UnsafePointer())
	for range pooledBuffers {
		pool.Get(0, "").Release()
	}
}
