package keyindex

import (
	"encoding/binary"
	"strconv"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
)

// BenchmarkAgainstBadger stores the same entries both ways, and reports Badger's costs over those of the files. Only
// the files' times include reading the log and the ten records.
func BenchmarkAgainstBadger(b *testing.B) {
	const records, keys, lookups = 2_000_000, 200_000, 20_000
	timed := func(n int, fn func(i int, key []byte)) float64 {
		start := time.Now()
		for i := range n {
			fn(i, strconv.AppendInt(nil, int64(i%keys), 10))
		}
		return time.Since(start).Seconds()
	}
	for b.Loop() {
		f, dir := newFixture(b, plog.Config{}, Tuning{}), b.TempDir()
		f.o.FS, f.o.Dir, f.o.OpenFiles = vfs.OS(), b.TempDir(), 64
		f.open()
		f.load(records, keys)
		f.compact()
		db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(16 << 20).WithBlockCacheSize(16 << 20))
		f.must(err)
		prefix := func(key []byte) []byte { return binary.BigEndian.AppendUint32(nil, f.x.set.hash(key)) }
		batch := db.NewWriteBatch()
		build := timed(records, func(i int, key []byte) {
			position := binary.LittleEndian.AppendUint64(nil, uint64(positionOf(i%200*32, uint32(i), key)))[:6]
			if err := batch.Set(binary.BigEndian.AppendUint32(prefix(key), uint32(i)), position); err != nil {
				b.Fatal(err)
			}
		})
		f.must(batch.Flush())
		b.ReportMetric(build/timed(1, func(int, []byte) { f.settle() }), "build-ratio")
		txn := db.NewTransaction(false)
		find := timed(lookups, func(_ int, key []byte) {
			it := txn.NewIterator(badger.IteratorOptions{Prefix: prefix(key)})
			for it.Rewind(); it.Valid(); {
				it.Next()
			}
			it.Close()
		})
		b.ReportMetric(find/timed(lookups, func(_ int, key []byte) {
			_, err := f.x.Read(b.Context(), Query{Key: key, To: records, MaxBytes: 1 << 20})
			f.must(err)
		}), "lookup-ratio")
		txn.Discard()
		f.must(db.Close())
		var size int64
		for _, info := range f.x.set.readDir(dir) {
			size += info.Size
		}
		b.ReportMetric(float64(size)/float64(f.x.set.Bytes()), "size-ratio")
	}
}
