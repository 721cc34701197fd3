package partition

import (
	"errors"
	"math/bits"
	"math/rand/v2"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// The work per transaction is logarithmic, also while the high watermark stands still, as
// it does during the replay after a restart.
func TestWorkPerTransactionIsLogarithmic(t *testing.T) {
	const n = 20_000
	for name, c := range map[string]struct {
		open int           // transactions that are open at once
		pick func(int) int // selects the open transaction that ends next
	}{
		"one at a time":       {1, func(int) int { return 0 }},
		"beside a long one":   {2, func(n int) int { return n - 1 }},
		"many, oldest first":  {n / 2, func(int) int { return 0 }},
		"many, newest first":  {n / 2, func(n int) int { return n - 1 }},
		"many, in some order": {n / 2, rand.New(rand.NewPCG(1, 1)).IntN},
	} {
		var list []pendingTxn
		var open []int64
		var offset int64
		work := 0
		for began := 0; began < n || len(open) > 0; offset++ {
			if began < n && len(open) < c.open {
				var visited int
				list, visited = addPending(list, pendingTxn{first: offset, marker: NoOffset})
				open, began, work = append(open, offset), began+1, work+visited
				continue
			}
			i := c.pick(len(open))
			work += endPending(list, open[i], offset)
			open[i] = open[0]
			open = open[1:]
		}
		if limit := n * (2*bits.Len(n) + 5); work > limit {
			t.Errorf("%s: %d transactions visited %d entries, want at most %d", name, n, work, limit)
		}
	}
}

// replayTransaction replays one transactional record of a producer and, if end is set, a commit marker after it.
func replayTransaction(tb testing.TB, s *State, producer int64, end bool) {
	b := record.NewBuilder(record.CodecNone)
	b.SetTransactional()
	b.SetProducer(producer, 0, record.NoSequence)
	b.Append(1, nil, []byte("x"), nil)
	batches := [][]byte{b.Build(nil)}
	if end {
		m := record.Marker{ProducerID: producer, Commit: true, Number: record.TxnNumber{Offset: s.End() + 1}, First: s.End()}
		batches = append(batches, m.Batch(1))
	}
	for _, batch := range batches {
		record.Place(batch, s.End(), 0)
		h, err := record.ParseHeader(batch)
		if err == nil {
			err = s.Replay(1, batch, &h, nil, 0)
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
}

func TestEndedTransactionsDoNotPileUpBehindAnOpenOne(t *testing.T) {
	s := New(1, DefaultConfig(), Limits{})
	replayTransaction(t, s, 1, false)
	for range 1000 {
		replayTransaction(t, s, 2, true)
	}
	if n := cap(s.undecided); n > 8 {
		t.Errorf("the list has room for %d transactions while one is open", n)
	}
	replayTransaction(t, s, 1, true)
	s.Apply(Leadership{Leader: 1, LeaderEpoch: 1, Replicas: []int32{1}, ISR: []int32{1}})
	s.Flushed(s.End())
	if got := s.LastStable(); got != s.End() || s.undecided != nil {
		t.Errorf("last stable offset %d with %d entries left, want %d and none", got, len(s.undecided), s.End())
	}
}

// LastStable and OpenTransactions must agree with a model that keeps every transaction, however far the
// high watermark lags behind the log end.
func TestLastStableMatchesTheModel(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 3))
		s := leaderState(DefaultConfig(), Limits{})
		var all []*pendingTxn
		open := map[int64]*pendingTxn{}
		for range 150 {
			id := random.Int64N(6)
			switch x := open[id]; {
			case random.IntN(6) == 0:
				s.Flushed(s.hw + random.Int64N(s.End()-s.hw+1))
			case x == nil:
				h := record.Header{ProducerID: id, Count: 1, BaseSequence: record.NoSequence, Attributes: 1 << 4}
				open[id] = &pendingTxn{first: s.StageBatch(1, &h, 1, nil), marker: NoOffset}
				all = append(all, open[id])
			default:
				m := record.Marker{ProducerID: id}
				x.marker = s.StageMarker(1, &m)
				delete(open, id)
				want := s.End()
				for _, other := range open {
					want = min(want, other.first)
				}
				if m.Stable != want {
					t.Fatalf("seed %d: the marker has stable offset %d, want %d", seed, m.Stable, want)
				}
			}
			want := s.hw
			for _, x := range all {
				if x.marker == NoOffset || x.marker >= s.hw {
					want = min(want, x.first)
				}
			}
			if got, list := s.LastStable(), s.OpenTransactions(10); got != want || len(list) != len(open) {
				t.Fatalf("seed %d: last stable offset %d, %d open; want %d, %d", seed, got, len(list), want, len(open))
			}
		}
	}
}

func TestSnapshotWithImpossibleTransactionsIsRejected(t *testing.T) {
	s := New(1, DefaultConfig(), Limits{})
	replayTransaction(t, s, 1, false)
	replayTransaction(t, s, 2, false)
	for _, first := range []int64{0, s.End()} {
		sn := s.Snapshot(1)
		sn.producers[1].txnFirst = first
		if err := New(1, DefaultConfig(), Limits{}).Restore(sn.Encode()); !errors.Is(err, ErrSnapshot) {
			t.Errorf("second transaction at offset %d: %v, want ErrSnapshot", first, err)
		}
	}
}

// BenchmarkReplayTransactions replays 300,000 transactions, about as many as a log holds between two snapshots.
func BenchmarkReplayTransactions(b *testing.B) {
	for b.Loop() {
		s := New(1, DefaultConfig(), Limits{})
		for range 300_000 {
			replayTransaction(b, s, 1, true)
		}
	}
}
