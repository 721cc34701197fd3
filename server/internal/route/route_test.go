package route_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/peer/peertest"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

func golden(t *testing.T, name, got string) {
	if *update {
		if err := os.WriteFile(name, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(name); err != nil || string(want) != got {
		t.Errorf("%s differs (%v):\n%s", name, err, cmp.Diff(string(want), got))
	}
}

// cluster is a fake cluster in which node 1 coordinates everything. send plays that node.
type cluster struct {
	*server.Broker       // nil: routing calls only the methods below
	err            error // of PartitionState
	silent         bool
	partitions     int32 // 0 means 1
	noPause        bool  // between attempts
	send           func(ctx context.Context, request []byte) ([]byte, error)
}

func (c *cluster) Topic(string) (server.Topic, error) {
	return server.Topic{Partitions: max(c.partitions, 1)}, nil
}

func (c *cluster) EnsureInternalTopic(context.Context, server.TopicSpec) (server.Topic, error) {
	return c.Topic("")
}

func (c *cluster) PartitionState(string, int32) (server.PartitionInfo, error) {
	return server.PartitionInfo{Leader: 1}, c.err
}

func (c *cluster) Silent(server.NodeID) bool { return c.silent }

func (c *cluster) AwaitLeader(ctx context.Context) bool {
	if c.noPause {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(1100 * time.Millisecond):
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *cluster) Groups(ctx context.Context, b []byte) ([]byte, error)       { return c.send(ctx, b) }
func (c *cluster) Transactions(ctx context.Context, b []byte) ([]byte, error) { return c.send(ctx, b) }

// fronts returns the fronts of node 2.
func (c *cluster) fronts(t *testing.T, now func() time.Time) (*coordinator.Front, *transactions.Front) {
	txns := transactions.New(transactions.Options{Topics: c, Node: 2, Now: now, Peer: func(server.NodeID) transactions.Peer { return c }})
	t.Cleanup(txns.Close)
	return &coordinator.Front{
		Coordinator: coordinator.New(coordinator.Options{Topics: c, Node: 2, Now: now}), Cluster: c,
		Peer: func(server.NodeID) coordinator.Peer { return c },
	}, transactions.NewFront(txns, c)
}

func errOf[T any](_ T, err error) error { return err }

// errHang in a script is a node that does not respond.
var errHang = errors.New("hang")

// TestRetries runs each kind of request against each sequence of failures. The trace has
// the start and timeout of every attempt, the final error, and whether a write may have been applied.
func TestRetries(t *testing.T) {
	var trace strings.Builder
	down, moved := forward.ErrUnreachable, coordinator.ErrNotCoordinator
	for _, script := range [][]error{ // the last element repeats
		{nil}, {down}, {moved}, {errHang}, {server.ErrNoLeader}, {context.Canceled}, {forward.ErrMalformed},
		{errHang, nil}, {moved, nil}, {coordinator.ErrLoading, coordinator.ErrLoading, nil},
		{group.ErrUnknownGroup}, {down, group.ErrUnknownGroup}, {moved, group.ErrUnknownGroup},
		{group.ErrUnknownMember}, {server.ErrOutcomeUnknown, group.ErrUnknownMember},
		{txn.ErrFenced}, {down, txn.ErrFenced}, {moved, txn.ErrFenced}, {txn.ErrInvalidState}, {down, txn.ErrInvalidState},
	} {
		fmt.Fprintf(&trace, "%q\n", script)
		synctest.Test(t, func(t *testing.T) { traceScript(t, &trace, script) })
	}
	golden(t, "testdata/retries.txt", trace.String())
}

func traceScript(t *testing.T, trace *strings.Builder, script []error) {
	var ctx context.Context
	c := &cluster{}
	if script[0] == server.ErrNoLeader {
		c.err = script[0]
	}
	g, x := c.fronts(t, time.Now)
	for _, request := range []struct {
		name string
		run  func() error
	}{
		{"attend", func() error { return errOf(g.Attend(ctx, coordinator.Attendance{Group: "g", Wait: 2 * time.Second})) }},
		{"attend with acks", func() error {
			return errOf(g.Attend(ctx, coordinator.Attendance{Group: "g", Acks: []coordinator.Acked{{}}}))
		}},
		{"watch", func() error { return g.Watch(ctx, "g", group.Heartbeat{}, 3*time.Second) }},
		{"commit in", func() error {
			return g.CommitIn(ctx, coordinator.Committer{Group: "g"}, coordinator.InTransaction{}, nil)
		}},
		{"leave", func() error { return g.Leave(ctx, "g", "m") }},
		{"delete", func() error { return g.Delete(ctx, "g") }},
		{"describe group", func() error { return errOf(g.Describe(ctx, "g")) }},
		{"list groups", func() error { return errOf(g.List(ctx)) }},
		{"admit", func() error { return errOf(x.Admit(ctx, txn.Admission{ID: "x"})) }},
		{"begin", func() error { return errOf(x.Begin(ctx, transactions.Request{ID: "x"})) }},
		{"commit", func() error { return errOf(x.Finish(ctx, transactions.Ending{ID: "x", Commit: true})) }},
		{"abort", func() error { return x.Abort(ctx, "x") }},
		{"list transactions", func() error { return errOf(x.List(ctx, transactions.Listing{})) }},
	} {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(server.TrackWrites(t.Context()))
		began, attempts, returned := time.Now(), []string{}, make(chan struct{})
		c.send = func(ctx context.Context, _ []byte) ([]byte, error) {
			deadline, _ := ctx.Deadline()
			err := script[min(len(attempts), len(script)-1)]
			attempts = append(attempts, fmt.Sprint(time.Since(began), "+", time.Until(deadline)))
			switch err {
			case errHang:
				<-ctx.Done()
				err = ctx.Err()
			case context.Canceled:
				cancel()
				if request.name == "admit" { // another goroutine sends it, whose result would race with the cancellation
					<-returned
				}
			}
			return []byte(`{"Groups":[{}],"Admitted":[{}],"Visible":true,"Complete":true}`), err
		}
		err := request.run()
		close(returned)
		fmt.Fprintf(trace, "\t%s %v, took %s, written %t: %v\n", request.name, attempts, time.Since(began), server.MayHaveWritten(ctx), err)
		cancel()
	}
}

// disconnect is a node that receives a request and closes the connection.
type disconnect struct{ caller *peer.Caller }

func (d *disconnect) Begin(context.Context, peer.Method, []byte, peer.Reply) func() {
	return d.caller.Close
}

// The rejection of a retry does not prove that an attempt whose response was lost had no effect.
func TestLostResponseIsNotARejection(t *testing.T) {
	node := &disconnect{}
	node.caller = peertest.Connect(t, node)
	_, lost := (&forward.Client{Peer: node.caller}).Groups(t.Context(), nil)
	synctest.Test(t, func(t *testing.T) {
		var trace strings.Builder
		traceScript(t, &trace, []error{lost, errors.Join(txn.ErrFenced, txn.ErrUnknownID)})
		for _, write := range []string{"attend with acks", "leave", "delete", "commit", "abort"} {
			if !regexp.MustCompile(`\t` + write + ` \[.*written true`).MatchString(trace.String()) {
				t.Errorf("%s is reported as not applied", write)
			}
		}
	})
}

func TestNothingIsSentToASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{silent: true, send: func(context.Context, []byte) ([]byte, error) {
			t.Error("a request was sent")
			return nil, forward.ErrUnreachable
		}}
		g, _ := c.fronts(t, time.Now)
		ctx := server.TrackWrites(t.Context())
		if err := g.Leave(ctx, "g", "m"); !errors.Is(err, forward.ErrUnreachable) || server.MayHaveWritten(ctx) {
			t.Errorf("%v, may have written: %t", err, server.MayHaveWritten(ctx))
		}
	})
}

func TestGroupWithoutAName(t *testing.T) {
	g, _ := new(cluster).fronts(t, time.Now)
	if err := g.Leave(t.Context(), "", "m"); !errors.Is(err, group.ErrInvalidGroup) {
		t.Error(err)
	}
}

// A node of an older release ignores the Listing and returns all of its groups.
func TestPageFromAnOlderNode(t *testing.T) {
	c := &cluster{send: func(context.Context, []byte) ([]byte, error) {
		return []byte(`{"Groups":[{"Group":"b3"},{"Group":"a"},{"Group":"b2"},{"Group":"b1"},{"Group":"b4"}]}`), nil
	}}
	g, _ := c.fronts(t, time.Now)
	page, err := g.Page(t.Context(), coordinator.Listing{Prefix: "b", After: "b1", Limit: 2})
	if err != nil || len(page) != 2 || page[0].Group != "b2" || page[1].Group != "b3" {
		t.Errorf("%+v %v", page, err)
	}
}
