package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxTransactionPartitions bounds what one request writes to.
	maxTransactionPartitions = 100
)

// transaction is a request that is carried out as a whole, or not at all.
type transaction struct {
	id      string
	owner   string   // see userOf
	hash    [16]byte // of the body, byte for byte
	records []recordjson.Record
	commit  *recordjson.Commit

	topics map[string]*produce // that are written to
	units  []*unit             // in the order of their first record
	places []spot              // of each record
	group  *acknowledged       // nil: no offsets
	quota  quota.Mutations
}

// unit is what goes to one partition.
type unit struct {
	topic string
	outcome
	builder *record.Builder
}

// spot is where a record goes.
type spot struct {
	unit  *unit
	delta int32
}

// acknowledged is what a transaction commits of a group.
type acknowledged struct {
	who       coordinator.Committer
	offsets   []coordinator.Committed
	from      map[group.TopicPartition]int64
	first     map[group.TopicPartition]int64
	partition txn.Partition
}

// scanTransaction reads the body.
func (s *Server) scanTransaction(body []byte) (*transaction, error) {
	parsed, err := recordjson.ParseTransaction(body, s.limits.record())
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(body)
	return &transaction{
		id: parsed.ID, hash: [16]byte(sum[:16]), records: parsed.Records, commit: parsed.Commit, topics: map[string]*produce{},
	}, nil
}

// plan judges the records and finds where they go. Nothing is applied yet.
func (t *transaction) plan(ctx context.Context, s *Server, who *auth.Identity) error {
	now := s.now().UnixMilli()
	units, sticky := map[txn.Partition]*unit{}, map[string]int32{}
	for i := range t.records {
		rec := t.records[i] // a copy: the fingerprint is of the record as it was sent
		at := "produce[" + itoa(int64(i)) + "]"
		p, err := t.topic(ctx, s, who, rec.Topic)
		if err == nil {
			err = p.check(&rec, "")
		}
		if err != nil {
			return indexed(problem.InField(err, at), i)
		}
		number := rec.Partition
		if last, ok := sticky[rec.Topic]; number == anyPartition && rec.Key == nil && ok {
			number = last
		}
		if number == anyPartition {
			if number, err = s.broker.ChoosePartition(ctx, p.topic, rec.Key, ""); err != nil {
				return err
			}
			if rec.Key == nil {
				sticky[rec.Topic] = number
			}
		}
		if rec.Timestamp = rec.Millis(); rec.Timestamp < 0 {
			rec.Timestamp = now
		}
		to := txn.Partition{Topic: rec.Topic, Partition: number}
		u := units[to]
		if most := p.limits.MaxMessageBytes; u != nil && most > 0 && u.builder.Len()+record.RecordSize(rec.Key, rec.Value, rec.Headers) > most {
			return indexed(problem.New(problem.CodeRecordTooLarge,
				"%s: the total size of the records for %s/%d exceeds the topic's max.message.bytes, %d",
				at, problem.Clip(rec.Topic), number, most), i)
		}
		if u == nil {
			if len(units) == maxTransactionPartitions {
				return indexed(problem.New(problem.CodeBodyTooLarge, "%s: a transaction can write to at most %d partitions",
					at, maxTransactionPartitions), i)
			}
			u = &unit{topic: rec.Topic, builder: record.NewBuilder(p.limits.Compression)}
			u.partition, u.safe = number, true
			u.builder.Reset(0, 0)
			units[to] = u
			t.units = append(t.units, u)
		}
		t.places = append(t.places, spot{u, u.builder.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)})
	}
	return t.acknowledge(ctx, s, who)
}

// indexed says which record is to blame.
func indexed(err error, i int) error {
	e, ok := err.(*problem.Error) // the request's own, never wrapped
	if !ok {
		e = problem.Translate(err)
	}
	out, index := *e, int64(i)
	out.Members.Index = &index
	return &out
}

func (t *transaction) topic(ctx context.Context, s *Server, who *auth.Identity, name string) (*produce, error) {
	if p := t.topics[name]; p != nil {
		return p, nil
	}
	if err := s.need(who, auth.Write, aTopic(name)); err != nil {
		return nil, err
	}
	found, err := s.resolveTopic(ctx, &t.quota, name, s.needCreate(who, name) == nil)
	if err == nil && found.Internal {
		err = problem.New(problem.CodeReservedTopic, "topic %s is internal", problem.Clip(name))
	}
	if err != nil {
		return nil, err
	}
	p := &produce{topic: found, limits: s.broker.TopicLimits(found), partition: anyPartition}
	t.topics[name] = p
	return p, nil
}

