package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/replay"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// transactionQuery is the query of POST /v1/transactions.
type transactionQuery struct {
	writeQuery
	noWait bool
}

const waitVisibleParam = "wait_visible"

func (q *transactionQuery) Names() []string { return append(q.writeQuery.Names(), waitVisibleParam) }

func (q *transactionQuery) Set(name, v string) error {
	if name != waitVisibleParam {
		return q.writeQuery.Set(name, v)
	}
	wait, err := request.ParseBool(name, v)
	q.noWait = !wait
	return err
}

// postTransaction implements POST /v1/transactions: records for several topics, and a
// group's offsets, are applied together or not at all.
func (s *Server) postTransaction(w http.ResponseWriter, r *http.Request) error {
	var query transactionQuery
	if err := cmp.Or(request.ParseQuery(r.URL.RawQuery, &query), query.encoding.Check()); err != nil {
		return err
	}
	if request.BodyType(r) != response.TypeJSON {
		return request.UnsupportedType(r, response.TypeJSON+" (with curl, use --json)")
	}
	who := middleware.Identity(w)
	account := s.accountOf(r, who)
	if err := account.Admit(auth.ProducerByteRate); err != nil {
		return err
	}
	body, err := request.ReadBody(w, r, nil, s.limits.MaxBatchBytes)
	if err != nil {
		return err
	}
	parsed, err := recordjson.ParseTransaction(body, s.limits.record())
	if err != nil {
		return err
	}
	for i := range parsed.Records {
		if rec := &parsed.Records[i]; !rec.Delay.IsSet() {
			rec.Delay = query.delay
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	if parsed.ID == "" {
		parsed.ID = replay.Key(r)
	}
	begin := transactions.Request{ID: parsed.ID, Owner: userOf(who), Unnamed: parsed.ID == "", NoWait: query.noWait}
	if query.writeQuery != (writeQuery{}) { // the same body with another delay or schema is another request
		body = slices.Concat(body, []byte(r.URL.RawQuery))
	}
	begin.Hash, begin.Fingerprint = write.TransactionDigests(body, parsed, query.encoding)
	mutations := &quota.Mutations{Account: account}
	resolve := func(name string) (server.Topic, server.TopicLimits, error) {
		return s.transactionTopic(ctx, who, mutations, name)
	}
	t, err := s.writer.PlanTransaction(ctx, parsed.Records, query.encoding, s.newSchemas(ctx, w), resolve)
	if err != nil {
		begin.Partitions = []txn.Partition{{Topic: parsed.Records[0].Topic}} // Begin needs one, even to find a duplicate
		return s.respondIfCommitted(ctx, w, begin, err)
	}
	if t.Offsets, err = s.offsetsToCommit(ctx, who, parsed.Commit); err != nil {
		return err
	}
	if begin.Unnamed {
		begin.ID = s.newTransactionID()
	} else if c := s.ext.coordinators; c != nil && !c.Coordinates(begin.ID) {
		begin.Records = t.Records()
	}
	t.ID, t.Owner, t.Account, t.NoWait = begin.ID, begin.Owner, account, query.noWait
	begin.Partitions, begin.TopicIDs = t.Partitions(), t.TopicIDs()
	begun, err := s.beginTransaction(ctx, t, begin)
	if begun.Applied || errors.Is(err, server.ErrOutcomeUnknown) {
		t.Charge()
	}
	if err != nil {
		return err
	}
	if !begun.Committed {
		if begun.Answer, begun.Visible, err = t.Commit(ctx, s.transactions, s.groups, &begun); err != nil {
			return err
		}
	}
	return respondTransaction(w, t.ID, &begun)
}

// newTransactionID returns a random id. It prefers one that this node coordinates, which saves two round trips.
func (s *Server) newTransactionID() string {
	const tries = 32
	for try := 1; ; try++ {
		id := rand.Text()
		if c := s.ext.coordinators; c == nil || try == tries || c.Coordinates(id) {
			return id
		}
	}
}

// respondIfCommitted returns rejection, unless the request is the retry of a committed transaction
// whose schemas have changed since.
func (s *Server) respondIfCommitted(ctx context.Context, w http.ResponseWriter, r transactions.Request, rejection error) error {
	if code := problem.CodeOf(rejection); r.Unnamed || code != problem.CodeInvalidSchema && code != problem.CodeSchemaNotFound {
		return rejection
	}
	switch d, err := s.lookUp(ctx, transactions.Lookup{ID: r.ID, Owner: r.Owner, Exact: true}); {
	case errors.Is(err, txn.ErrUnknownID), err == nil && d.Request == nil:
		return rejection
	case err != nil:
		return err
	case !d.Request.Committed:
		return fmt.Errorf("%w: %q", transactions.ErrInProgress, r.ID)
	}
	begun, err := s.transactions.Begin(ctx, r) // compares the digests
	switch {
	case errors.Is(err, transactions.ErrOtherRequest):
		return rejection
	case err != nil:
		return err
	case begun.Committed:
		return respondTransaction(w, r.ID, &begun)
	}
	// The id has just expired. If this abort fails, the empty transaction times out.
	_, _ = s.transactions.Finish(ctx, transactions.Ending{ID: r.ID, Owner: r.Owner, Producer: begun.Producer})
	return rejection
}

// respondTransaction reports a commit.
func respondTransaction(w http.ResponseWriter, name string, b *transactions.Begun) error {
	id, err := json.Marshal(name)
	if err != nil {
		return err
	}
	duplicate := b.Committed && !b.Applied
	out := fmt.Appendf(nil, `{"id":%s,"duplicate":%t,"visible":%t,"records":%s}`+"\n", id, duplicate, b.Visible, b.Answer)
	response.WriteSmall(w, http.StatusOK, "", out)
	return nil
}

// transactionTopic authorizes a write to a topic, and finds or creates the topic.
func (s *Server) transactionTopic(ctx context.Context, who *auth.Identity, m *quota.Mutations, name string) (
	t server.Topic, limits server.TopicLimits, err error,
) {
	if err := s.authz.Require(who, auth.Write, authz.Topic(name)); err != nil {
		return t, limits, err
	}
	switch t, err = s.resolveTopic(ctx, m, name, s.authz.RequireCreate(who, name) == nil); {
	case err != nil:
		return t, limits, err
	case t.Internal:
		return t, limits, problem.Errorf(problem.CodeReservedTopic, "topic %s is internal", problem.Clip(name))
	}
	return t, s.broker.TopicLimits(t), nil
}

// beginTransaction begins t, or finds its earlier attempt.
//
// Release 0.2.0 stored neither an owner nor a fingerprint. A different body with the id of
// such a transaction may be another user's request or a reformatted retry, which must not be
// applied again. It is accepted only if the stored records show that it is not a retry.
func (s *Server) beginTransaction(ctx context.Context, t *write.Transaction, r transactions.Request) (transactions.Begun, error) {
	begun, err := s.transactions.Begin(ctx, r)
	if !errors.Is(err, transactions.ErrOtherRequest) || r.Owner == "" {
		return begun, err
	}
	if legacy, lookupErr := s.lookUp(ctx, transactions.Lookup{ID: r.ID, Exact: true}); lookupErr != nil || !t.DiffersFrom(ctx, &legacy) {
		return begun, err
	}
	r.Distinct = true
	return s.transactions.Begin(ctx, r)
}

// offsetsToCommit validates and authorizes the commit field. It returns nil if there are no offsets.
func (s *Server) offsetsToCommit(ctx context.Context, who *auth.Identity, c *recordjson.Commit) (*write.GroupOffsets, error) {
	if c == nil {
		return nil, nil
	}
	a := &write.GroupOffsets{From: map[group.TopicPartition]int64{}}
	switch {
	case c.Ack != nil && c.Group == nil && c.Offsets == nil:
		ack, err := s.parseAck(*c.Ack)
		if err != nil {
			return nil, err
		}
		a.First = s.firstOffsets(&ack)
		if c.Records != nil {
			done, _, ok := ack.First(*c.Records)
			if *c.Records < 0 || !ok || len(ack.Runs) == 0 {
				return nil, problem.InvalidField("commit.ack_records",
					"must be between 0 and the number of records in the response that returned the ack, got %d", *c.Records)
			}
			ack.Next = done
		}
		a.Committer = coordinator.Committer{Group: ack.Group, MemberID: ack.MemberID, Generation: ack.Generation}
		for _, n := range s.acked(&ack) {
			a.From[n.TopicPartition] = n.From
			a.Commits = append(a.Commits, coordinator.Committed{
				TopicPartition: n.TopicPartition, Commit: group.Commit{Offset: n.Offset, LeaderEpoch: -1, TopicID: n.TopicID, AsOf: n.AsOf},
			})
		}
	case c.Ack == nil && c.Records == nil && c.Group != nil && len(c.Offsets) > 0 && len(c.Offsets) <= group.MaxAckPartitions:
		if err := checkGroup(*c.Group); err != nil {
			return nil, err
		}
		a.Committer = coordinator.Committer{Group: *c.Group, Generation: -1}
		for i, o := range c.Offsets {
			err := s.authz.Require(who, auth.Read, authz.Topic(o.Topic))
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
			if err == nil {
				err = s.checkAsOf(ctx, o.Topic, o.Partition, o.Offset)
			}
			if err != nil {
				return nil, problem.InField(err, "commit.offsets["+strconv.Itoa(i)+"]")
			}
			a.Commits = append(a.Commits, coordinator.Committed{
				TopicPartition: group.TopicPartition{Topic: o.Topic, Partition: o.Partition},
				Commit:         group.Commit{Offset: o.Offset, LeaderEpoch: -1, TopicID: known.ID},
			})
		}
	default:
		return nil, problem.InvalidField("commit",
			`expected {"ack":"…"} from a poll, or {"group":"…","offsets":[…]} for a group without members`)
	}
	if err := s.authz.Require(who, auth.Read, auth.Resource{Type: auth.Group, Name: a.Committer.Group}); err != nil {
		return nil, err
	}
	for i := range a.Commits {
		if err := s.requireAcked(who, a.Commits[i].Topic); err != nil {
			return nil, err
		}
		if o := &a.Commits[i]; c.Ack != nil && s.passesRewind(o.TopicPartition, o.AsOf, o.Offset) {
			a.Committer.Generation = beforeTakeover
		}
	}
	var err error
	if a.Partition, err = s.groups.Home(ctx, a.Committer.Group); err != nil || len(a.Commits) == 0 {
		return nil, err
	}
	return a, nil
}

// firstOffsets returns the offset of the first record that an ack covers in each partition, or the end of
// its range if it has none there.
func (s *Server) firstOffsets(ack *group.Ack) map[group.TopicPartition]int64 {
	first := map[group.TopicPartition]int64{}
	if len(ack.Runs) == 0 { // the records are unknown
		return first
	}
	for i, next := range ack.Next {
		offset := next.Offset
		if at := slices.IndexFunc(ack.Runs, func(run group.Run) bool { return run.At == i }); at >= 0 {
			offset = ack.Runs[at].From
		}
		if t, err := s.broker.TopicByID(server.TopicID(next.Topic)); err == nil {
			first[group.TopicPartition{Topic: t.Name, Partition: next.Partition}] = offset
		}
	}
	return first
}
