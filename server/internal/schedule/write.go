package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/base/headertext"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
)

// write is the record of one run, with its destination. It is subject to the same rules as a write by the owner.
type write struct {
	partition.RecordAppend
	topic     server.Topic
	partition int32
	owner     *auth.Identity
	// spent means that the record may have been written, so what prepare has charged is not refunded.
	spent bool
}

// recordOf returns the record of a run. run identifies it among those of the schedule.
func recordOf(sc *Schedule, due int64, run string) partition.RecordAppend {
	headers := make([]record.HeaderKV, 0, len(sc.Record.Headers)+2)
	for _, h := range sc.Record.Headers {
		headers = append(headers, record.HeaderKV{Key: h.Name, Value: h.Value})
	}
	headers = append(headers,
		record.HeaderKV{Key: nameHeader, Value: []byte(sc.Name)},
		record.HeaderKV{Key: timeHeader, Value: strconv.AppendInt(nil, due, 10)})
	// There is no BodyHash, because the record may have been changed between two attempts.
	return partition.RecordAppend{
		Key: sc.Record.Key, Value: sc.Record.Value, Headers: headers, Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
		IdempotencyKey: "schedule-" + sc.ID + "-" + run, Owner: partition.OwnerOf("Schedule:" + sc.Name),
	}
}

const addedHeaders headertext.Group = nameHeader

// escapeHeaders makes the headers that recordOf has added printable, if that is enabled and all nodes can read it.
func (s *Service) escapeHeaders(sc *Schedule, r *partition.RecordAppend) {
	if own := len(sc.Record.Headers); s.o.ASCIIHeaders && s.meta.Allows(format.TextHeaders) {
		r.Headers = append(r.Headers[:own], addedHeaders.Escape(r.Headers[own:])...)
	}
}

// scheduledRecord returns the record of a due time.
func scheduledRecord(sc *Schedule, due int64) partition.RecordAppend {
	return recordOf(sc, due, strconv.FormatInt(due, 10))
}

// CheckTopic reports whether a topic, which need not exist yet, would accept a schedule's record.
func (s *Service) CheckTopic(ctx context.Context, sc *Schedule, t server.Topic) error {
	r := recordOf(sc, s.now(), manualRun("", "")) // the longer kind of key
	s.escapeHeaders(sc, &r)
	return s.checkRecord(ctx, sc, t, &r)
}

func (s *Service) checkRecord(ctx context.Context, sc *Schedule, t server.Topic, r *partition.RecordAppend) error {
	if t.Internal {
		return fmt.Errorf("%w: topic %s is internal, so a schedule cannot write to it", server.ErrReservedTopic, t.Name)
	}
	if err := t.CheckNotMirrored(); err != nil {
		return err
	}
	switch limits, p := s.o.Broker.TopicLimits(t), sc.Record.Partition; {
	case p != nil && *p >= t.Partitions:
		return invalidf("record.partition", "is %d, but topic %s has the partitions 0 to %d", *p, t.Name, t.Partitions-1)
	case limits.Compacted && r.Key == nil:
		return invalidf("record.key", "is required because topic %s is compacted", t.Name)
	case limits.MaxMessageBytes > 0 && r.Size() > limits.MaxMessageBytes:
		return fmt.Errorf("%w: the record has %d bytes with the schedule's headers, but the max.message.bytes of topic %s is %d",
			server.ErrTooLarge, r.Size(), t.Name, limits.MaxMessageBytes)
	case limits.Validation.Enabled():
		return concealRecord(s.o.Validator(ctx, t.Name, limits.Validation)(r.Key, r.Value, r.Headers), t.Name)
	}
	return nil
}

// prepare checks that a record may be written now, and chooses its partition. It audits a denial
// unless that is the known failure, because retries would flood the audit log. If it succeeds, it has
// charged the owner's quota, and the caller must defer refund.
func (s *Service) prepare(ctx context.Context, sc *Schedule, r partition.RecordAppend, known *timetable.Failure) (w write, err error) {
	s.escapeHeaders(sc, &r)
	w.RecordAppend = r
	var denial auth.Denial
	if w.owner, denial, err = s.authorize(sc); err != nil {
		if known == nil || known.Reason != reasonOf(err) {
			s.o.Security.RecordDenial(denial)
		}
		return w, err
	}
	if w.topic, err = s.o.Broker.Topic(sc.Topic); err != nil {
		return w, fmt.Errorf("%w; create it, or change the schedule's topic", err)
	}
	if err := s.checkRecord(ctx, sc, w.topic, &r); err != nil {
		return w, err
	}
	if p := sc.Record.Partition; p != nil {
		w.partition = *p
	} else if w.partition, err = s.o.Broker.ChoosePartitionFor(ctx, w.topic, r.Key, r.Attempt()); err != nil {
		return w, err
	}
	s.quota.Lock()
	defer s.quota.Unlock()
	if wait := s.charge(&w, 0); wait > 0 {
		return w, &schedulespec.QuotaError{Owner: w.owner.Principal, Wait: wait}
	}
	s.charge(&w, 1)
	return w, nil
}