// acknowledge reads what the transaction commits of a group.
func (t *transaction) acknowledge(ctx context.Context, s *Server, who *auth.Identity) error {
	c := t.commit
	if c == nil {
		return nil
	}
	a := &acknowledged{from: map[group.TopicPartition]int64{}}
	switch {
	case c.Ack != nil && c.Group == nil && c.Offsets == nil:
		ack, err := group.ParseAck(s.groups.Secret(), *c.Ack)
		if err != nil {
			return err
		}
		a.first = s.firstOffsets(&ack)
		if c.Records != nil {
			done, _, ok := ack.First(*c.Records)
			if *c.Records < 0 || !ok || len(ack.Runs) == 0 {
				return problem.InvalidField("commit.ack_records",
					"must be between 0 and the number of records in the response that returned the ack, got %d", *c.Records)
			}
			ack.Next = done
		}
		a.who = coordinator.Committer{Group: ack.Group, MemberID: ack.MemberID, Generation: ack.Generation}
		for _, n := range s.acked(&ack) {
			a.from[n.TopicPartition] = n.From
			a.offsets = append(a.offsets, coordinator.Committed{
				TopicPartition: n.TopicPartition, Commit: group.Commit{Offset: n.Offset, LeaderEpoch: -1, TopicID: n.TopicID},
			})
		}
	case c.Ack == nil && c.Records == nil && c.Group != nil && len(c.Offsets) > 0 && len(c.Offsets) <= group.MaxAckPartitions:
		if err := checkGroup(*c.Group); err != nil {
			return err
		}
		a.who = coordinator.Committer{Group: *c.Group, Generation: -1}
		for i, o := range c.Offsets {
			err := s.need(who, auth.Read, aTopic(o.Topic))
			var known server.Topic
			if err == nil {
				known, err = s.broker.Topic(o.Topic)
			}
			if err == nil && (o.Partition < 0 || o.Partition >= known.Partitions) {
				err = problem.UnknownPartition(o.Topic, o.Partition, known.Partitions)
			}
			if err == nil && (o.Offset < 0 || o.Offset > server.MaxOffset) {
				err = problem.InvalidField("offset", "expected an integer from 0 to %d, got %d", server.MaxOffset, o.Offset)
			}
			if err != nil {
				return problem.InField(err, "commit.offsets["+itoa(int64(i))+"]")
			}
			a.offsets = append(a.offsets, coordinator.Committed{
				TopicPartition: group.TopicPartition{Topic: o.Topic, Partition: o.Partition},
				Commit:         group.Commit{Offset: o.Offset, LeaderEpoch: -1, TopicID: known.ID},
			})
		}
	default:
		return problem.InvalidField("commit", `expected {"ack":"…"} from a poll, or {"group":"…","offsets":[…]} for a group without members`)
	}
	if err := s.need(who, auth.Read, auth.Resource{Type: auth.Group, Name: a.who.Group}); err != nil {
		return err
	}
	for i := range a.offsets {
		if err := s.needAcked(who, a.offsets[i].Topic); err != nil {
			return err
		}
	}
	home, err := s.groups.Home(ctx, a.who.Group)
	if err != nil {
		return err
	}
	a.partition = txn.Partition{Topic: coordinator.Topic, Partition: home}
	if len(a.offsets) > 0 {
		t.group = a
	}
	return nil
}

// firstOffsets returns the offset of the first record that an ack covers in each partition.
func (s *Server) firstOffsets(ack *group.Ack) map[group.TopicPartition]int64 {
	first := map[group.TopicPartition]int64{}
	for _, run := range slices.Backward(ack.Runs) {
		next := &ack.Next[run.At]
		if t, err := s.broker.TopicByID(server.TopicID(next.Topic)); err == nil {
			first[group.TopicPartition{Topic: t.Name, Partition: next.Partition}] = run.From
		}
	}
	return first
}

// partitions are all that the transaction writes to.
func (t *transaction) partitions() (list []txn.Partition) {
	for _, u := range t.units {
		list = append(list, txn.Partition{Topic: u.topic, Partition: u.partition})
	}
	if t.group != nil {
		list = append(list, t.group.partition)
	}
	slices.SortFunc(list, txn.Partition.Compare)
	return list
}

// batch is the unit's, which its partition will own.
func (u *unit) batch(p txn.Producer) []byte {
	u.builder.SetProducer(p.ID, p.Epoch, 0)
	u.builder.SetTransactional()
	return bytes.Clone(u.builder.Build(nil))
}
