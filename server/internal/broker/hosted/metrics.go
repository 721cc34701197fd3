package hosted

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
)

// State returns the node's gauges for a metrics scrape.
func (h *Replicas) State() telemetry.State {
	status := h.meta.Status()
	free, reserve := h.store.Free()
	s := telemetry.State{
		RaftTerm: status.Term, RaftCommit: status.Commit, RaftApplied: status.Applied, RaftLast: status.LastIndex,
		RaftVoters: len(status.Voters), RaftLearners: len(status.Learners), RaftLed: status.Leader != 0,
		Controller: status.Leader == h.o.Node,
		DiskFree:   free, DiskReserve: reserve, DiskFull: h.store.DiskFull(),
	}
	h.meta.View(func(img *meta.Image) {
		s.Topics, s.Partitions = img.Counts()
		s.OfflinePartitions, s.UnderReplicated = img.Health()
		s.Moving = img.Moving()
		s.Health = map[int32]string{}
		for _, n := range img.Brokers() {
			s.Brokers++
			s.Health[n.ID] = img.BrokerHealth(n.ID).State.String()
			if n.Fenced {
				s.BrokersFenced++
			}
		}
	})
	s.OfflinePartitions += h.CountWaiting()
	if b := h.o.Idempotency; b != nil {
		s.IdempotencyMemory, s.IdempotencyDisk = b.Usage()
	}
	h.scans.add(&s, h.o.Now, func(s *telemetry.State) {
		r := h.nodes.Racks()
		s.UnderSpread, s.OneRack, s.RaftNeedsOneRack = r.UnderSpreadPartitions, r.OneRackPartitions, r.QuorumNeedsOneRack
		s.LogBytes = h.store.Size()
		h.observeLed(s)
	})
	return s
}

// scanReuseFactor is how long later scrapes reuse the result of a scan of all partitions, as a
// multiple of the scan's duration.
const scanReuseFactor = 20

// scanCache caches the result of a scan of all partitions. Only one scan runs at a time, so
// scans use at most a twentieth of one CPU, whatever the number of scrapes and partitions.
// With 1,000 partitions every scrape scans, and with 100,000 the result may be a second old.
type scanCache struct {
	mu    sync.Mutex
	until time.Time
	state telemetry.State
}

// add copies the result of a scan to s, and scans first if the cached one has expired.
func (o *scanCache) add(s *telemetry.State, now func() time.Time, scan func(*telemetry.State)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if begin := now(); !begin.Before(o.until) {
		o.state = telemetry.State{}
		scan(&o.state)
		end := now()
		o.until = end.Add(scanReuseFactor * end.Sub(begin))
	}
	s.LogBytes, s.Led, s.UnderMinISR = o.state.LogBytes, o.state.Led, o.state.UnderMinISR
	s.OldestTransaction, s.Undecided = o.state.OldestTransaction, o.state.Undecided
	s.Held, s.Lags, s.IdempotencyWindow = o.state.Held, o.state.Lags, o.state.IdempotencyWindow
	s.UnderSpread, s.OneRack, s.RaftNeedsOneRack = o.state.UnderSpread, o.state.OneRack, o.state.RaftNeedsOneRack
}

// observeLed adds the metrics of the partitions that this node leads.
func (h *Replicas) observeLed(s *telemetry.State) {
	worst := map[domain.NodeID]*telemetry.Lag{}
	var lags []partition.Lag
	s.IdempotencyWindow = cmp.Or(h.o.Tuning.Partition.IdempotencyTTL, partition.DefaultIdempotencyTTL)
	for _, e := range h.cache.All() {
		s.Led += len(e.Led)
		held := telemetry.Held{Topic: e.Topic.Name}
		for _, n := range e.Led {
			p := e.Partitions[n]
			if is := p.State(); len(is.ISR) < h.MinISR(e, is) {
				s.UnderMinISR++
			}
			r := p.Replica()
			if r == nil {
				continue
			}
			h.observeTransactions(s, &held, r)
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

func (h *Replicas) observeTransactions(s *telemetry.State, topic *telemetry.Held, r *replica.Replica) {
	if open, err := r.OpenTransactions(1); err == nil && len(open) > 0 {
		o := r.Offsets()
		age, undecided := h.o.Now().Sub(time.UnixMilli(open[0].Since)), o.HighWatermark-o.LastStable
		s.OldestTransaction, s.Undecided = max(s.OldestTransaction, age), max(s.Undecided, undecided)
		topic.Oldest, topic.Records = max(topic.Oldest, age), topic.Records+undecided
	}
}

func keepWorst(worst map[domain.NodeID]*telemetry.Lag, l *partition.Lag) {
	w := worst[l.Node]
	if w == nil {
		w = &telemetry.Lag{Node: l.Node}
		worst[l.Node] = w
	}
	w.Records = max(w.Records, l.Records)
	w.Behind = max(w.Behind, time.Duration(l.Ms)*time.Millisecond)
}

// LogSize is the log of a partition on this node.
type LogSize struct {
	Topic     string
	Partition int32
	Bytes     int64
	// Lag is the number of records below the high watermark that this node still lacks.
	Lag int64
}

// LogSizes lists the logs on this node. A partition that was never written to has none.
func (h *Replicas) LogSizes() (list []LogSize) {
	for _, e := range h.cache.All() {
		for _, p := range e.Partitions {
			log, used := h.store.Log(domain.LogID(e.Topic.ID, p.Number))
			if !used {
				continue
			}
			s := LogSize{Topic: e.Topic.Name, Partition: p.Number, Bytes: log.Size()}
			if r := p.Replica(); r != nil {
				o := r.Offsets()
				s.Lag = max(o.HighWatermark-o.LogEnd, 0)
			}
			list = append(list, s)
		}
	}
	return list
}

// LocalLoad returns this node's counters.
func (h *Replicas) LocalLoad() telemetry.Load {
	load := h.o.Metrics.Load()
	load.Free, _ = h.store.Free()
	load.Full = h.store.DiskFull()
	return load
}
