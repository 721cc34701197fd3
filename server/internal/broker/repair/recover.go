package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/spec/loss"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Only a partition's leader gives damaged records up. It first stores their offsets in the metadata, and waits until
// every node has them, so that no reader passes the gap without a notice. It then puts empty batches in their
// place. Followers with the same damage copy those like any other batch.

// A recovery waits for replicas that are still examining their own damage.
const pendingTimeout, pendingPause = 15 * time.Second, 100 * time.Millisecond

var (
	errPending       = errors.New("another replica is still examining its own damage; retry")
	errFurtherDamage = errors.New("the log has further damage; run the command again")
)

// Plan is what the recovery of a partition gives up. Its JSON form is sent between nodes.
type Plan struct {
	// Lost has the offsets without an intact copy.
	Lost domain.Losses `json:"lost,omitempty"`
	// Aborted has the offsets within which transactions are aborted, because their markers are among the lost records.
	Aborted domain.Losses `json:"aborted,omitempty"`
	// Unreachable has the replicas that did not respond, and may have a copy.
	Unreachable []domain.NodeID `json:"unreachable,omitempty"`
	// BackupError says why the continuous backup, which may have a copy, was not read.
	BackupError string `json:"backup_error,omitempty"`
}

// Recovery is the result of Recover for one partition.
type Recovery struct {
	Topic     string
	Partition int32
	Plan      Plan  // empty if the partition was repaired without a loss
	Err       error // why it is still damaged, or would stay so
}

// Recover repairs the damaged partitions of a topic, or of all topics if the name is empty, and sets aside what has
// no intact copy. With dryRun it only repairs, and plans the rest. A partition that fails does not stop the others.
func (s *Service) Recover(ctx context.Context, topic string, dryRun bool) (list []Recovery) {
	damage := s.Integrity().Damage
	for len(damage) > 0 {
		r := Recovery{Topic: damage[0].Topic, Partition: damage[0].Partition}
		var ranges []domain.Damage
		for ; len(damage) > 0 && damage[0].Topic == r.Topic && damage[0].Partition == r.Partition; damage = damage[1:] {
			ranges = append(ranges, damage[0])
		}
		if topic == "" || topic == r.Topic {
			r.Plan, r.Err = s.recoverPartition(ctx, r.Topic, r.Partition, ranges, dryRun)
			list = append(list, r)
		}
	}
	return list
}

func (s *Service) recoverPartition(ctx context.Context, topic string, p int32, damage []domain.Damage, dryRun bool) (Plan, error) {
	e, part, err := s.replicas.Cache().Partition(topic, p)
	if err != nil {
		return Plan{}, err
	}
	req, leader := request{Log: domain.LogID(e.Topic.ID, p), Action: acceptLoss}, part.State().Leader
	if leader == 0 {
		return Plan{}, errors.New("the partition needs a leader before its damage can be examined; run the command again after its election")
	} else if dryRun {
		req.Action = planLoss
	}
	// Each follower checks its damage again, because its copy may be intact by now. The leader must not decide earlier.
	_, _ = s.askFollowers(ctx, leader, damage, request{Log: req.Log, Action: recheck})
	if ctx.Err() != nil {
		return Plan{}, errors.New("the time ended before the replicas were examined; run the command again, or select one topic")
	}
	var res response
	attempt := func() (again bool) {
		res, err = s.call(ctx, leader, req)
		return res.Retry
	}
	if attempt() {
		retry.Loop(ctx, pendingTimeout, func(ctx context.Context) bool { return retry.Sleep(ctx, pendingPause) }, attempt)
	}
	if err != nil && res.Error == "" && !dryRun {
		err = fmt.Errorf("%w; the node may still set the damaged records aside, and then logs their offsets; run the command again", err)
	}
	if err != nil {
		return res.Plan, fmt.Errorf("node %d: %w", leader, err)
	}
	plan := res.Plan
	down, err := s.askFollowers(ctx, leader, damage, request{Log: req.Log, Action: onlyRepair})
	if dryRun && len(plan.Lost) > 0 { // The followers have no copy until the loss is accepted.
		err = nil
	}
	plan.Unreachable = slices.Compact(slices.Sorted(slices.Values(append(down, plan.Unreachable...))))
	if e := s.replicas.Cache().TopicByID(e.Topic.ID); e != nil {
		plan.Lost = withEarlierLosses(plan.Lost, e.Limits.Losses.Of(p, 0), damage)
	}
	return plan, err
}

