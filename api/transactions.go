package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// Transactions are the cluster's; *transactions.Front has them.
type Transactions interface {
	Begin(ctx context.Context, r transactions.Request) (transactions.Begun, error)
	Finish(ctx context.Context, e transactions.Ending) (visible bool, err error)
	Describe(ctx context.Context, id string) (transactions.Description, error)
	List(ctx context.Context, l transactions.Listing) ([]transactions.Description, error)
	Abort(ctx context.Context, id string) error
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
	State   string           `json:"state"`
	Changed int64            `json:"changed"`
	Owner   string           `json:"owner,omitempty"`
	Records []write.Location `json:"records,omitzero"`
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
		shown.Request.Records = slices.DeleteFunc(shown.Request.Records, func(p write.Location) bool { return hidden(p.Topic) })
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
