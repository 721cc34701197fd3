package proof

import (
	"context"
	"encoding/json"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// joined judges the topics of a transaction. The one of groups' offsets is nobody's:
// who commits some is asked for the group.
func (b *Book) joined(ctx context.Context, method string, list []txn.Partition) {
	for _, p := range list {
		if p.Topic != coordinator.Topic {
			b.touch(ctx, method+"/topics", p.Topic)
		}
	}
}

func (b *Book) listed(ctx context.Context, list []transactions.Description) {
	for i := range list {
		b.touch(ctx, "Transactions.List", list[i].ID)
	}
}

type httpTransactions struct {
	api.Transactions
	book *Book
}

func (j *httpTransactions) Begin(ctx context.Context, r transactions.Request) (transactions.Begun, error) {
	j.book.joined(ctx, "Transactions.Begin", r.Partitions)
	return j.Transactions.Begin(ctx, r)
}

func (j *httpTransactions) Describe(ctx context.Context, id string) (transactions.Description, error) {
	j.book.touch(ctx, "Transactions.Describe", id)
	d, err := j.Transactions.Describe(ctx, id)
	j.described(ctx, id, &d)
	return d, err
}

func (j *httpTransactions) described(ctx context.Context, id string, d *transactions.Description) {
	j.book.joined(ctx, "Transactions.Describe", d.Partitions)
	if d.Request != nil && d.Request.Committed {
		var places []txn.Partition
		if err := json.Unmarshal(d.Request.Answer, &places); err != nil {
			j.book.t.Errorf("the answer to request %q: %v", id, err)
		}
		j.book.joined(ctx, "Transactions.Describe", places)
	}
}

func (j *httpTransactions) List(ctx context.Context, l transactions.Listing) ([]transactions.Description, error) {
	list, err := j.Transactions.List(ctx, l)
	if !l.Requests { // see LookUp
		j.book.listed(ctx, list)
	}
	return list, err
}

func (j *httpTransactions) Abort(ctx context.Context, id string) error {
	j.book.touch(ctx, "Transactions.Abort", id)
	return j.Transactions.Abort(ctx, id)
}

type kafkaTransactions struct {
	kafka.Transactions
	book *Book
}

func (j *kafkaTransactions) Find(ctx context.Context, id string) (server.NodeID, error) {
	j.book.touch(ctx, "Transactions.Find", id)
	return j.Transactions.Find(ctx, id)
}

func (j *kafkaTransactions) InitProducer(ctx context.Context, id string, e txn.Init) (txn.Producer, error) {
	j.book.touch(ctx, "Transactions.InitProducer", id)
	return j.Transactions.InitProducer(ctx, id, e)
}

func (j *kafkaTransactions) AddPartitions(ctx context.Context, id string, e txn.Add) error {
	j.book.touch(ctx, "Transactions.AddPartitions", id)
	j.book.joined(ctx, "Transactions.AddPartitions", e.Partitions)
	return j.Transactions.AddPartitions(ctx, id, e)
}

func (j *kafkaTransactions) End(ctx context.Context, id string, e txn.End) (txn.Producer, error) {
	j.book.touch(ctx, "Transactions.End", id)
	return j.Transactions.End(ctx, id, e)
}

func (j *kafkaTransactions) Describe(ctx context.Context, id string) (transactions.Description, error) {
	j.book.touch(ctx, "Transactions.Describe", id)
	d, err := j.Transactions.Describe(ctx, id)
	j.book.joined(ctx, "Transactions.Describe", d.Partitions)
	return d, err
}

func (j *kafkaTransactions) List(ctx context.Context, l transactions.Listing) ([]transactions.Description, error) {
	list, err := j.Transactions.List(ctx, l)
	j.book.listed(ctx, list)
	return list, err
}

func (j *kafkaTransactions) AbortIn(ctx context.Context, producer int64, partitions []txn.Partition) []error {
	j.book.touch(ctx, "Transactions.AbortIn", "")
	return j.Transactions.AbortIn(ctx, producer, partitions)
}
