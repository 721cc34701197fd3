package server

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
)

// State is what a metrics scrape shows of the broker.
func (b *Broker) State() telemetry.State {
	status := b.meta.Status()
	free, reserve := b.store.Free()
	s := telemetry.State{
		RaftTerm: status.Term, RaftCommit: status.Commit, RaftApplied: status.Applied, RaftLast: status.LastIndex,
		RaftVoters: len(status.Voters), RaftLearners: len(status.Learners), RaftLed: status.Leader != 0,
		Controller: status.Leader == b.o.Node,
		DiskFree:   free, DiskReserve: reserve, DiskFull: b.store.DiskFull(),
	}
	b.meta.View(func(img *meta.Image) {
		s.Topics, s.Partitions = img.Counts()
		s.OfflinePartitions, s.UnderReplicated = img.Health()
		s.Moving = img.Moving()
		for _, n := range img.Brokers() {
			s.Brokers++
			if n.Fenced {
				s.BrokersFenced++
			}
		}
	})
	b.observed.add(&s, b.o.Now, func(s *telemetry.State) {
		s.LogBytes = b.store.Size()
		b.observeLed(s)
	})
	return s
}

// observedRest is how long the result of a walk over all partitions serves
// further scrapes, in times of what the walk took.
const observedRest = 20

// observed keeps what a scrape finds by walking over all partitions. One walks
// at a time, and walking has at most a twentieth of one CPU, however many scrape
// and however many partitions there are: 1,000 of them are looked at anew each
// time, and what is shown of 100,000 may be a second old.
type observed struct {
	mu    sync.Mutex
	until time.Time
	state telemetry.State
}

// add adds what a walk finds to s.
func (o *observed) add(s *telemetry.State, now func() time.Time, walk func(*telemetry.State)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if begin := now(); !begin.Before(o.until) {
		o.state = telemetry.State{}
		walk(&o.state)
		end := now()
		o.until = end.Add(observedRest * end.Sub(begin))
	}
	s.LogBytes, s.Led, s.UnderMinISR = o.state.LogBytes, o.state.Led, o.state.UnderMinISR
	s.OldestTransaction, s.Undecided = o.state.OldestTransaction, o.state.Undecided
	s.Held, s.Lags, s.IdempotencyWindow = o.state.Held, o.state.Lags, o.state.IdempotencyWindow
}

// observeLed adds what only leaders know.
func (b *Broker) observeLed(s *telemetry.State) {
	worst := map[NodeID]*telemetry.Lag{}
	var lags []partition.Lag
	s.IdempotencyWindow = cmp.Or(b.o.Tuning.Partition.IdempotencyTTL, partition.DefaultIdempotencyTTL)
	for _, e := range b.dir.all() {
		s.Led += len(e.led)
		held := telemetry.Held{Topic: e.topic.Name}
		for _, n := range e.led {
			p := e.parts[n]
			if is := p.state.Load(); len(is.ISR) < b.partitionConfig(e, is).MinISR {
				s.UnderMinISR++
			}
			r := p.replica.Load()
			if r == nil {
				continue
			}
			b.observeTransactions(s, &held, r)
			s.IdempotencyWindow = min(s.IdempotencyWindow, r.IdempotencyWindow())
			lags = r.Lags(lags[:0])
			for i := range lags {
				keepWorst(worst, &lags[i])
			}
		}
		if held.Records > 0 {
			s.Held = append(s.Held, held)
		}
	}
	slices.SortFunc(s.Held, func(x, y telemetry.Held) int {
		return cmp.Or(cmp.Compare(y.Oldest, x.Oldest), strings.Compare(x.Topic, y.Topic))
	})
	s.Held = slices.Clone(s.Held[:min(len(s.Held), telemetry.MostHeld)])
	for _, l := range worst {
		s.Lags = append(s.Lags, *l)
	}
	slices.SortFunc(s.Lags, func(x, y telemetry.Lag) int { return int(x.Node - y.Node) })
}

func (b *Broker) observeTransactions(s *telemetry.State, topic *telemetry.Held, r *replica.Replica) {
	if open, err := r.OpenTransactions(1); err == nil && len(open) > 0 {
		o := r.Offsets()
		age, undecided := b.o.Now().Sub(time.UnixMilli(open[0].Since)), o.HighWatermark-o.LastStable
		s.OldestTransaction, s.Undecided = max(s.OldestTransaction, age), max(s.Undecided, undecided)
		topic.Oldest, topic.Records = max(topic.Oldest, age), topic.Records+undecided
	}
}

func keepWorst(worst map[NodeID]*telemetry.Lag, l *partition.Lag) {
	w := worst[l.Node]
	if w == nil {
		w = &telemetry.Lag{Node: l.Node}
		worst[l.Node] = w
	}
	w.Records = max(w.Records, l.Records)
	w.Behind = max(w.Behind, time.Duration(l.Ms)*time.Millisecond)
}

// countISR counts a change of the in-sync replicas from one number to another.
func (b *Broker) countISR(from, to int) {
	if to < from {
		b.o.Metrics.ISRShrunk.Inc()
	} else {
		b.o.Metrics.ISRGrown.Inc()
	}
}

// countElection counts a leadership that came here; failover: the last leader
// is dead, or there was none.
func (b *Broker) countElection(failover bool) {
	if failover {
		b.o.Metrics.Elected.Failover.Inc()
	} else {
		b.o.Metrics.Elected.Handover.Inc()
	}
}

// LogSize is the log of a partition on this node.
type LogSize struct {
	Topic     string
	Partition int32
	Bytes     int64
	// Lag is how many records below the watermark are not on this node yet.
	Lag int64
}

// LogSizes are the logs that this node holds, by topic and partition.
// Partitions that were never written to have none.
func (b *Broker) LogSizes() (list []LogSize) {
	for _, e := range b.dir.all() {
		for _, p := range e.parts {
			log, used := b.store.Log(logID(e.topic.ID, p.number))
			if !used {
				continue
			}
			s := LogSize{Topic: e.topic.Name, Partition: p.number, Bytes: log.Size()}
			if r := p.replica.Load(); r != nil {
				o := r.Offsets()
				s.Lag = max(o.HighWatermark-o.LogEnd, 0)
			}
			list = append(list, s)
		}
	}
	return list
}

// DiskSpace is the size of the volume that the data directory is on, and how
// much of it is free, in bytes.
func (b *Broker) DiskSpace() (total, free int64, err error) { return b.store.Volume() }
