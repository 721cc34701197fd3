package main

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// TransactionCmd groups the commands over transactions.
type TransactionCmd struct {
	List     TransactionListCmd     `cmd:"" aliases:"ls" help:"List transactional ids."`
	Describe TransactionDescribeCmd `cmd:"" help:"Show what a producer has open, or what became of a request."`
	Hanging  TransactionHangingCmd  `cmd:"" help:"List transactions that have been open for long."`
	Abort    TransactionAbortCmd    `cmd:"" help:"Abort what producers have open."`
}

// TransactionListCmd lists transactional ids.
type TransactionListCmd struct {
	Remote `embed:""`
	Prefix string `arg:"" optional:"" help:"Only ids that begin with this."`
	Owner  string `placeholder:"USER" help:"List this user's HTTP transactions by their id instead."`
}

// Help shows examples.
func (TransactionListCmd) Help() string {
	return `Those of Kafka producers, and of requests to POST /v1/transactions, which begin
with http. With --output json each line is one id. You need no ACL to list your own
HTTP transactions with --owner.

Examples:

    chronik transaction list
    chronik transaction list --owner alice
    chronik transaction list billing- --output json`
}

// Run lists the ids page by page.
func (c TransactionListCmd) Run(ctx context.Context, streams Streams) error {
	return listTransactions(ctx, streams, &c.Remote, c.Owner, c.Prefix, false, func(*client.Transaction) bool { return true })
}

func listTransactions(
	ctx context.Context, streams Streams, r *Remote, owner, prefix string, open bool, wanted func(*client.Transaction) bool,
) error {
	api, err := r.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	var rows [][]any
	err = api.TransactionsOf(ctx, owner, prefix, open, func(t client.Transaction) error {
		switch {
		case !wanted(&t):
			return nil
		case r.JSON():
			return writeJSON(streams.Out, t)
		}
		rows = append(rows, []any{t.ID, t.State, openFor(&t), t.ProducerID, t.ProducerEpoch, t.Coordinator})
		return nil
	})
	if err != nil || r.JSON() {
		return err
	}
	return writeTable(streams.Out, "ID STATE OPEN PRODUCER EPOCH COORDINATOR", rows)
}

// openFor is for how long the transaction has been open.
func openFor(t *client.Transaction) string {
	if t.Started == nil {
		return "-"
	}
	return max(time.Since(time.UnixMilli(*t.Started)).Round(time.Second), 0).String()
}

// TransactionHangingCmd lists what readers may wait for.
type TransactionHangingCmd struct {
	Remote `embed:""`
	Longer time.Duration `default:"1m" placeholder:"DURATION" help:"Only those that have been open for longer."`
}

// Help shows examples.
func (TransactionHangingCmd) Help() string {
	return `Readers of committed records wait in a partition for the transaction that began
first. One is aborted by itself when its producer's timeout is over; to end it
sooner, stop the producer, and then:

    chronik transaction abort ID

Examples:

    chronik transaction hanging
    chronik transaction hanging --longer 10s --output json`
}

// Run lists them.
func (c TransactionHangingCmd) Run(ctx context.Context, streams Streams) error {
	return listTransactions(ctx, streams, &c.Remote, "", "", true, func(t *client.Transaction) bool {
		return t.Started != nil && time.Since(time.UnixMilli(*t.Started)) >= c.Longer
	})
}

// TransactionDescribeCmd shows one transactional id, or one request.
type TransactionDescribeCmd struct {
	Remote `embed:""`
	ID     string `arg:"" name:"id" help:"A transactional id, or that of a request."`
	Owner  string `placeholder:"USER" help:"Show this user's HTTP transaction; by default your own, if there is one."`
}

// Help shows examples.
func (TransactionDescribeCmd) Help() string {
	return `Who has lost the answer to POST /v1/transactions sees whether the request was
committed, and where its records are.

Examples:

    chronik transaction describe billing-1
    chronik transaction describe order-17
    chronik transaction describe order-17 --owner alice`
}

// Run shows the id and the partitions of its open transaction.
func (c TransactionDescribeCmd) Run(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	t, err := api.TransactionOf(ctx, c.Owner, c.ID)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, t)
	}
	fmt.Fprintf(streams.Out, "id           %s\nstate        %s\nopen for     %s\n", t.ID, t.State, openFor(&t))
	fmt.Fprintf(streams.Out, "timeout      %s\nproducer     %d, epoch %d\ncoordinator  node %d\n",
		time.Duration(t.TimeoutMs)*time.Millisecond, t.ProducerID, t.ProducerEpoch, t.Coordinator)
	places := make([][]any, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		places = append(places, []any{p.Topic, p.Partition})
	}
	if err := writePlaces(streams, "TOPIC PARTITION", places); err != nil || t.Request == nil {
		return err
	}
	fmt.Fprintf(streams.Out, "\nrequest      %s, %s\n", t.Request.State, time.UnixMilli(t.Request.Changed).Format(time.RFC3339))
	if t.Request.Owner != "" {
		fmt.Fprintf(streams.Out, "owner        %s\n", t.Request.Owner)
	}
	places = places[:0]
	for _, r := range t.Request.Records {
		places = append(places, []any{r.Topic, r.Partition, r.Offset})
	}
	return writePlaces(streams, "TOPIC PARTITION OFFSET", places)
}

// writePlaces writes a table under what stands before it, if there are any places.
func writePlaces(streams Streams, header string, places [][]any) error {
	if len(places) == 0 {
		return nil
	}
	fmt.Fprintln(streams.Out)
	return writeTable(streams.Out, header, places)
}

// TransactionAbortCmd aborts transactions.
type TransactionAbortCmd struct {
	Remote `embed:""`
	IDs    []string `arg:"" name:"id" help:"Transactional ids."`
	Owner  string   `placeholder:"USER" help:"Abort this user's HTTP transactions; by default your own, if there are any."`
}

// Help shows examples.
func (TransactionAbortCmd) Help() string {
	return `All that the transaction has written is aborted, and its producer is fenced: it
can't commit the rest. An id without an open transaction is left as it is.

Examples:

    chronik transaction abort billing-1`
}

// Run aborts them one after the other.
func (c TransactionAbortCmd) Run(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	for _, id := range c.IDs {
		if err := api.AbortTransactionOf(ctx, c.Owner, id); err != nil {
			return err
		}
	}
	return nil
}
