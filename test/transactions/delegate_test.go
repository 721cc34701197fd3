package transactions_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// link carries the calls of another node to the world's coordinator. Its faults apply to one call each.
type link struct {
	w      *world
	faults []linkFault
	calls  int
}

type linkFault struct {
	delivered bool
	err       error
}

func (l *link) Transactions(ctx context.Context, request []byte) ([]byte, error) {
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{}) // a connection passes on a cancellation, but no trace
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	l.calls++
	if l.calls > len(l.faults) {
		return l.w.c.ServeTransactions(ctx, request)
	}
	fault := l.faults[l.calls-1]
	if fault.delivered {
		_, _ = l.w.c.ServeTransactions(ctx, request)
	}
	return nil, fault.err
}

// front returns the Front of a node that coordinates nothing and does not wait for a failover.
func (l *link) front() *transactions.Front {
	b := l.w.n.Broker
	c := transactions.New(transactions.Options{
		Topics: b, Logs: b.LedLogs(), Node: 2, Now: time.Now, Peer: func(server.NodeID) transactions.Peer { return l },
	})
	l.w.Cleanup(c.Close)
	return transactions.NewFront(c, noFailover{})
}

// delegated is a request with a record for each partition.
func delegated(id string) transactions.Request {
	r := requestOf(id, id)
	r.Records = &transactions.Records{}
	for p := range int32(3) {
		b := record.NewBuilder(record.CodecNone)
		b.SetTransactional()
		b.Append(time.Now().UnixMilli(), nil, []byte(id), nil)
		r.Records.Batches = append(r.Records.Batches, b.Build(nil))
		r.Records.Locations = append(r.Records.Locations, transactions.Location{Topic: "t", Partition: p})
	}
	return r
}

// failingAppender accepts the batch for partition 1, and then fails it without writing it.
type failingAppender struct{ transactions.Appender }

func (a failingAppender) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error) {
	if p != 1 {
		return a.Appender.BeginBatch(ctx, topic, p, r)
	}
	pending, resolve := replica.NewTimedRelayed(time.Now)
	resolve(partition.Appended{}, partition.ErrNotEnoughReplicas)
	return pending, nil
}

func TestCoordinatorWritesTheRecordsOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.appender = w.n.Broker
	w.reopen()
	lost := errors.Join(forward.ErrUnreachable, peer.ErrLost)
	var ids []string
	for i, tt := range []struct {
		name   string
		faults []linkFault
	}{
		{"one call", nil},
		{"lost response", []linkFault{{true, lost}}},
	} {
		l := &link{w: w, faults: tt.faults}
		f, ctx := l.front(), server.TrackWrites(w.ctx)
		want := fmt.Sprintf(`[{"topic":"t","partition":0,"offset":%d},{"topic":"t","partition":1,"offset":%[1]d},`+
			`{"topic":"t","partition":2,"offset":%[1]d}]`, 2*i)
		b, err := f.Begin(ctx, delegated(tt.name))
		if err != nil || !b.Committed || !b.Applied || !b.Visible || string(b.Answer) != want || !server.MayHaveWritten(ctx) {
			t.Fatalf("%s: %+v, %v", tt.name, b, err)
		}
		if l.calls != 1+len(tt.faults) {
			t.Errorf("%s: %d calls", tt.name, l.calls)
		}
		if b, err = f.Begin(w.ctx, delegated(tt.name)); err != nil || !b.Committed || b.Applied || string(b.Answer) != want {
			t.Errorf("%s: the retry got %+v, %v", tt.name, b, err)
		}
		ids = append(ids, tt.name)
		if got, open := w.committed(); open || !slices.Equal(got, slices.Sorted(slices.Values(everywhere(ids...)))) {
			t.Errorf("%s: readers have %v, undecided %t", tt.name, got, open)
		}
	}
}

// tracedAppender notes the span of each append.
type tracedAppender struct {
	transactions.Appender
	spans []trace.SpanID
}

func (a *tracedAppender) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error) {
	a.spans = append(a.spans, trace.SpanContextFromContext(ctx).SpanID())
	return a.Appender.BeginBatch(ctx, topic, p, r)
}

func TestCoordinatorWritesInTheTraceOfTheRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	appender := &tracedAppender{Appender: w.n.Broker}
	w.appender = appender
	w.reopen()
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
	_, err := (&link{w: w}).front().Begin(trace.ContextWithSpanContext(w.ctx, span), delegated("order"))
	if want := slices.Repeat([]trace.SpanID{span.SpanID()}, 3); err != nil || !slices.Equal(appender.spans, want) {
		t.Errorf("appends in the spans %v, want %v; error %v", appender.spans, want, err)
	}
}

