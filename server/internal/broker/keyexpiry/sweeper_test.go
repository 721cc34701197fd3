package keyexpiry

import (
	"context"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// table is a log with one record in each batch.
type table struct {
	batches [][]byte
	values  map[string]expired
	failure error
	reads   int
}

func (l *table) put(key string, expiry int64, size int) {
	b, offset := record.NewBuilder(record.CodecNone), int64(len(l.batches))
	b.Reset(offset, 0)
	b.Append(0, []byte(key), make([]byte, size), []record.HeaderKV{{Key: partition.ExpiresAtHeader, Value: strconv.AppendInt(nil, expiry, 10)}})
	l.batches, l.values[key] = append(l.batches, b.Build(nil)), expired{key, offset, expiry}
}

func (l *table) Offsets() partition.Offsets {
	return partition.Offsets{HighWatermark: int64(len(l.batches))}
}
func (*table) SkipPermanent(offset int64) int64 { return offset }

func (l *table) ReadContext(_ context.Context, from int64, maxBytes int, _ partition.Isolation) (b []byte, _ partition.Offsets, _ error) {
	l.reads++
	for ; from < int64(len(l.batches)) && len(b) < maxBytes; from++ {
		b = append(b, l.batches[from]...)
	}
	return b, l.Offsets(), nil
}

func (l *table) Expire(_ context.Context, key []byte, offset, _ int64) error {
	if l.failure == nil && l.values[string(key)].offset == offset {
		delete(l.values, string(key))
	}
	return l.failure
}

func run(s *Sweeper, now, logBytes int64) {
	for more := s.Due(now); more; {
		more, _ = s.Step(context.Background(), now, logBytes)
	}
}

func TestExactlyTheExpiredKeysAreDeleted(t *testing.T) {
	rng, l := rand.New(rand.NewPCG(1, 1)), &table{values: map[string]expired{}}
	s, expiries := New(l), map[string]int64{}
	for now := int64(10 * retryMs); now < 300*retryMs; now += retryMs {
		for range rng.IntN(20) {
			key := strconv.Itoa(rng.IntN(1 << rng.IntN(10)))
			expiries[key] = now + rng.Int64N(60*retryMs) - 5*retryMs
			l.put(key, expiries[key], rng.IntN(4000))
		}
		if rng.IntN(50) == 0 {
			s = New(l)
		}
		l.failure = []error{nil, nil, partition.ErrKeyInTransaction, partition.ErrThrottled}[rng.IntN(4)]
		run(s, now, 1<<30)
		for key, expiry := range expiries {
			if _, live := l.values[key]; !live && expiry > now || live && expiry <= now && l.failure == nil {
				t.Fatalf("at %d, key %s with expiry time %d: live is %v", now, key, expiry, live)
			}
		}
	}
}

func TestSweeperReadsOnlyWhatIsDue(t *testing.T) {
	l := &table{values: map[string]expired{}}
	s := New(l)
	for i := range 1000 {
		l.put(strconv.Itoa(i), int64(100+i), 1000)
		run(s, 0, 1<<20)
	}
	l.reads = 0
	run(s, 99, 1<<20)
	run(s, 100, 1<<20)
	if len(s.blocks) > 10 || l.reads != 1 || len(l.values) != 999 {
		t.Errorf("%d blocks, %d reads, %d keys", len(s.blocks), l.reads, len(l.values))
	}
}
