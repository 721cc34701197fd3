package main

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// TransactionCmd groups the commands over transactions.
type TransactionCmd struct {
	List     TransactionListCmd     `cmd:"" aliases:"ls" help:"List transactional IDs."`
	Describe TransactionDescribeCmd `cmd:"" help:"Show a producer's open transaction, or the outcome of an HTTP transaction."`
	Hanging  TransactionHangingCmd  `cmd:"" help:"List transactions that have been open for a long time."`
	Abort    TransactionAbortCmd    `cmd:"" help:"Abort open transactions."`
}

// TransactionListCmd lists transactional ids.
type TransactionListCmd struct {
	Remote `embed:""`
	Prefix string `arg:"" optional:"" help:"List only IDs that start with this prefix."`
	Owner  string `placeholder:"USER" help:"List this user's HTTP transactions instead, by their transaction IDs."`
}

// Help shows examples.
func (TransactionListCmd) Help() string {
	return `Lists the IDs of Kafka producers, and the IDs used for POST /v1/transactions, which start
with http. With --output json, each line is one ID. You need no ACL to list your own HTTP
transactions with --owner.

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
	Longer time.Duration `default:"1m" placeholder:"DURATION" help:"List only transactions that have been open at least this long. Default: 1m."`
}

// Help shows examples.
func (TransactionHangingCmd) Help() string {
	return `Consumers that read committed records cannot read past the oldest open transaction in a
partition. A transaction is aborted automatically when its producer's timeout expires. To
abort it sooner, stop the producer and run "chronik transaction abort ID".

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
	ID     string `arg:"" name:"id" help:"A Kafka transactional ID, or the ID of an HTTP transaction."`
	Owner  string `placeholder:"USER" help:"Show this user's HTTP transaction. Default: your own, if it exists."`
}

// Help shows examples.
func (TransactionDescribeCmd) Help() string {
	return `If you lost the response to POST /v1/transactions, this shows whether the transaction was
committed and where its records are.

Examples:

    chronik transaction describe billing-1
    chronik transaction describe order-17
    chronik transaction describe order-17 --owner alice`
}

// Run shows the id and the partitions of its open transaction.
func (c TransactionDescribeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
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
	IDs    []string `arg:"" name:"id" help:"Transactional IDs."`
	Owner  string   `placeholder:"USER" help:"Abort this user's HTTP transactions. Default: your own, if they exist."`
}

// Help shows examples.
func (TransactionAbortCmd) Help() string {
	return `Aborts everything that the transaction has written and fences its producer, so that the
producer cannot commit the rest. An ID without an open transaction is left unchanged.

Examples:

    chronik transaction abort billing-1`
}

// Run aborts them one after the other.
func (c TransactionAbortCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	for _, id := range c.IDs {
		if err := api.AbortTransactionOf(ctx, c.Owner, id); err != nil {
			return err
		}
	}
	return nil
}
