package api

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// Transactions are the cluster's; *transactions.Front has them.
type Transactions interface {
	Begin(ctx context.Context, r transactions.Request) (transactions.Begun, error)
	Finish(ctx context.Context, e transactions.Ending) (visible bool, err error)
	Describe(ctx context.Context, id string) (transactions.Description, error)
	List(ctx context.Context, l transactions.Listing) ([]transactions.Description, error)
	Abort(ctx context.Context, id string) error
}

// abortTime bounds the abort of what was refused; who is gone is aborted anyway.
const abortTime = 5 * time.Second

// postTransaction implements POST /v1/transactions: records for several topics, and
// what a group has read, are applied together or not at all.
func (s *Server) postTransaction(w http.ResponseWriter, r *http.Request) {
	if err := s.transact(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) transact(w http.ResponseWriter, r *http.Request) error {
	if err := request.ParseQuery(r.URL.RawQuery, request.KnownParams(nil)); err != nil {
		return err
	}
	if request.BodyType(r) != response.TypeJSON {
		return request.UnsupportedType(r, response.TypeJSON+" (with curl, use --json)")
	}
	payer := s.accountOf(r, middleware.Identity(w))
	if err := payer.Admit(auth.ProducerByteRate); err != nil {
		return err
	}
	body, err := request.ReadBody(w, r, nil, s.limits.MaxBatchBytes)
	if err != nil {
		return err
	}
	t, err := s.scanTransaction(body)
	if err != nil {
		return err
	}
	t.quota.Account = payer
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	if err := t.plan(ctx, s, middleware.Identity(w)); err != nil {
		return err
	}
	t.owner = userOf(middleware.Identity(w))
	request := transactions.Request{ID: t.id, Owner: t.owner, Hash: t.hash, Partitions: t.partitions()}
	if t.id == "" {
		t.id = rand.Text()
		request.ID, request.Unnamed = t.id, true
	} else {
		request.Fingerprint = t.fingerprint()
	}
	begun, err := s.beginTransaction(ctx, t, request)
	if err != nil {
		return err
	}
	records, visible := begun.Answer, begun.Visible
	if !begun.Committed {
		if records, visible, err = s.carryOut(ctx, t, &begun); err != nil {
			return err
		}
	}
	id, err := json.Marshal(t.id)
	if err != nil {
		return err
	}
	out := append([]byte(`{"id":`), id...)
	out = append(out, `,"duplicate":`...)
	out = appendBool(out, begun.Committed)
	out = append(out, `,"visible":`...)
	out = appendBool(out, visible)
	out = append(append(out, `,"records":`...), records...)
	response.WriteSmall(w, http.StatusOK, "", append(out, "}\n"...))
	return nil
}

func appendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, "true"...)
	}
	return append(dst, "false"...)
}

// carryOut writes everything and commits it. After an error nothing is applied, but
// where the outcome is unknown: the same request again tells it.
func (s *Server) carryOut(ctx context.Context, t *transaction, b *transactions.Begun) (answer []byte, visible bool, err error) {
	cost := 0
	for i := range t.records {
		cost += recordCost(&t.records[i])
	}
	t.quota.Charge(auth.ProducerByteRate, cost)
	if err := s.writeAll(ctx, t, b); err != nil {
		t.refundUnwritten()
		gone, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
		defer cancel()
		_, _ = s.transactions.Finish(gone, transactions.Ending{ID: t.id, Owner: t.owner, Producer: b.Producer}) // else its time ends it
		return nil, false, expired(err)
	}
	answer = t.answer()
	commit := transactions.Ending{ID: t.id, Owner: t.owner, Producer: b.Producer, Commit: true, Answer: answer}
	visible, err = s.transactions.Finish(ctx, commit)
	switch {
	case err == nil, errors.Is(err, server.ErrOutcomeUnknown):
	case errors.Is(err, txn.ErrFenced): // the only proof that the commit was rejected
		err = expired(err)
	default:
		err = fmt.Errorf("%w: %w", server.ErrOutcomeUnknown, err)
	}
	return answer, visible, err
}

// refundUnwritten refunds the records of a failed transaction that reached no log. Those that
// did take space and replication although they are aborted, and stay charged.
func (t *transaction) refundUnwritten() {
	refund := 0
	for i, p := range t.places {
		if u := p.unit; u.lane == nil || u.err != nil && problem.OutcomeOf(u.err) != problem.Unknown {
			refund += recordCost(&t.records[i])
		}
	}
	t.quota.Charge(auth.ProducerByteRate, -refund)
}

