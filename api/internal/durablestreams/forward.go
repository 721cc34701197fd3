package durablestreams

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/telemetry"
)

// Peers calls Adapter.Serve on another node. The error is server.ErrNoLeader only if nothing was executed.
type Peers interface {
	Send(ctx context.Context, node server.NodeID, request []byte) (response []byte, err error)
}

// A forwarded request is this JSON, a line feed, and the body of the change. The nodes of a rolling upgrade exchange
// these types, so their fields, and those of change and outcome, keep their names.
type forwarded struct {
	Topic   string
	TopicID server.TopicID
	Name    string
	Baggage string
	Change  change
}

type reply struct {
	Outcome outcome
	Problem *problem.Problem
}

// submit makes one attempt to execute a change at the leader of the key's partition. Conditional appends from
// several nodes would be correct too, but a busy writer at the leader would win every conflict.
func (a *Adapter) submit(ctx context.Context, t *target, c *change) (outcome, error) {
	p, leader, err := a.leaderOf(t)
	switch {
	case err != nil:
		return outcome{}, err
	case leader.Here || leader.Node == 0 || a.Peers == nil:
		return a.execute(ctx, t, c)
	}
	ctx, endSpan := telemetry.StartForward(ctx, a.Tracer, t.topic.Name, p)
	out, err := a.forward(ctx, leader.Node, t, c)
	endSpan(err)
	return out, err
}

// leaderOf returns the current partition of a stream's key, and its leader.
func (a *Adapter) leaderOf(t *target) (p int32, leader server.Leader, err error) {
	placed, err := a.Broker.PlaceKey(t.topic.Name, []byte(t.name))
	if err != nil {
		return 0, leader, err
	}
	p = placed.Partitions[len(placed.Partitions)-1]
	leader, err = a.Broker.Leader(t.topic.Name, p)
	return p, leader, err
}

func (a *Adapter) forward(ctx context.Context, node server.NodeID, t *target, c *change) (outcome, error) {
	f := forwarded{Topic: t.topic.Name, TopicID: t.topic.ID, Name: t.name, Change: *c}
	for _, h := range telemetry.InjectBaggage(ctx, nil) {
		f.Baggage = string(h.Value)
	}
	message, err := json.Marshal(&f)
	if err != nil {
		return outcome{}, err
	}
	done := make(chan struct{})
	go func() { // The request's event loop serves other connections meanwhile.
		defer close(done)
		ctx, cancel := context.WithTimeout(ctx, a.Writer.Timeout)
		defer cancel()
		message, err = a.Peers.Send(ctx, node, append(append(message, '\n'), c.body...))
	}()
	http1.Await(ctx, done)
	<-done
	var r reply
	if err == nil {
		err = json.Unmarshal(message, &r)
	}
	if errors.Is(err, server.ErrNoLeader) {
		return outcome{}, err
	} else if err != nil {
		return outcome{}, fmt.Errorf("%w: node %d did not respond: %v", server.ErrOutcomeUnknown, node, err)
	}
	if p := r.Problem; p != nil {
		e := &problem.Error{Code: p.Code, Detail: p.Detail, Members: p.Members}
		if p.RetryAfterMs != nil {
			e.RetryAfter = time.Duration(*p.RetryAfterMs) * time.Millisecond
		}
		return r.Outcome, e
	}
	return r.Outcome, nil
}

// Serve executes a change that another node has authorized and validated.
func (a *Adapter) Serve(ctx context.Context, request []byte) ([]byte, error) {
	var f forwarded
	head, body, _ := bytes.Cut(request, []byte("\n"))
	if err := json.Unmarshal(head, &f); err != nil {
		return nil, err
	}
	topic, err := a.Broker.Topic(f.Topic)
	if err != nil || topic.ID != f.TopicID { // one of the two nodes has yet to learn of a change
		err = errChanged
	}
	var r reply
	t := &target{topic, f.Name}
	if err == nil {
		err = f.Change.setBody(t, body, a.Broker.TopicLimits(topic))
	}
	if err == nil {
		r.Outcome, err = a.execute(telemetry.WithBaggage(ctx, f.Baggage), t, &f.Change)
	}
	if err != nil {
		p, _ := problem.From(err)
		r.Problem = &p
	}
	return json.Marshal(&r)
}
