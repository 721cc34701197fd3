package route_test

import (
	"context"
	"encoding/json"
	"errors"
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

// disputed is the metadata of node 1, which can disagree with the sender about who leads all but the first partition.
type disputed struct {
	*server.Broker
	elsewhere atomic.Bool
}

func (d *disputed) PartitionState(topic string, p int32) (server.PartitionInfo, error) {
	info, err := d.Broker.PartitionState(topic, p)
	if p > 0 && d.elsewhere.Load() {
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
	const partitions, id = 3, "g" // The id belongs to partition 1.
	ctx, b := t.Context(), servertest.Start(t, servertest.Unchecked()).Broker
	view := &disputed{Broker: b}
	groups := coordinator.New(coordinator.Options{Topics: view, Logs: b.LedLogs(), Node: 1, Now: time.Now, Partitions: partitions})
	defer groups.Close()
	txns := transactions.New(transactions.Options{Topics: view, Logs: b.LedLogs(), Marks: b.LedLogs(), Node: 1, Now: time.Now, Partitions: partitions})
	defer txns.Close()
	c := &cluster{send: groups.Serve, noPause: true, partitions: partitions}
	g, x := c.fronts(t, time.Now)
	offsets := []coordinator.Committed{{TopicPartition: group.TopicPartition{Topic: "t"}, Commit: group.Commit{Offset: 7}}}
	err := errors.Join(errOf(groups.Find(ctx, id)), g.Reset(ctx, id, offsets),
		errOf(txns.Find(ctx, id)), errOf(txns.InitProducer(ctx, id, txn.Init{Timeout: time.Minute, Producer: txn.Producer{ID: -1, Epoch: -1}})))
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
			const attempt = 2 * (1 + partitions) // the requests of a listing at an older release
			for from := range attempt + 1 {
				requests := 0
				c.send = func(ctx context.Context, request []byte) ([]byte, error) {
					view.elsewhere.Store(from <= requests && requests < from+attempt)
					requests++
					if older {
						request = withoutShards(t, request)
					}
					return kind.serve(ctx, request)
				}
				if n, err := kind.count(); n != 1 || err != nil {
					t.Errorf("%s, older release %t, away from request %d: %d are listed: %v", kind.name, older, from, n, err)
				}
			}
		}
	}
}

// An older release also lists what has just moved to it, so two nodes can list the same entry.
func TestListingsHaveNoDuplicates(t *testing.T) {
	g, x := (&cluster{send: func(context.Context, []byte) ([]byte, error) {
		return []byte(`{"Groups":[{"Group":"a"},{"Group":"b"},{"Group":"a"}],"List":[{"ID":"a"},{"ID":"b"},{"ID":"a","Producer":{"Epoch":1},"Changed":1}]}`), nil
	}}).fronts(t, time.Now)
	if n, err := count(g.List(t.Context())); n != 2 || err != nil {
		t.Errorf("%d groups are listed: %v", n, err)
	}
	list, err := x.List(t.Context(), transactions.Listing{Limit: 2})
	if err != nil || len(list) != 2 || list[0].Producer.Epoch != 1 || list[1].ID != "b" {
		t.Errorf("the transactions are %+v: %v", list, err)
	}
}

func count[T any](list []T, err error) (int, error) { return len(list), err }