// expired names the errors of a transaction that was aborted for its time, or by
// somebody: the producer is the server's own, so what it is told of itself is none of the
// client's faults.
func expired(err error) error {
	for _, sentinel := range []error{
		txn.ErrFenced, server.ErrNotAdmitted, txn.ErrInvalidEpoch, txn.ErrUnknownProducer, txn.ErrAbortable, txn.ErrConcurrent,
		partition.ErrStaleEpoch, partition.ErrSequenceGap, partition.ErrDuplicateSequence, partition.ErrInTransaction,
	} {
		if errors.Is(err, sentinel) {
			return &problem.Error{Code: problem.CodeThrottled, Cause: err, Detail: "the transaction timed out or was aborted by another request; " +
				"send it again"}
		}
	}
	return err
}

// writeAll writes all batches and offsets at once, and waits for them.
func (s *Server) writeAll(ctx context.Context, t *transaction, b *transactions.Begun) error {
	in := partition.Transaction{ID: b.Name, Number: &b.Number, Fresh: true}
	offsets := make(chan error, 1)
	if g := t.group; g == nil {
		offsets <- nil
	} else {
		go func() {
			offsets <- s.groups.CommitIn(ctx, g.who, coordinator.InTransaction{
				Transaction: in, ProducerID: b.Producer.ID, Epoch: b.Producer.Epoch, From: g.from, First: g.first,
			}, g.offsets)
		}()
	}
	var failed error
	for _, u := range t.units {
		batch := u.batch(b.Producer)
		h, err := record.ParseHeader(batch)
		if err != nil {
			failed = err
			break
		}
		u.send = s.sender(ctx, u.topic, u.partition, partition.BatchAppend{
			Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions, Transaction: &in,
		})
		s.newLane(u.topic, u.partition).begin(&u.outcome)
	}
	for _, u := range t.units {
		if u.lane != nil {
			u.wait(ctx, s)
		}
		if failed == nil && u.err != nil {
			failed = &problem.Error{Code: problemCode(u.err), Cause: u.err, Detail: "nothing was applied: " + u.err.Error()}
		}
	}
	if err := <-offsets; err != nil {
		return late(err)
	}
	return failed
}

// problemCode is the code of an error after which everything is aborted: that it may
// have been applied does not matter any more.
func problemCode(err error) string {
	if p, _ := problem.From(err); p.Outcome != problem.Unknown {
		return p.Code
	}
	return problem.CodeNotEnoughReplicas
}

// late says what an ack means that comes too late.
func late(err error) error {
	if errors.Is(err, group.ErrIllegalGeneration) || errors.Is(err, group.ErrUnknownMember) {
		return &problem.Error{Code: problem.CodeFencedGeneration, Cause: err, Detail: "the group has rebalanced since the poll that returned this ack: " +
			"poll without ack and process those records instead; nothing was applied"}
	}
	return err
}

// shownRecord is where a record of a transaction is.
type shownRecord struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// answer tells where each record is.
func (t *transaction) answer() []byte {
	list := make([]shownRecord, len(t.places))
	for i, p := range t.places {
		list[i] = shownRecord{p.unit.topic, p.unit.partition, p.unit.appended.Offset + int64(p.delta)}
	}
	b, err := json.Marshal(list)
	if err != nil {
		panic("api: offsets can't be encoded: " + err.Error())
	}
	return b
}

// shownTransaction is schema Transaction.
type shownTransaction struct {
	ID          string           `json:"id"`
	State       string           `json:"state"`
	ProducerID  int64            `json:"producer_id"`
	Epoch       int16            `json:"producer_epoch"`
	TimeoutMs   int64            `json:"timeout_ms"`
	Started     *int64           `json:"started,omitempty"`
	Changed     int64            `json:"changed"`
	Coordinator int32            `json:"coordinator"`
	Partitions  []shownPartition `json:"partitions,omitempty"`
	Request     *shownRequest    `json:"request,omitempty"`
}

type shownPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// shownRequest is schema TransactionStatus.
type shownRequest struct {
	State   string        `json:"state"`
	Changed int64         `json:"changed"`
	Owner   string        `json:"owner,omitempty"`
	Records []shownRecord `json:"records,omitzero"`
}

func showRequest(t *transactions.Told) (*shownRequest, error) {
	out := &shownRequest{State: "in_progress", Changed: t.Changed, Owner: t.Owner}
	if t.Committed {
		out.State = "committed"
	}
	if t.Answer != nil { // a list has none
		if err := json.Unmarshal(t.Answer, &out.Records); err != nil {
			return nil, &problem.Error{Code: problem.CodeInternal, Detail: problem.InternalDetail, Cause: err}
		}
	}
	return out, nil
}

