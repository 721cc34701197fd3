package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// Transaction is a transactional id, and the transaction that it has open.
type Transaction struct {
	ID            string           `json:"id"`
	State         string           `json:"state"`
	ProducerID    int64            `json:"producer_id"`
	ProducerEpoch int16            `json:"producer_epoch"`
	TimeoutMs     int64            `json:"timeout_ms"`
	Started       *int64           `json:"started,omitempty"` // Unix milliseconds; nil: none is open
	Changed       int64            `json:"changed"`
	Coordinator   int32            `json:"coordinator"`
	Partitions    []TopicPartition `json:"partitions,omitempty"` // not in lists
	Request       *Request         `json:"request,omitempty"`    // that has the id; in lists only with an owner
}

// Request is what has become of a request to POST /v1/transactions.
type Request struct {
	State   string        `json:"state"`           // in_progress, committed
	Changed int64         `json:"changed"`         // Unix milliseconds
	Owner   string        `json:"owner,omitempty"` // the principal that sent it, if known
	Records []RecordPlace `json:"records,omitzero"`
}

// RecordPlace is where a record was written.
type RecordPlace struct {
	TopicPartition
	Offset int64 `json:"offset"`
}

// Transactions calls each for every transactional id that begins with prefix, in
// order; open leaves out those that have no transaction now.
func (c *Client) Transactions(ctx context.Context, prefix string, open bool, each func(Transaction) error) error {
	return c.TransactionsOf(ctx, "", prefix, open, each)
}

// TransactionsOf is Transactions for the HTTP transactions of owner, a user name or a
// principal. With an empty owner it is Transactions.
func (c *Client) TransactionsOf(ctx context.Context, owner, prefix string, open bool, each func(Transaction) error) error {
	query := url.Values{"limit": {"1000"}, "open": {strconv.FormatBool(open)}}
	if owner != "" {
		query.Set("owner", owner)
	}
	return eachItem(ctx, c, "transactions", prefix, query, each)
}

// Transaction describes a transactional id, or a request.
func (c *Client) Transaction(ctx context.Context, id string) (t Transaction, err error) {
	return c.TransactionOf(ctx, "", id)
}

// TransactionOf describes an HTTP transaction of owner. With an empty owner it is Transaction.
func (c *Client) TransactionOf(ctx context.Context, owner, id string) (Transaction, error) {
	return callFor[Transaction](ctx, c, http.MethodGet, transactionPath(owner, id), nil)
}

// AbortTransaction aborts what a transactional id has open, and fences its producer.
func (c *Client) AbortTransaction(ctx context.Context, id string) error {
	return c.AbortTransactionOf(ctx, "", id)
}

// AbortTransactionOf aborts an HTTP transaction of owner. With an empty owner it is AbortTransaction.
func (c *Client) AbortTransactionOf(ctx context.Context, owner, id string) error {
	return c.Call(ctx, http.MethodDelete, transactionPath(owner, id), nil, nil)
}

func transactionPath(owner, id string) string {
	if owner == "" {
		return Path("transactions", id)
	}
	return Path("transactions", id) + "?" + url.Values{"owner": {owner}}.Encode()
}
