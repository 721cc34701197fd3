package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/copier"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/txncut"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// A standby's cut tells a forced promotion which transactions are whole. It consists of the decisions of package txncut,
// and of a floor in each partition, below which all transactions are included. FORMAT.md describes its entries.
const (
	cutValidKey   = "valid"
	cutPendingKey = "pending"
	floorsPrefix  = "floors/"
	rewritePrefix = "rewrite/"
)

func (s *Service) hasCut() bool {
	_, found := s.meta.Entry(spaces.StandbyCut, cutValidKey)
	return found
}

// floors returns 0 for a partition that is newer than the stored floors.
func (s *Service) floors(topic uuid.UUID, partitions int) []int64 {
	var floors []int64
	if e, found := s.meta.Entry(spaces.StandbyCut, floorsPrefix+topic.String()); found {
		_ = json.Unmarshal(e.Value, &floors) // Without floors, the whole log is searched.
	}
	return append(floors, make([]int64, max(partitions-len(floors), 0))...)
}

// saveFloors takes last stable offsets that the source had before the stored decisions were read.
func (s *standby) saveFloors(ctx context.Context, stable feed.Ends) error {
	values := map[string][]byte{cutValidKey: []byte("true")}
	for _, t := range s.sourceTopics {
		floors := s.floors(t.ID, len(stable[t.ID]))
		for p, offset := range stable[t.ID] {
			floors[p] = cmp.Or(offset, floors[p])
		}
		values[floorsPrefix+t.ID.String()], _ = json.Marshal(floors) // Numbers cannot fail.
	}
	if m, err := s.confirm(ctx); err != nil || m.Promoted {
		return err
	}
	return s.copySpace(ctx, spaceCopy{spaces.StandbyCut, values}) // It writes cutValidKey last, in the order of the keys.
}

// prepareCut precedes the checkpoint of a first cut. Without a cut, compaction and tiering reach the ends of the logs.
// prepareCut stops them on all nodes, and returns those ends, which are the lowest floors that the cut may have.
func (s *standby) prepareCut(ctx context.Context) (feed.Ends, error) {
	if m, err := s.confirm(ctx); err != nil || m.Promoted {
		return nil, err
	}
	if err := s.copySpace(ctx, spaceCopy{spaces.StandbyCut, map[string][]byte{cutPendingKey: []byte("true")}}); err != nil {
		return nil, err
	}
	if err := s.awaitNodes(ctx); err != nil {
		return nil, err
	}
	topics, ends := feed.Topics(s.meta, s.replicas.Cache()), feed.Ends{}
	for i, partitions := range feed.Offsets(ctx, s.o.Broker, topics) {
		id := uuid.UUID(topics[i].Topic.ID)
		for _, p := range partitions {
			ends[id] = append(ends[id], p.Offsets.HighWatermark)
		}
	}
	return ends, nil
}

// firstFloors are the higher of two offsets, because the source reports 0 for a partition that it cannot read.
// A standby copies only committed records, so the transactions below its own ends are decided too.
func firstFloors(stable, copied feed.Ends) feed.Ends {
	floors := feed.Ends{}
	for id, offsets := range stable {
		floors[id] = slices.Clone(offsets)
		for p := range min(len(offsets), len(copied[id])) {
			floors[id][p] = max(offsets[p], copied[id][p])
		}
	}
	return floors
}

// abandonCut lets compaction and tiering continue without a cut.
func (s *standby) abandonCut(ctx context.Context) error {
	if m, err := s.confirm(ctx); err != nil || m.Promoted { // The entries may be the plan of a later controller's promotion.
		return err
	}
	s.noCutDue = true
	return s.forgetCut(ctx)
}

// forgetCut precedes a change after which the cut does not describe the logs.
func (s *standby) forgetCut(ctx context.Context) error {
	s.nextFloors = nil
	if s.waiting != nil {
		s.waiting.copied = nil
	}
	if s.hasCut() {
		if err := s.meta.SetEntries(ctx, spaces.StandbyCut, []meta.EntryChange{{Key: cutValidKey}}); err != nil {
			return err
		}
	}
	return s.copySpace(ctx, spaceCopy{Space: spaces.StandbyCut})
}

// settleLogs keeps a record that may be set aside from replacing an older value of its key, and from being tiered.
func (s *Service) settleLogs() {
	if s.meta.ReadOnly().Standby.Mirror == "" {
		return
	}
	s.settling.Lock()
	defer s.settling.Unlock()
	limited := len(s.meta.Entries(spaces.StandbyCut)) > 0
	for _, e := range s.replicas.Cache().All() {
		if !e.Limits.Standby {
			continue
		}
		limits := slices.Repeat([]int64{math.MaxInt64}, len(e.Partitions))
		if limited {
			limits = s.floors(uuid.UUID(e.Topic.ID), len(e.Partitions))
		}
		s.replicas.Settle(e, limits)
	}
}