func TestNodeWritesTheRecordsThatItsCoordinatorDidNot(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var ids []string
	for name, appender := range map[string]transactions.Appender{"no appender": nil, "failed write": failingAppender{w.n.Broker}} {
		w.appender = appender
		w.reopen()
		f := (&link{w: w}).front()
		b, err := f.Begin(w.ctx, delegated(name))
		if err != nil || b.Committed || b.InDoubt {
			t.Fatalf("%s: %+v, %v", name, b, err)
		}
		for p := range int32(3) {
			if err := write(w.ctx, w.n, &partition.Transaction{ID: b.Name, Fresh: true, Number: &b.Number}, b.Producer, p, name); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if _, err := f.Finish(w.ctx, transactions.Ending{ID: name, Producer: b.Producer, Commit: true}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		ids = append(ids, name)
		w.reads(everywhere(ids...)...)
	}
}

// hookedAppender calls a function after the last batch of a request has begun.
type hookedAppender struct {
	transactions.Appender
	after func()
}

func (a *hookedAppender) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error) {
	pending, err := a.Appender.BeginBatch(ctx, topic, p, r)
	if p == 2 {
		a.after()
	}
	return pending, err
}

func TestAbortWhileTheCoordinatorWritesIsFinal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.appender = &hookedAppender{w.n.Broker, func() {
		if err := w.f.Abort(w.ctx, "order"); err != nil {
			t.Error(err)
		}
	}}
	w.reopen()
	f := (&link{w: w}).front()
	b, err := f.Begin(w.ctx, delegated("order"))
	if err != nil || b.Committed || b.InDoubt {
		t.Fatalf("%+v, %v", b, err)
	}
	_, err = f.Finish(w.ctx, transactions.Ending{ID: "order", Producer: b.Producer, Commit: true})
	w.refused(err, txn.ErrFenced)
	lost := &link{w: w, faults: []linkFault{{true, errors.Join(forward.ErrUnreachable, peer.ErrLost)}}}
	if b, err := lost.front().Begin(w.ctx, delegated("order")); err == nil {
		t.Errorf("after a lost response, it began again: %+v", b)
	}
	w.reads()
}

func TestClientThatDisconnectsLeavesNoRecordsUndecided(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ctx, disconnect := context.WithCancel(w.ctx)
	defer disconnect()
	w.appender = &hookedAppender{w.n.Broker, disconnect}
	w.reopen()
	if b, err := (&link{w: w}).front().Begin(ctx, delegated("order")); err != nil || !b.Applied {
		t.Fatalf("%+v, %v", b, err)
	}
	w.reads(everywhere("order")...)
}

// The node needs the producer in order to abort what the coordinator has written.
func TestLostResponseIsRecoveredAfterTheClientHasDisconnected(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ctx, disconnect := context.WithCancel(w.ctx)
	defer disconnect()
	w.appender = &hookedAppender{failingAppender{w.n.Broker}, disconnect}
	w.reopen()
	lost := &link{w: w, faults: []linkFault{{true, errors.Join(forward.ErrUnreachable, peer.ErrLost)}}}
	if b, err := lost.front().Begin(ctx, delegated("order")); err != nil || b.Committed || !b.InDoubt {
		t.Errorf("%+v, %v", b, err)
	}
}

func TestCoordinatorWithAnotherTopicOfTheNameBeginsNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.appender = w.n.Broker
	w.reopen()
	r := delegated("order")
	r.TopicIDs = map[string]server.TopicID{"t": {1}}
	ctx := server.TrackWrites(w.ctx)
	if _, err := (&link{w: w}).front().Begin(ctx, r); !errors.Is(err, transactions.ErrUnavailable) || server.MayHaveWritten(ctx) {
		t.Errorf("%v; may have written: %t", err, server.MayHaveWritten(ctx))
	}
	w.reads()
}

func TestRecordsWithoutAResponseHaveAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	down, lost := linkFault{err: forward.ErrUnreachable}, linkFault{err: errors.Join(forward.ErrUnreachable, peer.ErrLost)}
	for name, tt := range map[string]struct {
		faults           []linkFault
		unknown, inDoubt bool
	}{
		"never sent":       {faults: []linkFault{down, down}},
		"sent later":       {faults: []linkFault{down}},
		"lost, then down":  {faults: []linkFault{lost, down}, unknown: true},
		"lost, then begun": {faults: []linkFault{lost}, inDoubt: true},
	} {
		ctx := server.TrackWrites(w.ctx)
		b, err := (&link{w: w, faults: tt.faults}).front().Begin(ctx, delegated(name))
		if (err != nil) != (len(tt.faults) == 2) || errors.Is(err, server.ErrOutcomeUnknown) != tt.unknown || b.InDoubt != tt.inDoubt {
			t.Errorf("%s: %+v, %v", name, b, err)
		}
		if got := server.MayHaveWritten(ctx); got != (tt.unknown || tt.inDoubt) {
			t.Errorf("%s: may have written: %t", name, got)
		}
	}
}

func TestCommitThatDoesNotWaitForItsMarkers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.appender = w.n.Broker
	w.reopen()
	w.marks.set(true)
	l := &link{w: w}
	f, r := l.front(), delegated("order")
	r.NoWait = true
	if b, err := f.Begin(w.ctx, r); err != nil || !b.Applied || b.Visible || l.calls != 1 {
		t.Fatalf("%+v, %v after %d calls", b, err, l.calls)
	}
	b := w.begin(requestOf("empty", "body"))
	visible, err := f.Finish(w.ctx, transactions.Ending{ID: "empty", Producer: b.Producer, Commit: true, NoWait: true})
	if err != nil || visible || l.calls != 2 {
		t.Fatalf("visible %t, %v after %d calls", visible, err, l.calls)
	}
	w.reopen()
	w.reads(everywhere("order")...)
}
