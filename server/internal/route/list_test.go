package route_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/test/servertest"
)

// disputed is the metadata of node 1, which can disagree with the sender about who leads.
type disputed struct {
	*server.Broker
	elsewhere atomic.Bool
}

func (d *disputed) PartitionState(topic string, p int32) (server.PartitionInfo, error) {
	info, err := d.Broker.PartitionState(topic, p)
	if d.elsewhere.Load() {
		info.Leader = 3
	}
	return info, err
}

// withoutShards returns a request as release 0.5.0 reads it.
func withoutShards(t *testing.T, request []byte) []byte {
	var fields map[string]any
	if err := json.Unmarshal(request, &fields); err != nil {
		t.Error(err)
	}
	if fields["Op"] == "list" {
		delete(fields, "Shards")
	}
	request, _ = json.Marshal(fields)
	return request
}

// While leadership moves, the sender and the receiver of a listing disagree about the coordinator.
func TestListingsAreCompleteWhileACoordinatorMoves(t *testing.T) {
	ctx, b := t.Context(), servertest.Start(t, servertest.Unchecked()).Broker
	view := &disputed{Broker: b}
	groups := coordinator.New(coordinator.Options{Topics: view, Logs: b.LedLogs(), Node: 1, Now: time.Now, Partitions: 1})
	defer groups.Close()
	txns := transactions.New(transactions.Options{Topics: view, Logs: b.LedLogs(), Marks: b.LedLogs(), Node: 1, Now: time.Now, Partitions: 1})
	defer txns.Close()
	c := &cluster{send: groups.Serve, noPause: true}
	g, x := c.fronts(t, time.Now)
	offsets := []coordinator.Committed{{TopicPartition: group.TopicPartition{Topic: "t"}, Commit: group.Commit{Offset: 7}}}
	err := errors.Join(errOf(groups.Find(ctx, "g")), g.Reset(ctx, "g", offsets),
		errOf(txns.Find(ctx, "x")), errOf(txns.InitProducer(ctx, "x", txn.Init{Timeout: time.Minute, Producer: txn.Producer{ID: -1, Epoch: -1}})))
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []struct {
		name  string
		serve func(context.Context, []byte) ([]byte, error)
		count func() (int, error)
	}{
		{"groups", groups.Serve, func() (int, error) { return count(g.List(ctx)) }},
		{"transactions", txns.ServeTransactions, func() (int, error) { return count(x.List(ctx, transactions.Listing{})) }},
	} {
		for _, older := range []bool{false, true} {
			// The node does not lead during these requests, which count from 1.
			for _, away := range [][]int{{}, {1}, {1, 2, 3}, {2, 3}, {3, 4}} {
				requests := 0
				c.send = func(ctx context.Context, request []byte) ([]byte, error) {
					requests++
					view.elsewhere.Store(slices.Contains(away, requests))
					if older {
						request = withoutShards(t, request)
					}
					return kind.serve(ctx, request)
				}
				if n, err := kind.count(); n != 1 || err != nil {
					t.Errorf("%s, older release %t, away for requests %v: %d are listed: %v", kind.name, older, away, n, err)
				}
			}
		}
	}
}

func count[T any](list []T, err error) (int, error) { return len(list), err }