// decisions reads those that are stored in some partitions of the local transaction log.
func (s *Service) decisions(ctx context.Context, partitions ...int32) (txncut.Decisions, error) {
	all := txncut.Decisions{}
	for _, p := range partitions {
		stored, err := feed.ReadChanges(ctx, s.o.Broker, feed.Position{Topic: transactions.Topic, Partition: p}, 0)
		for _, r := range stored.Records {
			err = cmp.Or(err, all.Add(r.Key, r.Value))
		}
		if err != nil {
			return nil, fmt.Errorf("read %s/%d: %w", transactions.Topic, p, err)
		}
	}
	return all, nil
}

// rewrite removes the excluded transactions from a partition's offsets From to End-1. All other records keep their offsets.
type rewrite struct {
	source.Partition
	Start    int64 `json:"start"` // of the log
	From     int64 `json:"from"`
	End      int64 `json:"end"`
	Records  int64 `json:"records"`
	Tiered   bool  `json:"tiered,omitempty"` // the records stay, because objects cannot be truncated
	excluded txncut.Excluded
}

func (r *rewrite) entry(m *mirrors.Mirror) meta.EntryChange {
	value, _ := json.Marshal(r) // None of its types can fail.
	return meta.EntryChange{Key: fmt.Sprint(rewritePrefix, m.Topics[r.Topic].LocalID, "/", r.Number), Value: value}
}

// planRewrites returns the partitions that have records of excluded transactions, in order.
func (s *Service) planRewrites(ctx context.Context, m *mirrors.Mirror) (plan []rewrite, _ error) {
	var topics []*hosted.TopicEntry
	var floors []int64
	for _, name := range slices.Sorted(maps.Keys(m.Topics)) {
		if e := s.localTopic(m.Topics[name]); e != nil { // The floors are read first, so that the decisions cover them.
			topics, floors = append(topics, e), append(floors, s.floors(uuid.UUID(e.Topic.ID), len(e.Partitions))[:len(e.Partitions)]...)
		}
	}
	var logs []int32
	if e, err := s.replicas.Cache().Topic(transactions.Topic); err == nil {
		for p := range e.Topic.Partitions {
			logs = append(logs, p)
		}
	}
	decisions, err := s.decisions(ctx, logs...)
	if err != nil {
		return nil, err
	}
	offsets := slices.Concat(feed.Offsets(ctx, s.o.Broker, topics)...)
	plan = make([]rewrite, len(offsets))
	err = forEach(len(offsets), func(i int) (err error) {
		plan[i], err = s.planRewrite(ctx, offsets[i], floors[i], decisions)
		return err
	})
	return slices.DeleteFunc(plan, func(r rewrite) bool { return r.Records == 0 }), err
}

func (s *Service) planRewrite(ctx context.Context, p server.PartitionOffsets, floor int64, decisions txncut.Decisions) (rewrite, error) {
	r := rewrite{Partition: source.Partition{Topic: p.Topic, Number: p.Partition}, Start: p.Offsets.LogStart, End: p.Offsets.HighWatermark}
	_, entry, err := s.replicas.Cache().Partition(p.Topic, p.Partition)
	if err != nil || !p.Known {
		return r, fmt.Errorf("%s: %w", r.Partition, cmp.Or(err, server.ErrNoLeader))
	}
	scan := txncut.Scan{Partition: txn.Partition{Topic: p.Topic, Partition: p.Partition}, Decisions: decisions}
	req := server.ReadRequest{Topic: p.Topic, Partition: p.Partition, Offset: max(floor, r.Start)}
	if err := feed.Scan(ctx, s.o.Broker, req, r.End, func(_ []byte, h record.Header) error { scan.Visit(&h); return nil }); err != nil {
		return r, fmt.Errorf("search %s for incomplete transactions: %w", r.Partition, err)
	}
	r.excluded, r.Records = scan.Result()
	if r.Records > 0 {
		remote, _ := entry.Remote()
		r.From = max(slices.Min(slices.Collect(maps.Values(r.excluded))), r.Start)
		r.Tiered = remote.End() > r.From
	}
	return r, nil
}