// refund returns the charge for a record that was certainly not written.
func (s *Service) refund(w *write) {
	if !w.spent {
		s.charge(w, -1)
	}
}

// authorize returns the owner as it is now, if it may write to the topic.
func (s *Service) authorize(sc *Schedule) (*auth.Identity, auth.Denial, error) {
	const takeOver = "change the schedule as a user who may write to the topic"
	denial := auth.Denial{Protocol: "http", Request: "scheduled write", Detail: "schedule " + sc.Name}
	topic := auth.Resource{Type: auth.Topic, Name: sc.Topic}
	owner := queue.Owner{Principal: sc.Owner, Login: queue.Login(sc.Login)}
	who, err := owner.Identity(s.o.Security)
	if err != nil {
		who = s.o.Security.Anonymous(netip.Addr{}) // where anyone may write, as after a restore without the users
	}
	switch {
	case who == nil:
		if sc.Owner == "" {
			err = errors.New("it has no owner, and authentication is required")
		}
		denial.Who, denial.Reason = &auth.Identity{Principal: cmp.Or(sc.Owner, auth.Anonymous)}, auth.ReasonRevoked
		return nil, denial, fmt.Errorf("%w: %v; %s", schedulespec.ErrOwnerDenied, err, takeOver)
	case !s.o.Security.Allowed(who, auth.Write, topic):
		denial.Who, denial.Reason, denial.Operation, denial.Resource = who, auth.ReasonACL, auth.Write, topic
		return nil, denial, fmt.Errorf("%w: the owner %s does not have Write on topic %s; grant it, or %s", schedulespec.ErrOwnerDenied, who.Principal, sc.Topic, takeOver)
	}
	return who, denial, nil
}

// charge counts a record times times toward the owner's quota, and returns how long that is overdrawn.
func (s *Service) charge(w *write, times int) time.Duration {
	size := len(w.Key) + len(w.Value)
	for _, h := range w.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return s.o.Security.Throttle(w.owner, "", auth.ProducerByteRate, times*size)
}

// append writes the record, and waits through a change of the partition's leader. Unless an error
// is ErrOutcomeUnknown, this call has not written the record and never will.
func (s *Service) append(ctx context.Context, w *write) (a partition.Appended, err error) {
	if s.o.Mutation.OmitsKey {
		w.IdempotencyKey = ""
	}
	tracked, unknown := outcome.Start(ctx), false
	for again := true; again; again = server.LeaderMoved(err) && s.o.Broker.AwaitLeader(ctx) {
		a, err = s.appendOnce(ctx, w)
		unknown = unknown || errors.Is(err, server.ErrOutcomeUnknown)
	}
	w.spent = err == nil && !a.Duplicate || err != nil && unknown
	switch {
	case err != nil && !unknown:
		tracked.Rejected()
	case err != nil && !errors.Is(err, server.ErrOutcomeUnknown):
		err = fmt.Errorf("%w: %v", server.ErrOutcomeUnknown, err)
	}
	return a, err
}

func (s *Service) appendOnce(ctx context.Context, w *write) (partition.Appended, error) {
	// A process that was suspended must not send a record whose key the partition may have forgotten.
	if deadline, ok := ctx.Deadline(); ctx.Err() != nil || ok && time.Until(deadline) <= 0 {
		return partition.Appended{}, fmt.Errorf("%w: the write to %s/%d timed out", server.ErrNoLeader, w.topic.Name, w.partition)
	}
	if _, err := s.o.Broker.TopicByID(w.topic.ID); err != nil { // the name may be another topic's now
		return partition.Appended{}, err
	}
	pending, err := s.o.Broker.BeginRecord(ctx, w.topic.Name, w.partition, w.RecordAppend)
	if err != nil {
		return partition.Appended{}, err
	}
	return pending.Wait(ctx)
}

// runOf describes an appended record.
func (s *Service) runOf(w *write, a partition.Appended) timetable.Run {
	if a.Timestamp < 0 {
		a.Timestamp = s.now()
	}
	return timetable.Run{Written: a.Timestamp, Topic: w.topic.Name, Partition: w.partition, Offset: a.Offset}
}

// reasonOf is the stored text of a failure.
func reasonOf(err error) string { return fmt.Sprintf("%.500s", err.Error()) }
