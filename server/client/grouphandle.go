package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	defaultSession = 30 * time.Second
	minSession     = 6 * time.Second
	// pollInterval is the long poll of a consumer. It also limits the time for one page, for which a rebalance waits.
	pollInterval = 5 * time.Second
)

// GroupHandle is a consumer group, which need not exist yet.
type GroupHandle struct {
	app  *App
	name string
}

// Group returns a handle, without a request.
func (a *App) Group(name string) *GroupHandle { return &GroupHandle{a, name} }

// ConsumeOptions configure a consumer. Only Topics is required.
type ConsumeOptions struct {
	Topics  []string
	From    string        // the start of partitions without a committed offset: earliest (the default), latest or a time
	Limit   int           // the most records of one poll; default 1,000
	Session time.Duration // after how long others take over from a member that has crashed; default 30s
	Decode  bool          // converts records that have a schema to JSON
}

// Consume calls handle for each record, in order, and commits the record after it has returned nil. Delivery is at
// least once. If handle fails, the records before are committed, and its error is returned. Records that
// were deleted before the group read them are reported to [AppOptions.OnError] as [Missed].
//
// When ctx ends, Consume finishes the current record, commits, leaves the group and returns nil. Heartbeats keep the
// session alive during a slow call. If a rebalance then moves the partition, its new owner gets the same record.
func (g *GroupHandle) Consume(ctx context.Context, o ConsumeOptions, handle func(context.Context, *Record) error) error {
	o.Session = cmp.Or(o.Session, defaultSession)
	if len(o.Topics) == 0 || o.Session < minSession {
		return fmt.Errorf("%w: a consumer needs Topics, and a Session of at least %v", ErrArgument, minSession)
	}
	ctx = withoutSpan(ctx)
	settings := Poll{Topics: o.Topics, From: o.From, Value: valueForm(o.Decode), SessionMs: o.Session.Milliseconds()}
	c := &consumer{GroupHandle: g, member: JoinGroup(g.app.background, g.name, settings), session: o.Session, handle: handle}
	defer func() {
		if err := c.member.Leave(ctx); err != nil {
			c.report(err)
		}
	}()
	// A canceled poll could arrive after the member has left, and join again.
	polling, cancel := withGrace(ctx, receiveGrace)
	defer cancel()
	for ctx.Err() == nil {
		page, err := c.member.Poll(polling, int64(o.Limit), min(pollInterval, o.Session/3))
		for _, n := range page.Notices { // also after a stop, because Leave may commit them
			c.report(n.reported())
		}
		switch {
		case ctx.Err() != nil:
		case isFenced(err):
			c.report(err)
		case err != nil:
			return err
		default:
			if err := c.process(ctx, page.Records); err != nil {
				return err
			}
		}
	}
	return nil
}

// consumer is one call of Consume.
type consumer struct {
	*GroupHandle
	member  *Member
	session time.Duration
	handle  func(context.Context, *Record) error
}

func (c *consumer) report(err error) { c.app.options.OnError(fmt.Errorf("group %s: %w", c.name, err)) }

// process handles the start of a page. It begins no record after a heartbeat, which may have completed a rebalance.
func (c *consumer) process(ctx context.Context, records []GroupRecord) error {
	beat := c.session / 3
	pollAgain := time.Now().Add(min(beat, pollInterval))
	handling := context.WithoutCancel(ctx)
	beating, stop := context.WithCancel(handling)
	var processed atomic.Int64
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() {
		retry.Every(beating, beat, func() {
			c.member.Processed(int(processed.Load()))
			if _, err := c.member.send(beating, 1, 0); err != nil && beating.Err() == nil {
				c.report(err)
			}
		})
	})
	defer func() {
		stop()
		heartbeats.Wait()
		c.member.Processed(int(processed.Load()))
	}()
	for i := 0; i < len(records) && ctx.Err() == nil && time.Now().Before(pollAgain); i++ {
		r, err := newRecord(&records[i], "")
		if err != nil {
			return err
		}
		if err := c.call(handling, r); err != nil {
			return fmt.Errorf("%s: %w", r.position(), err)
		}
		processed.Add(1)
	}
	return nil
}

var errNoReturn = errors.New("the handler did not return")

func (c *consumer) call(ctx context.Context, r *Record) error {
	ctx, span := c.app.tracer.startProcess(ctx, c.name, r, 0)
	err := errNoReturn // A panic leaves this in the span.
	defer func() { endSpan(span, err) }()
	err = c.handle(ctx, r)
	return err
}
