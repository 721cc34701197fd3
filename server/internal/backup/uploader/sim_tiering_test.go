package uploader

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/sim"
)

// tieringCounts shows which situations the seeds have reached.
type tieringCounts struct{ batches, aborted, inherited, fenced, restarts int }

// simulateTiering returns the first violation.
func simulateTiering(m Mutation, from, seeds uint64) (counts tieringCounts, _ error) {
	for seed := from; seed < from+seeds; seed++ {
		s := &tieredStore{
			bucket: bucket{rng: rand.New(rand.NewPCG(seed, 1)), objects: map[string][]byte{}, mutation: m},
			ranges: map[int32]remotelog.Range{}, leaders: map[*replica.Replica]*tieredChain{}, counts: &counts,
		}
		report, err := sim.Run(sim.Options{Seed: seed, Nodes: int(seed % 2 * 5), Transactors: 3, Observer: s})
		if counts.restarts += report.TieredRestarts; err != nil {
			return counts, err
		}
	}
	return counts, nil
}

// It runs half of SIM_SEEDS from SIM_FROM on, and then more seeds until SIM_TIME has passed. To replay a seed, set only SIM_FROM.
//
//test:norace
func TestSimulatedTiering(t *testing.T) {
	from, _ := strconv.ParseUint(os.Getenv("SIM_FROM"), 10, 64)
	seeds, _ := strconv.ParseUint(os.Getenv("SIM_SEEDS"), 10, 64)
	limit, err := time.ParseDuration(cmp.Or(os.Getenv("SIM_TIME"), "0s"))
	if err != nil {
		t.Fatal(err)
	}
	began, n := time.Now(), max(seeds/2, 2)
	c, err := simulateTiering(Mutation{}, from, n)
	if t.Logf("%+v", c); err != nil {
		t.Fatal(err)
	}
	if from == 0 && seeds >= 100 && c.fenced == 0 { // it is rare; search with SIM_FROM if the simulator changes
		const deposedSeeds = 70
		more, err := simulateTiering(Mutation{}, deposedSeeds, 2)
		if c.fenced = more.fenced; err != nil {
			t.Fatal(err)
		}
	}
	if from == 0 && (c.aborted == 0 || seeds >= 100 && min(c.inherited, c.fenced, c.restarts) == 0) {
		t.Error("the seeds have missed a situation")
	}
	for next := from + n; time.Since(began) < limit; next += n {
		if _, err := simulateTiering(Mutation{}, next, n); err != nil {
			t.Fatal(err)
		}
		fmt.Printf("seeds %d to %d hold with tiered storage\n", from, next+n-1)
	}
}

func TestSimulatedTieringMutation(t *testing.T) {
	_, err := simulateTiering(Mutation{TiersOpenTransactions: true}, 0, 20)
	if t.Log(err); err == nil || !strings.Contains(err.Error(), "aborted transactions") {
		t.Error("it was not noticed")
	}
}

// tieredStore tiers every partition that is not compacted. It also stands in for the metadata and the sweep.
type tieredStore struct {
	bucket
	ranges  map[int32]remotelog.Range // as published
	leaders map[*replica.Replica]*tieredChain
	counts  *tieringCounts
}

type tieredChain struct {
	Chain
	inherited int64 // the end of the range that earlier leaders have published
	checked   int64 // the range is compared with the log below this offset
}

func (s *tieredStore) LoadRemote(r *replica.Replica) int64 {
	published := s.ranges[r.ID().Partition]
	r.SetRemote(published)
	return published.End()
}

func (s *tieredStore) Observe(l sim.Leader) error {
	if s.advance(l.Now); l.Compacted {
		return nil
	}
	c, epoch := s.leaders[l.Replica], l.Replica.Offsets().LeaderEpoch
	if c == nil || c.Epoch != epoch {
		c = &tieredChain{inherited: s.ranges[l.ID.Partition].End(), Chain: Chain{
			ID: l.ID, Epoch: epoch, Replica: l.Replica, Log: l.Log, Mutation: s.mutation,
			Salt: func() uint32 { return s.rng.Uint32() | 1 }, Now: func() int64 { return s.now.Milliseconds() },
		}}
		s.leaders[l.Replica] = c
	}
	if s.rng.IntN(4) == 0 { // a deposed leader may get its successor's range before its new role
		s.LoadRemote(l.Replica)
	}
	c.SetTiered(true, 0)
	for objects, done := 1+s.rng.IntN(4), false; objects > 0 && !done; objects-- {
		var err error
		done, err = c.Upload(context.Background(), s, l.Replica.Offsets().HighWatermark, 512<<s.rng.IntN(8))
		if err != nil && !errors.Is(err, objstore.ErrUnavailable) {
			return err
		}
	}
	if s.rng.IntN(3) > 0 { // otherwise verified objects wait, and may outlast their leader
		s.publish(l, c)
	}
	if l.Deposed() {
		return nil
	}
	published := s.ranges[l.ID.Partition]
	for _, k := range s.list(c.dir()).Unused([]logobject.Ref{published.Ref()}) {
		if k.Next <= published.End() && s.rng.IntN(4) == 0 {
			delete(s.objects, c.dir()+k.String())
		}
	}
	return s.check(c, published)
}