// askFollowers sends a request to the damaged followers. It returns the followers that are down, and an error for each
// follower that stays damaged.
func (s *Service) askFollowers(ctx context.Context, leader domain.NodeID, damage []domain.Damage, req request) (down []domain.NodeID, _ error) {
	var wg sync.WaitGroup
	errs := make([]error, len(damage))
	for i, d := range damage {
		switch {
		case d.Node == leader, i > 0 && d.Node == damage[i-1].Node:
		case s.meta.Fenced(d.Node):
			down = append(down, d.Node)
		default:
			wg.Go(func() {
				res, err := s.call(ctx, d.Node, req)
				if res.Damaged || err != nil && res.Error == "" {
					errs[i] = fmt.Errorf("node %d is not repaired yet: %w", d.Node, cmp.Or(err, errFurtherDamage))
				}
			})
		}
	}
	wg.Wait()
	return down, errors.Join(errs...)
}

// withEarlierLosses adds the damaged offsets that an earlier request has given up, which no copy has therefore repaired.
func withEarlierLosses(lost, earlier domain.Losses, damage []domain.Damage) domain.Losses {
	for _, l := range earlier {
		from, to := l.To, l.From
		for _, d := range damage {
			if d.From < l.To && l.From < d.To {
				from, to = min(from, max(l.From, d.From)), max(to, min(l.To, d.To))
			}
		}
		if from < to && !slices.ContainsFunc(lost, func(l domain.Loss) bool { return l.From < to && from < l.To }) {
			lost = append(lost, domain.Loss{Partition: l.Partition, From: from, To: to})
		}
	}
	slices.SortFunc(lost, func(a, b domain.Loss) int { return cmp.Compare(a.From, b.From) })
	return lost
}

// incomplete is a damaged range with offsets that have no copy.
type incomplete struct {
	plog.Damage
	missing []span
}

// giveUp plans the loss of the missing offsets, and carries it out if the action asks for that.
func (j *job) giveUp(ctx context.Context, list []incomplete, action action) (plan Plan, err error) {
	if j.part.State().Leader != j.o.Node {
		return plan, errors.New("the partition's leader has changed; retry")
	}
	if j.pending {
		return plan, errPending
	}
	markers, err := j.lostMarkers(ctx, list)
	if err != nil {
		return plan, err
	}
	for _, d := range list {
		for _, s := range d.missing {
			plan.Lost = append(plan.Lost, domain.Loss{Partition: j.id.Partition, From: s.From, To: s.To, Keys: j.keysIn(d.Damage)})
			if m := markers[s.From]; len(m) > 0 {
				plan.Aborted = append(plan.Aborted, domain.Loss{Partition: j.id.Partition, From: m[0].First, To: s.From})
			}
		}
	}
	plan.Unreachable = slices.Sorted(maps.Keys(j.unreachable))
	if j.backupErr != nil {
		plan.BackupError = j.backupErr.Error()
	}
	if reason := j.meta.ReadOnly().Reason(); reason != "" {
		return plan, fmt.Errorf("the cluster is read-only (%s): recover the partition after a promotion, or create the standby again", reason)
	}
	if err := j.meta.RequireFormat(ctx, format.Damage, errors.New("setting damaged records aside needs 0.6.0 on every node")); err != nil || action != acceptLoss {
		return plan, err
	}
	return plan, j.setAside(ctx, list, markers, plan)
}

