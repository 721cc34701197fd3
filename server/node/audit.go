package node

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/security"
)

const (
	auditKept = "7776000000" // 90 days
	// maxAudited bounds the events that wait to be written. It exceeds what the rate
	// limits of package security let through in a minute, so denials leave room for changes.
	maxAudited = 4000
	// auditTime bounds the writing of one: the cluster may be unable to.
	auditTime = 10 * time.Second
	// auditPause is the time between two attempts: the topic may be without a leader.
	auditPause = 100 * time.Millisecond
	// auditEnd bounds the writing of what waits when the node shuts down.
	auditEnd = 5 * time.Second
	// auditWarnInterval is the least time between two warnings about dropped events.
	auditWarnInterval = 10 * time.Minute
)

// auditor writes events to the log and to a topic. Nobody waits for it: what it
// can't keep up with is counted.
type auditor struct {
	log     *slog.Logger
	append  func(ctx context.Context, value []byte) error // to the topic
	dropped prometheus.Counter
	ctx     context.Context
	stop    context.CancelFunc
	wg      sync.WaitGroup

	mu     sync.Mutex // guards closed, and that nothing is sent after it
	closed bool
	events chan security.Event
}

func newAuditor(log *slog.Logger, registry prometheus.Registerer, write func(context.Context, []byte) error) *auditor {
	a := &auditor{
		log: log, append: write, events: make(chan security.Event, maxAudited), dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_audit_dropped_total", Help: "Audit events that could not be written to the audit topic.",
		}),
	}
	registry.MustRegister(a.dropped)
	a.ctx, a.stop = context.WithCancel(context.Background())
	return a
}

// note takes an event.
func (a *auditor) note(e security.Event) {
	attrs := []any{"event", e.Event, "principal", e.Principal, "host", e.Host, "detail", e.Detail}
	switch {
	case e.Reason != "":
		attrs = append(attrs, "reason", e.Reason, "token_id", e.Token, "protocol", e.Protocol, "request", e.Request)
	case e.Outcome != "":
		attrs = append(attrs, "outcome", e.Outcome)
	case e.Suppressed > 0:
		attrs = append(attrs, "suppressed", e.Suppressed)
	}
	a.log.Info("audit", attrs...)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		a.dropped.Inc()
		return
	}
	select {
	case a.events <- e:
	default:
		a.dropped.Inc()
	}
}

// run writes events once the broker works.
func (a *auditor) run() {
	a.wg.Go(func() {
		var warned time.Time
		for e := range a.events {
			err := a.write(e)
			if err == nil {
				continue
			}
			a.dropped.Inc() // the log has the event
			if time.Since(warned) < auditWarnInterval {
				continue
			}
			warned = time.Now()
			if errors.Is(err, server.ErrTopicExists) {
				a.log.Warn("audit events are only in this log, because a client created the topic; "+
					"copy its records if you need them, then delete it", "topic", server.AuditTopic)
			} else if a.ctx.Err() == nil {
				a.log.Warn("audit events cannot be written to their topic, and are only in this log", "topic", server.AuditTopic, "error", err)
			}
		}
	})
}

func (a *auditor) write(e security.Event) error {
	value, err := json.Marshal(e)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(a.ctx, auditTime)
	defer cancel()
	for {
		err := a.append(ctx, value)
		// ErrTopicExists is permanent: a client has created the topic.
		if err == nil || errors.Is(err, server.ErrTopicExists) || !retry.Sleep(ctx, auditPause) {
			return err
		}
	}
}

// close writes what waits, until ctx ends; the rest is counted as dropped.
func (a *auditor) close(ctx context.Context) {
	if a == nil {
		return
	}
	a.mu.Lock()
	if !a.closed {
		a.closed = true
		close(a.events)
	}
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, auditEnd)
	defer cancel()
	defer context.AfterFunc(ctx, a.stop)()
	a.wg.Wait()
	for range a.events { // it never ran
		a.dropped.Inc()
	}
	a.stop()
}

// flushAudit audits the counts of events that rate limits have suppressed.
func (n *Node) flushAudit() {
	if a := n.accounts.Load(); a != nil {
		a.FlushAudit()
	}
}

// appendAudited writes to the topic of audited events, which is made on the way.
func (n *Node) appendAudited(ctx context.Context, value []byte) error {
	_, err := n.broker.EnsureInternalTopic(ctx, server.TopicSpec{
		Name: server.AuditTopic, Partitions: 1, Configs: map[string]string{"retention.ms": auditKept},
	})
	if err == nil {
		err = n.broker.AppendInternal(ctx, server.AuditTopic, value)
	}
	return err
}
