package coordinator

import (
	"context"
	"sync"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
)

// groupLag is how far a group is behind the end of a partition.
type groupLag struct {
	group string
	tp    group.TopicPartition
	lag   int64
}

// lags returns the lags of groups. For each group, it also returns the number of partitions whose leader did not
// respond, and the number of offsets that were deleted before the group had committed them.
func (m *Collector) lags(groups []groupMetrics) (list []groupLag, unknown map[string]int, missed map[string]int64) {
	unknown, missed = map[string]int{}, map[string]int64{}
	var all []groupLag
	for i := range groups {
		for _, at := range groups[i].offsets {
			all = append(all, groupLag{group: groups[i].id, tp: at.tp, lag: at.offset})
		}
	}
	ends := m.endsOf(all)
	for _, l := range all {
		if o := ends[l.tp]; o != nil { // what was trimmed can't be read any more: it is not behind
			l.lag = max(o.HighWatermark-max(l.lag, o.LogStart), 0)
			list = append(list, l)
		} else {
			unknown[l.group]++
		}
	}
	for i := range groups {
		missed[groups[i].id] = groups[i].missedOffsets(ends)
	}
	return list, unknown, missed
}

// missedOffsets adds up the gaps between the group's first unread offsets and the starts of their logs.
func (g *groupMetrics) missedOffsets(ends map[group.TopicPartition]*partition.Offsets) (missed int64) {
	reads := map[string]bool{}
	for _, at := range g.offsets {
		o := ends[at.tp]
		if o == nil || max(at.offset, 0) >= o.LogStart {
			continue
		}
		if _, known := reads[at.tp.Topic]; !known {
			reads[at.tp.Topic] = g.shard.mayRead(g.id, at.tp.Topic)
		}
		if reads[at.tp.Topic] {
			missed += g.shard.gapBefore(g.id, at.tp, o.LogStart)
		}
	}
	return missed
}

// mayRead is false for a topic that the group's members have left, whose offsets remain as long as there are members.
func (s *shard) mayRead(id, topic string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.groups[id]
	return e != nil && (e.g.State() == group.Empty || e.g.Subscribed(topic) != nil)
}

// gapBefore returns how far a group's offset is below the start of its log. It reads the offset again, because an
// application such as Kafka Streams trims right after a commit, which can be later than the scrape's snapshot.
func (s *shard) gapBefore(id string, tp group.TopicPartition, logStart int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.groups[id]
	if e == nil || e.promised[tp] > 0 { // the transaction may be committed, with its marker in flight
		return 0
	}
	k, ok := s.committed(e, tp)
	from := firstUnread(&k.Commit)
	if !ok || from == UnknownStart || k.Mirrored { // a mirror copies trims and offsets at different times
		return 0
	}
	if from == 0 && logStart > 0 && s.c.o.CopyStart != nil { // the group may be older than the copy
		if t, err := s.c.o.Topics.Topic(tp.Topic); err == nil {
			from = s.c.o.CopyStart(t, tp.Partition)
		}
	}
	// A single offset can be a transaction marker, which many clients do not commit past.
	if gap := logStart - from; gap > 1 {
		return gap
	}
	return 0
}

// endsOf asks for the offsets of partitions, unless it has just done so; nil
// are those that nobody told in time. One scrape asks at a time.
func (m *Collector) endsOf(list []groupLag) map[group.TopicPartition]*partition.Offsets {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := m.c.o.Now(); now.Sub(m.asked) >= lagEvery {
		m.known, m.asked = make(map[group.TopicPartition]*partition.Offsets, len(list)), now
	}
	wanted := make(map[group.TopicPartition]*partition.Offsets, len(list))
	var missing []group.TopicPartition
	for i := range list {
		tp := list[i].tp
		if _, twice := wanted[tp]; twice {
			continue
		}
		o, asked := m.known[tp]
		if wanted[tp] = o; !asked {
			missing = append(missing, tp)
		}
	}
	for i, o := range m.ask(missing) {
		m.known[missing[i]], wanted[missing[i]] = o, o
	}
	return wanted
}

// ask asks the partitions' leaders, some at once.
func (m *Collector) ask(list []group.TopicPartition) []*partition.Offsets {
	ctx, cancel := context.WithTimeout(m.c.shards.Context(), lagWait)
	defer cancel()
	answers := make([]*partition.Offsets, len(list))
	slots := make(chan struct{}, lagAsks)
	var wg sync.WaitGroup
	for i, tp := range list {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if o, err := m.ends.Offsets(ctx, tp.Topic, tp.Partition); err == nil {
				answers[i] = &o
			}
		})
	}
	wg.Wait()
	return answers
}