// rewriteWarnings names what a plan sets aside in the topics that begin with a prefix.
func rewriteWarnings(plan []rewrite, prefix string) (warnings []string) {
	for _, r := range plan {
		kind := "records of transactions that may be incomplete are set aside in the topics " + prefix + "TOPIC"
		if r.Tiered {
			kind = "records of transactions that may be incomplete stay readable, because they are tiered"
		}
		warnings = append(warnings, fmt.Sprintf("%s: %s has %d from offset %d", kind, r.Partition, r.Records, r.From))
	}
	return warnings
}

// previewRewrites returns the warnings of a forced promotion's dry run.
func (s *Service) previewRewrites(ctx context.Context, m *mirrors.Mirror) []string {
	if !s.hasCut() {
		return nil
	}
	plan, err := s.planRewrites(ctx, m)
	if err != nil {
		return []string{"it is unknown which transactions would be set aside: " + err.Error()}
	}
	return rewriteWarnings(plan, "uncopied.TIME.")
}

func (s *Service) storedRewrites() (plan []rewrite, _ error) {
	for _, e := range s.meta.Entries(spaces.StandbyCut) {
		if strings.HasPrefix(e.Key, rewritePrefix) {
			plan = append(plan, rewrite{})
			if err := json.Unmarshal(e.Value, &plan[len(plan)-1]); err != nil {
				return nil, fmt.Errorf("decode the entry %s: %w", e.Key, err)
			}
		}
	}
	return plan, nil
}

// keptName names the topic that has the other records of a rewrite until the promotion is complete.
func keptName(topic string, m *mirrors.Mirror) string {
	return asideName(topic, time.UnixMilli(m.Standby.Takeover+1))
}

// saveRewrites copies both kinds of records out of the logs, and then replaces the cut with the plan. Until then, no log
// changes, so a repetition makes the same plan.
func (s *standby) saveRewrites(ctx context.Context, m *mirrors.Mirror) error {
	if err := s.awaitNodes(ctx); err != nil {
		return err
	} else if _, err := s.settledOffsets(ctx, feed.Topics(s.meta, s.replicas.Cache()), 0); err != nil {
		return err
	}
	plan, err := s.planRewrites(ctx, m)
	if err != nil {
		return err
	}
	moved := slices.DeleteFunc(slices.Clone(plan), func(r rewrite) bool { return r.Tiered })
	at, changes := time.UnixMilli(m.Standby.Takeover), make([]meta.EntryChange, len(moved))
	err = forEach(len(moved), func(i int) (err error) {
		r := moved[i]
		aside := logRequest{Partition: source.Partition{Topic: asideName(r.Topic, at), Number: r.Number}, From: r.Topic, Offset: r.From, Only: r.excluded}
		kept := logRequest{Partition: source.Partition{Topic: keptName(r.Topic, m), Number: r.Number}, From: r.Topic, Offset: r.From, Except: r.excluded, Producers: true}
		e := s.localTopic(m.Topics[r.Topic])
		// The kept tail is not trimmed, because followLoss may lower r.From.
		if err := cmp.Or(s.saveTail(ctx, e, aside, r.End, r.From), s.saveTail(ctx, e, kept, r.End, 0)); err != nil {
			return err
		}
		remote, _ := e.Partitions[r.Number].Remote()
		r.End, err = s.saveToken(ctx, e, kept.Partition, max(r.Start, remote.End()))
		changes[i] = r.entry(m)
		return err
	})
	for _, topic := range slices.CompactFunc(moved, func(a, b rewrite) bool { return a.Topic == b.Topic }) {
		if err == nil {
			err = s.note(ctx, "the records of transactions that may be incomplete are in topic "+asideName(topic.Topic, at))
		}
	}
	if err != nil {
		return fmt.Errorf("set incomplete transactions aside: %w", err)
	}
	if err := s.warn(ctx, fitted(rewriteWarnings(plan, asideName("", at)), maxListBytes/2)...); err != nil {
		return err
	}
	return s.meta.SetEntries(ctx, spaces.StandbyCut, append(changes, meta.EntryChange{Key: cutValidKey}))
}

// warn adds lines to the report of the promotion, unless an earlier attempt has added them.
func (s *standby) warn(ctx context.Context, lines ...string) error {
	return s.update(ctx, func(m *mirrors.Mirror) error {
		if p := &m.Promotion; len(lines) > 0 && !slices.Contains(p.Warnings, lines[0]) {
			p.Warnings = slices.Concat(lines, p.Warnings)
		}
		return nil
	})
}

const lossWarning = "a partition or its temporary copy became shorter during the promotion, as after an unclean election; " +
	"the log of the controller names the records that may be missing"

