package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// Transactions are the cluster's transactions; *transactions.Front implements it.
type Transactions interface {
	Begin(ctx context.Context, r transactions.Request) (transactions.Begun, error)
	Finish(ctx context.Context, e transactions.Ending) (visible bool, err error)
	Describe(ctx context.Context, id string) (transactions.Description, error)
	List(ctx context.Context, l transactions.Listing) ([]transactions.Description, error)
	Abort(ctx context.Context, id string) error
}

func newTransactionStatusJSON(t *transactions.Told) (*client.Request, error) {
	out := &client.Request{State: "in_progress", Changed: t.Changed, Owner: t.Owner}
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

func newTransactionJSON(d *transactions.Description) client.Transaction {
	out := client.Transaction{
		ID: d.ID, State: d.State.String(), ProducerID: d.Producer.ID, ProducerEpoch: d.Producer.Epoch,
		TimeoutMs: d.Timeout.Milliseconds(), Started: optional(d.Started), Changed: d.Changed, Coordinator: d.Coordinator,
	}
	for _, p := range d.Partitions {
		out.Partitions = append(out.Partitions, client.TopicPartition{Topic: p.Topic, Partition: p.Partition})
	}
	return out
}

// getTransactions implements GET /v1/transactions.
func (s *Server) getTransactions(w http.ResponseWriter, r *http.Request) error {
	q := transactionsQuery{listQuery: s.newListQuery()}
	if err := request.ParseQuery(r.URL.RawQuery, &q); err != nil {
		return err
	}
	l := transactions.Listing{Prefix: q.prefix, Open: q.open, Requests: q.requests, Owner: q.owner}
	list, next, err := listing[transactions.Description]{
		fetch: func(after string, n int) ([]transactions.Description, bool, error) {
			l.After, l.Limit = after, n
			list, err := s.transactions.List(r.Context(), l)
			return list, len(list) >= n, err
		},
		name:    func(d transactions.Description) string { return d.ID },
		visible: func(d transactions.Description) bool { return s.isListed(middleware.Identity(w), &l, &d) },
	}.page(q.after, q.limit)
	if err != nil {
		return err
	}
	page := struct {
		Transactions []client.Transaction `json:"transactions"`
		Next         *string              `json:"next_page_token,omitempty"`
	}{make([]client.Transaction, len(list)), next}
	for i := range list {
		page.Transactions[i] = newTransactionJSON(&list[i])
		if q.requests {
			if page.Transactions[i].Request, err = newTransactionStatusJSON(list[i].Request); err != nil {
				return err
			}
		}
	}
	return response.WriteJSON(w, &page)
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
func (s *Server) getTransaction(w http.ResponseWriter, r *http.Request) error {
	d, err := s.findTransaction(r, middleware.Identity(w))
	if err != nil {
		return err
	}
	who, out := middleware.Identity(w), newTransactionJSON(&d)
	hidden := func(topic string) bool { return !s.authz.MayDescribe(who, auth.Topic, topic) }
	out.Partitions = slices.DeleteFunc(out.Partitions, func(p client.TopicPartition) bool { return hidden(p.Topic) })
	if d.Request != nil {
		if out.Request, err = newTransactionStatusJSON(d.Request); err != nil {
			return err
		}
		out.Request.Records = slices.DeleteFunc(out.Request.Records, func(p client.RecordPlace) bool { return hidden(p.Topic) })
		owner := d.Request.Owner
		if isOwn(who, owner) && !seesAsOwner(who, owner) && len(out.Partitions)+len(out.Request.Records) == 0 {
			if err := s.authz.Require(who, auth.Describe, aTransactionalID(d.ID)); err != nil {
				return err
			}
		}
	}
	return response.WriteJSON(w, &out)
}

// deleteTransaction implements DELETE /v1/transactions/{id}. It aborts the open transaction and fences its producer.
func (s *Server) deleteTransaction(w http.ResponseWriter, r *http.Request) error {
	if err := s.abortTransaction(r, middleware.Identity(w)); err != nil && !errors.Is(err, txn.ErrInvalidState) { // none was open
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