func (j *job) setAside(ctx context.Context, list []incomplete, markers map[int64][]record.Marker, plan Plan) error {
	logStart := int64(0)
	if r := j.part.Replica(); r != nil {
		logStart = r.Offsets().LogStart
	}
	recording, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	losses := slices.Concat(plan.Lost, plan.Aborted)
	if j.o.Mutation.HidesLosses {
		losses = nil
	}
	index, err := j.topicMeta.AddLosses(recording, j.topic.Topic.ID, j.id.Partition, logStart, losses)
	if err == nil {
		err = j.nodes.AwaitAllNodes(recording, index)
	}
	if err != nil {
		return err
	}
	var patches []plog.Patch
	for _, d := range list {
		patches = append(patches, plog.Patch{Damage: d.Damage, Keep: true, Fill: func(ctx context.Context, add func([]byte) error) error {
			return j.gather(ctx, d.Damage, add, func(s span) error {
				if !slices.Contains(d.missing, s) {
					return errors.New("the available copies have changed; retry")
				}
				return addEach(placeholders(j.log, s, markers[s.From]), add)
			})
		}})
	}
	if err := j.apply(ctx, patches); err != nil {
		return err
	}
	for _, l := range plan.Lost {
		j.o.Logger.Error("damaged records were set aside", j.attributes(l.From, l.To)...)
	}
	return checkRepaired(j.log)
}

func checkRepaired(log *plog.Log) error {
	if left, suspect := log.Damage(); len(left) > 0 || suspect {
		return errFurtherDamage
	}
	return nil
}

// placeholders returns the batches that take the place of lost offsets: the markers, and then empty batches.
func placeholders(log history, s span, markers []record.Marker) (batches []byte) {
	for _, m := range markers {
		batch := m.Batch(record.NoTimestamp)
		record.Place(batch, s.From, log.EpochAt(s.From))
		batches, s.From = append(batches, batch...), s.From+1
	}
	for s.From < s.To { // followers learn from these batches where each epoch begins
		epoch := log.EpochAt(s.From)
		_, end := log.EpochEnd(epoch)
		if end <= s.From || end > s.To {
			end = s.To
		}
		batches, s.From = record.AppendLost(batches, s.From, end, epoch), end
	}
	return batches
}

// keysIn returns the hashes of the keys that a damaged batch of a compacted topic still shows. Some may be wrong or missing.
func (j *job) keysIn(d plog.Damage) (keys []uint32) {
	if !j.topic.Limits.Compacted || d.MayHaveMarkers() {
		return nil
	}
	b, _ := j.log.DamagedBytes(d) // without the keys, readers still get a notice
	var reader record.Reader
	if _, err := reader.Reset(b, j.topic.Limits.MaxDecompressed); err != nil {
		return nil
	}
	for rec := (record.Record{}); reader.Next(&rec); {
		keys = append(keys, loss.KeyHash(rec.Key))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// lostMarkers returns abort markers for the transactions whose own markers are missing, by the first offset of the gap that
// gets them. Without a marker, aborted records would count as committed, or block readers forever.
func (j *job) lostMarkers(ctx context.Context, list []incomplete) (map[int64][]record.Marker, error) {
	if !slices.ContainsFunc(list, incomplete.MayHaveMarkers) {
		return nil, nil
	}
	// An open replica has seen every marker. It is asked first, so that the scan finds the markers of all other transactions.
	var open []partition.OpenTransaction
	if r := j.part.Replica(); r != nil {
		var err error
		open, err = r.OpenTransactions(math.MaxInt)
		if err != nil {
			return nil, err
		}
	}
	t := newTransactions()
	visit := func(batch []byte) error { t.add(batch); return nil }
	at := j.log.StartOffset()
	list = slices.Clone(list)
	for _, p := range j.deferred { // the log cannot read these ranges yet
		list = append(list, incomplete{Damage: p.Damage})
	}
	slices.SortFunc(list, func(a, b incomplete) int { return cmp.Compare(a.From, b.From) })
	for _, d := range append(list, incomplete{Damage: plog.Damage{From: j.log.EndOffset(), To: j.log.EndOffset()}}) {
		for at < d.From {
			batches, err := j.log.Read(at, d.From, copyBytes)
			if err := cmp.Or(err, context.Cause(ctx)); err != nil {
				return nil, fmt.Errorf("search for transactions without a marker: %w; run the command again", err)
			} else if len(batches) == 0 {
				break
			}
			_ = addEach(batches, visit) // the log has verified them
			at = t.next
		}
		var err error
		if len(d.missing) == 0 {
			err = j.gatherAgain(ctx, d.Damage, visit)
		} else {
			err = j.gather(ctx, d.Damage, visit, func(s span) error {
				if d.MayHaveMarkers() {
					t.gap(s)
				}
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
		at = max(at, d.To)
	}
	for _, o := range open {
		t.stillOpen(o.ProducerID, o.First)
	}
	return t.markers()
}