// followLoss adapts a rewrite to logs that have lost records since it was planned. Otherwise, a failback would count
// lost records as shared, and the promotion would wait forever for the rest of the kept tail.
func (s *standby) followLoss(ctx context.Context, m *mirrors.Mirror, r *rewrite) error {
	truncated, err := s.o.Broker.Offsets(ctx, r.Topic, r.Number)
	kept, errKept := s.o.Broker.Offsets(ctx, keptName(r.Topic, m), r.Number)
	if err := cmp.Or(err, errKept); err != nil {
		return err
	}
	from := min(r.From, max(truncated.LogEnd, r.Start))
	end := min(r.End, max(kept.LogEnd, from))
	if from == r.From && end == r.End {
		return nil
	}
	s.o.Logger.Warn("a partition may have lost records during a forced promotion", "topic", r.Topic, "partition", r.Number,
		"before_tail", fmt.Sprintf("[%d, %d)", from, r.From), "in_tail", fmt.Sprintf("[%d, %d)", max(end, r.From), r.End))
	if err := s.warn(ctx, lossWarning); err != nil {
		return err
	}
	r.From, r.End = from, end
	return s.meta.SetEntries(ctx, spaces.StandbyCut, []meta.EntryChange{r.entry(m)})
}

// saveToken appends the fence token and the producers of a partition's removed or tiered records to its kept tail, and
// returns the end of that tail. Only snapshots have them, and the truncation may remove all snapshots.
func (s *standby) saveToken(ctx context.Context, e *hosted.TopicEntry, kept source.Partition, start int64) (int64, error) {
	end, err := s.callLeader(ctx, logRequest{Partition: kept, Op: opEnd})
	if err != nil || start == 0 && !e.Limits.EverCompacted() {
		return end, err
	}
	limited, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	res, err := s.call(limited, e.Partitions[kept.Number].State().Leader, request{Token: &feed.LogID{Topic: uuid.UUID(e.Topic.ID), Partition: kept.Number}})
	if err != nil {
		return 0, err
	}
	return s.callLeader(ctx, logRequest{Partition: kept, Op: opFill, Offset: end, Batch: copier.Restate(&res.Token, start, end, s.now().UnixMilli())})
}

// removeIncomplete leaves only whole transactions in the logs of a forced promotion. It is safe to repeat until the
// cluster is writable. A replica that is down truncates its log when it returns, because the new records have a later epoch.
func (s *standby) removeIncomplete(ctx context.Context, m *mirrors.Mirror) ([]rewrite, error) {
	if m.Promotion.Force && s.hasCut() {
		if err := s.saveRewrites(ctx, m); err != nil {
			return nil, err
		}
	}
	plan, err := s.storedRewrites()
	if err != nil || len(plan) == 0 {
		return nil, err
	}
	if s.hasTakeover(m, plan[0].Topic) { // An earlier attempt has closed the logs.
		return plan, nil
	}
	cuts := map[string]map[int32]int64{}
	for _, r := range plan {
		if cuts[r.Topic] == nil {
			cuts[r.Topic] = map[int32]int64{}
		}
		cuts[r.Topic][r.Number] = r.From
	}
	topics := slices.Collect(maps.Keys(cuts))
	err = forEach(len(topics), func(i int) error {
		return s.truncate(ctx, s.localTopic(m.Topics[topics[i]]), cuts[topics[i]], s.meta.Fenced)
	})
	if err != nil {
		return nil, err
	}
	err = forEach(len(plan), func(i int) error {
		r := &plan[i]
		if err := s.followLoss(ctx, m, r); err != nil {
			return err
		}
		return s.copyTail(ctx, logRequest{Partition: r.Partition, From: keptName(r.Topic, m), Offset: r.From, Producers: true}, r.End, r.Start)
	})
	if err != nil {
		return nil, err
	}
	// Each attempt takes an epoch, and the first epoch after the promotion must be above all copied records.
	epoch := highestEpoch(feed.Topics(s.meta, s.replicas.Cache())...) + 1
	return plan, s.update(ctx, func(m *mirrors.Mirror) error { m.Standby.Epoch = max(m.Standby.Epoch, epoch); return nil })
}

// cleanUpCut follows the takeover.
func (s *standby) cleanUpCut(ctx context.Context, m *mirrors.Mirror) error {
	plan, err := s.storedRewrites()
	for _, r := range plan {
		if e, _ := s.replicas.Cache().Topic(keptName(r.Topic, m)); e != nil && err == nil {
			err = s.topics.DeleteTopic(ctx, e.Topic.Name)
		}
	}
	if err != nil {
		return err
	}
	return s.forgetCut(ctx)
}