// publish extends and shortens the range as package hosted does. The change of a deposed leader is fenced.
func (s *tieredStore) publish(l sim.Leader, c *tieredChain) {
	next, start := s.ranges[l.ID.Partition], l.Replica.Offsets().LogStart
	if l.Deposed() {
		s.counts.fenced++
		return
	}
	if v, ok := c.Verified(); ok && v.Start <= start && v.End() > next.End() {
		next = v
	}
	if s.rng.IntN(8) == 0 { // retention
		start += s.rng.Int64N(max(l.Log.StartOffset()-start, 0) + 1)
	}
	next = next.Trim(start)
	next.LeaderEpoch = c.Epoch
	s.ranges[l.ID.Partition] = next
	s.LoadRemote(l.Replica)
}

// check requires that the range has no gap, and equals the committed log where the leader still has that.
func (s *tieredStore) check(c *tieredChain, published remotelog.Range) error {
	o := c.Replica.Offsets()
	keys, err := s.list(c.dir()).Resolve(published.Ref())
	if err != nil {
		return err
	} else if published.End() > o.LogEnd {
		return fmt.Errorf("the range ends at %d, after the log: %+v", published.End(), o)
	}
	for _, k := range keys {
		// An open transaction is compared once it has ended.
		if k.Next <= c.checked || k.Next > o.LastStable {
			continue
		}
		if err := s.checkObject(c, k); err != nil {
			return fmt.Errorf("object %v: %w", k, err)
		}
		c.checked = k.Next
	}
	return nil
}

func (s *tieredStore) checkObject(c *tieredChain, k logobject.Key) error {
	data := s.objects[c.dir()+k.String()]
	trailer, err := logobject.ParseTrailer(data)
	if err != nil {
		return err
	}
	footer, err := logobject.ParseFooter(data[trailer.BatchBytes:])
	if err != nil {
		return err
	}
	var aborted []plog.AbortedTransaction
	for _, a := range footer.Aborted {
		aborted = append(aborted, plog.AbortedTransaction(a))
	}
	return logobject.Scan(bytes.NewReader(data), k, func(batch []byte, h *record.Header) error {
		if h.BaseOffset < c.Log.StartOffset() {
			return nil
		}
		s.counts.batches++
		if own, err := c.Log.Read(h.BaseOffset, h.NextOffset(), 1); err != nil || !bytes.Equal(own, batch) {
			return errors.Join(fmt.Errorf("the batch at %d differs from the log", h.BaseOffset), err)
		}
		if k.Next <= c.inherited { // an unclean election may have lost a marker after the range
			s.counts.inherited++
			return nil
		}
		if h.Control() { // the abort of a transaction without records is not listed
			return nil
		}
		want, wantErr := c.Log.ReadCommitted(h.BaseOffset, h.NextOffset(), 1)
		got, err := plog.HideAborted(bytes.Clone(batch), aborted)
		if err = errors.Join(err, wantErr); err == nil && !bytes.Equal(got, want) {
			err = fmt.Errorf("its aborted transactions %v are wrong for the batch at %d", aborted, h.BaseOffset)
		}
		if !bytes.Equal(want, batch) {
			s.counts.aborted++
		}
		return err
	})
}

// In these seeds, retention passes the stale high watermark of a restarted leader.
//
//test:norace
func TestSimulatedRetentionAfterRestart(t *testing.T) {
	for _, seed := range []uint64{1798817950, 1798818522} {
		if _, err := simulateTiering(Mutation{}, seed, 1); err != nil {
			t.Error(err)
		}
	}
}

// In this seed, an unclean election loses the abort marker of a classic producer, whose next transaction commits.
func TestSimulatedCommitAfterLostAbort(t *testing.T) {
	if _, err := simulateTiering(Mutation{}, 1799538907, 1); err != nil {
		t.Error(err)
	}
}

// In this seed, a restarted replica is truncated below the high watermark of its checkpoint. Its compaction
// must not take the open transaction that reuses those offsets for committed.
func TestSimulatedCompactionAfterUncleanElection(t *testing.T) {
	if _, err := simulateTiering(Mutation{}, 7000579, 1); err != nil {
		t.Error(err)
	}
}