func showTransaction(d *transactions.Description) shownTransaction {
	out := shownTransaction{
		ID: d.ID, State: d.State.String(), ProducerID: d.Producer.ID, Epoch: d.Producer.Epoch,
		TimeoutMs: d.Timeout.Milliseconds(), Changed: d.Changed, Coordinator: d.Coordinator,
	}
	if d.Started != 0 {
		out.Started = &d.Started
	}
	for _, p := range d.Partitions {
		out.Partitions = append(out.Partitions, shownPartition{p.Topic, p.Partition})
	}
	return out
}

// getTransactions implements GET /v1/transactions.
func (s *Server) getTransactions(w http.ResponseWriter, r *http.Request) {
	if err := s.listTransactions(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) listTransactions(w http.ResponseWriter, r *http.Request) error {
	q := transactionsQuery{listQuery: listQuery{limit: defaultPage, most: s.limits.MaxPage}}
	if err := request.ParseQuery(r.URL.RawQuery, &q); err != nil {
		return err
	}
	var page struct {
		Transactions []shownTransaction `json:"transactions"`
		Next         string             `json:"next_page_token,omitempty"`
	}
	page.Transactions = []shownTransaction{}
	who := middleware.Identity(w)
	l := transactions.Listing{Prefix: q.prefix, After: q.after, Limit: q.limit + 1, Open: q.open, Requests: q.requests, Owner: q.owner}
	for {
		list, err := s.transactions.List(r.Context(), l)
		if err != nil {
			return err
		}
		for i := range list {
			l.After = list[i].ID
			if !s.isListed(who, &l, &list[i]) {
				continue
			}
			if len(page.Transactions) == q.limit {
				page.Next = pageToken(page.Transactions[q.limit-1].ID)
				break
			}
			shown := showTransaction(&list[i])
			if l.Requests {
				if shown.Request, err = showRequest(list[i].Request); err != nil {
					return err
				}
			}
			page.Transactions = append(page.Transactions, shown)
		}
		if page.Next != "" || len(list) < l.Limit {
			return s.writeJSON(w, &page)
		}
	}
}

type transactionsQuery struct {
	listQuery
	open     bool
	requests bool // of owner, instead of transactional ids
	owner    string
}

func (q *transactionsQuery) Names() []string { return append(q.listQuery.Names(), "open", ownerParam) }

func (q *transactionsQuery) Set(name, value string) (err error) {
	switch name {
	case "open":
		q.open, err = request.ParseBool(name, value)
	case ownerParam:
		q.requests = true
		q.owner, err = parseOwner(value)
	default:
		err = q.listQuery.Set(name, value)
	}
	return err
}

// getTransaction implements GET /v1/transactions/{id}.
func (s *Server) getTransaction(w http.ResponseWriter, r *http.Request) {
	if err := s.describeTransaction(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) describeTransaction(w http.ResponseWriter, r *http.Request) error {
	d, err := s.findTransaction(r, middleware.Identity(w))
	if err != nil {
		return err
	}
	who, shown := middleware.Identity(w), showTransaction(&d)
	hidden := func(topic string) bool { return !s.sees(who, auth.Topic, topic) }
	shown.Partitions = slices.DeleteFunc(shown.Partitions, func(p shownPartition) bool { return hidden(p.Topic) })
	if d.Request != nil {
		if shown.Request, err = showRequest(d.Request); err != nil {
			return err
		}
		shown.Request.Records = slices.DeleteFunc(shown.Request.Records, func(p shownRecord) bool { return hidden(p.Topic) })
	}
	return s.writeJSON(w, &shown)
}

// deleteTransaction implements DELETE /v1/transactions/{id}: what is open is
// aborted, and its producer fenced.
func (s *Server) deleteTransaction(w http.ResponseWriter, r *http.Request) {
	err := s.abortTransaction(r, middleware.Identity(w))
	if err != nil && !errors.Is(err, txn.ErrInvalidState) { // nothing was open
		problem.Write(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (s *Server) writeJSON(w http.ResponseWriter, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	response.WriteSmall(w, http.StatusOK, "", append(b, '\n'))
	return nil
}

// listQuery is which part of a list is wanted.
type listQuery struct {
	prefix, after string
	limit, most   int
}

func (q *listQuery) Names() []string { return []string{"prefix", "limit", "page_token"} }

func (q *listQuery) Set(name, value string) (err error) {
	switch name {
	case "prefix":
		q.prefix = value
	case "page_token":
		q.after, err = parsePageToken(value)
	case "limit":
		if q.limit, err = strconv.Atoi(value); err != nil || q.limit < 1 || q.limit > q.most {
			return problem.InvalidParameter("limit", "expected an integer from 1 to %d, got %s", q.most, problem.Quote(value))
		}
	}
	return err
}
