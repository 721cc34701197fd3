package replica

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// keyTable writes keys to a replica on a real store, which hides aborted batches.
type keyTable struct {
	t *testing.T
	*disk
	ends int64
}

func (k *keyTable) wait(p *Pending, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	res, err := p.Wait(k.t.Context())
	return res.Offset, err
}

func (k *keyTable) must(offset int64, err error) int64 {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
	return offset
}

// put writes a key on the condition that its last write is at offset match, or unconditionally if match is NoOffset.
func (k *keyTable) put(key string, match int64) (int64, error) {
	a := kv(key, &key)
	a.Cond.IfKeyOffset = match
	return k.wait(k.r.BeginRecord(a))
}

func (k *keyTable) transact(producer int64, key string) int64 {
	b := record.NewBuilder(record.CodecNone)
	b.SetProducer(producer, 0, record.NoSequence)
	b.SetTransactional()
	b.Append(1, []byte(key), []byte("v"), nil)
	a := partition.BatchAppend{
		Batch: b.Build(nil), Cond: partition.NoConditions, Transaction: &partition.Transaction{Number: &record.TxnNumber{Offset: k.ends}},
	}
	a.Header, _ = record.ParseHeader(a.Batch)
	return k.must(k.wait(k.r.BeginBatch(a)))
}

func (k *keyTable) end(producer int64, commit bool) {
	k.ends++
	k.must(k.wait(k.r.Mark(record.Marker{ProducerID: producer, Commit: commit, Number: record.TxnNumber{Offset: k.ends}})))
}

// has checks that both Key and KeysFrom return the wanted offset for each key.
func (k *keyTable) has(want map[string]int64) {
	k.t.Helper()
	var keys [][]byte
	for key, offset := range want {
		if got, _, err := k.r.Key(k.t.Context(), []byte(key)); err != nil || got != offset {
			k.t.Fatalf("key %s is at %d, %v; want %d", key, got, err, offset)
		}
		keys = append(keys, []byte(key))
	}
	found, err := k.r.KeysFrom(k.t.Context(), 0, keys)
	if err != nil {
		k.t.Fatal(err)
	}
	for i, key := range keys {
		if found[i].Offset != want[string(key)] {
			k.t.Fatalf("key %s is listed at %d, want %d", key, found[i].Offset, want[string(key)])
		}
	}
}

// Key lookups and conditional writes keep working while a transaction is open, whether or not its keys fit
// in the key index.
func TestKeysBesideAnOpenTransaction(t *testing.T) {
	for _, limit := range []int{2, 100} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("limit=%d,restart=%v", limit, restart), func(t *testing.T) {
				fs := vfs.NewMem()
				k := &keyTable{t: t, disk: openDisk(t, fs, "data", 1, compacted(limit))}
				defer func() { k.close() }()
				want, later := map[string]int64{"aborted": partition.NoOffset}, map[string]int64{}
				want["t0"] = k.must(k.put("t0", partition.NoOffset))
				k.has(want)
				for _, key := range []string{"t0", "t1", "t2", "t3"} {
					later[key] = k.transact(1, key)
				}
				want["t1"], want["t2"] = partition.NoOffset, partition.NoOffset
				for _, key := range []string{"t3", "a", "b", "c"} {
					want[key] = k.must(k.put(key, partition.NoOffset))
				}
				delete(later, "t3") // the non-transactional write of t3 is later, so it wins even after the commit
				k.transact(2, "aborted")
				k.transact(2, "a")
				k.end(2, false)
				want["committed"] = k.transact(2, "committed")
				k.end(2, true)
				if restart {
					k.close()
					k.disk = openDisk(t, fs, "data", 2, compacted(limit))
				}
				k.has(want)
				for _, key := range []string{"a", "t3", "committed"} {
					want[key] = k.must(k.put(key, want[key]))
				}
				if _, err := k.put("t0", want["t0"]); !errors.Is(err, partition.ErrKeyInTransaction) {
					t.Fatalf("a condition on a key of the transaction: %v", err)
				}
				k.has(want)
				k.end(1, true)
				for key, offset := range later {
					want[key] = offset
				}
				k.has(want)
				k.must(k.put("t0", want["t0"]))
			})
		}
	}
}
