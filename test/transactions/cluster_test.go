package transactions_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// Three nodes carry requests out, and any of them is lost at any step, the
// coordinator too. The client repeats at another one until it has an answer: there
// is one copy of each.
func TestRequestsSurviveNodes(t *testing.T) {
	c := servertest.StartCluster(t, 3, servertest.Unchecked())
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := c.Nodes[0].Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 3, ReplicationFactor: 3}); err != nil {
		t.Fatal(err)
	}
	attempt := func(n *servertest.Node, id string, step func(int)) error {
		f := n.Node().Transactions()
		b, err := f.Begin(ctx, requestOf(id, id))
		if err != nil || b.Committed {
			return err
		}
		step(0)
		for p := range int32(3) {
			if err := write(ctx, n, &partition.Transaction{ID: b.Name, Fresh: true, Number: &b.Number}, b.Producer, p, id); err != nil {
				_, _ = f.Finish(ctx, transactions.Ending{ID: id, Producer: b.Producer}) // else it is over in ten seconds
				return err
			}
		}
		step(1)
		_, err = f.Finish(ctx, transactions.Ending{ID: id, Producer: b.Producer, Commit: true, Answer: []byte(id)})
		return err
	}
	for { // until the nodes have agreed on what all of them know
		if err := attempt(c.Nodes[0], "first", func(int) {}); err == nil {
			break
		} else if ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	for round := range 4 {
		id := fmt.Sprint("order-", round)
		at, err := c.Nodes[0].Broker.PartitionState(transactions.Topic, txn.PartitionOf(id, 50))
		if err != nil {
			t.Fatal(err)
		}
		lost, front := c.Nodes[at.Leader-1], c.Nodes[at.Leader%3]
		if round%2 == 1 { // not the coordinator, but a partition's leader perhaps
			lost = c.Nodes[(at.Leader+1)%3]
		}
		err = attempt(front, id, func(step int) {
			if step == round/2 {
				lost.Kill()
			}
		})
		for err != nil {
			if ctx.Err() != nil {
				t.Fatalf("%s: %v", id, err)
			}
			err = attempt(front, id, func(int) {})
		}
		for _, n := range c.Nodes {
			if n != lost && abortedIn(t, n.Node().Registry(), "timeout") > 0 {
				t.Errorf("%s had to wait for a transaction to time out", id)
			}
		}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
	}
	w := &world{TB: t, ctx: ctx, n: c.Nodes[2]}
	w.reads(everywhere("first", "order-0", "order-1", "order-2", "order-3")...)
	// A new coordinator sends the markers of a decided transaction again, and knows the transaction until they are stored.
	wait.UntilState(t, "the end of all transactions", func() (bool, any) {
		yes, err := c.Nodes[1].Node().Transactions().Knows(ctx, []txn.Open{{ProducerID: 0, Partition: txn.Partition{Topic: "t"}}})
		return err == nil && !yes[0], fmt.Sprint(yes, err)
	})
	for _, n := range c.Nodes {
		if abortedIn(t, n.Node().Registry(), "timeout") > 0 {
			t.Error("only a timeout has ended a transaction")
		}
	}
}
