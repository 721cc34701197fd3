// Package proof checks that every request in a test is authorized before it touches a
// resource. It sits between an adapter (api, kafka) and both its broker and its
// Security.
//
// For each broker method that concerns a topic, a group or the cluster, a table
// (rows.go) lists the matching operations. The test fails unless the Security checked
// one of them for that resource since the request began. The result of the check does
// not matter here: the authorization tests detect an ignored denial.
//
// With several requests in flight, one request can pass on another's check. Most tests
// send requests sequentially.
package proof

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// Book keeps what was asked, and what was touched.
type Book struct {
	t testing.TB

	mu     sync.Mutex
	clock  int              // counts what happens here
	begun  map[int]bool     // requests that are under way
	asked  map[question]int // when, for the last time
	state  int              // when somebody looked whether the cluster is enforced
	owed   map[debt]int     // since when an answer counts
	told   map[string]bool
	judged map[string]int // how often each method was
	rows   map[string]row
}

type question struct {
	op auth.Operation
	on auth.Resource
}

// debt is a question that has to come before the request ends.
type debt struct {
	method string
	on     auth.Resource
	by     string // who called
}

// New makes a Book that fails t.
func New(t testing.TB) *Book {
	b := &Book{
		t: t, begun: map[int]bool{}, asked: map[question]int{}, owed: map[debt]int{}, told: map[string]bool{},
		judged: map[string]int{}, rows: methodRows(),
	}
	return b
}

type beganKey struct{}

// Begin notes that a request begins, and end that it has been answered. What the
// request does with the context is judged by its own beginning.
func (b *Book) Begin(ctx context.Context) (_ context.Context, end func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clock++
	began := b.clock
	b.begun[began] = true
	return context.WithValue(ctx, beganKey{}, began), func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.begun, began)
		if len(b.begun) == 0 {
			b.settle()
		}
	}
}

// ask notes a question.
func (b *Book) ask(op auth.Operation, on auth.Resource) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clock++
	b.asked[question{op, on}] = b.clock
}

// askState notes that somebody looked whether the cluster is enforced.
func (b *Book) askState() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clock++
	b.state = b.clock
}

// since is when the request began that a context belongs to; without one, the oldest
// that is under way. False: there is none, and nobody to ask about.
func (b *Book) since(ctx context.Context) (began int, ok bool) {
	if began, ok = ctx.Value(beganKey{}).(int); ok {
		return began, true
	}
	for other := range b.begun {
		if !ok || other < began {
			began, ok = other, true
		}
	}
	return began, ok
}

// touch judges a call of a method that names a resource; the cluster has no name.
func (b *Book) touch(ctx context.Context, method, name string) {
	r, ok := b.rows[method]
	if !ok {
		panic("proof: " + method + " has no row")
	}
	on := auth.Resource{Type: r.on, Name: name}
	if r.on == auth.Cluster {
		on = auth.TheCluster()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.judged[method]++
	since, ok := b.since(ctx)
	if !ok || b.answered(&r, on, since) {
		return
	}
	if b.allowsStreamState(on, since) {
		return
	}
	d := debt{method: method, on: on, by: callers()}
	if !r.later {
		b.fail(d)
	} else if _, ok := b.owed[d]; !ok {
		b.owed[d] = since
	}
}

// touchNew judges a call that makes a topic if there is none.
func (b *Book) touchNew(ctx context.Context, broker interface {
	Topic(name string) (server.Topic, error)
}, method, name string,
) {
	if _, err := broker.Topic(name); errors.Is(err, server.ErrUnknownTopic) && server.CheckTopicName(name) == nil {
		b.touch(ctx, method, name)
	}
}

func (b *Book) answered(r *row, on auth.Resource, since int) bool {
	is := func(op auth.Operation, on auth.Resource) bool { return b.asked[question{op, on}] > since }
	for q, at := range b.asked {
		if at > since && q.on.Type == auth.Topic && slices.Contains(r.topics, q.op) {
			return true
		}
	}
	return r.state && b.state > since ||
		slices.ContainsFunc(r.ops, func(op auth.Operation) bool { return is(op, on) }) ||
		slices.ContainsFunc(r.cluster, func(op auth.Operation) bool { return is(op, auth.TheCluster()) })
}

// allowsStreamState reports whether the caller looks up or updates the state of a Durable Stream. Every operation on a
// stream does that, and returns none of those records. A forwarded write was authorized by the node that received it.
func (b *Book) allowsStreamState(on auth.Resource, since int) bool {
	stack := string(debug.Stack())
	within := func(method string) bool { return strings.Contains(stack, "durablestreams.(*Adapter)."+method+"(") }
	anyOperation := &row{ops: []auth.Operation{auth.Read, auth.Write, auth.Delete}}
	return within("Serve") || (within("load") || within("execute")) && b.answered(anyOperation, on, since)
}

// settle looks for what was never asked, once no request is under way.
func (b *Book) settle() {
	for d, since := range b.owed {
		if r := b.rows[d.method]; !b.answered(&r, d.on, since) {
			b.fail(d)
		}
	}
	clear(b.owed)
}

func (b *Book) fail(d debt) {
	r := b.rows[d.method]
	var fit []string
	for _, op := range r.ops {
		fit = append(fit, op.String())
	}
	for _, op := range r.cluster {
		fit = append(fit, op.String()+" on the cluster")
	}
	if r.state {
		fit = append(fit, "whether the cluster is enforced")
	}
	text := fmt.Sprintf("%s touches %s %q, and nobody has asked for any of: %s. It is called by %s",
		d.method, strings.ToLower(d.on.Type.String()), d.on.Name, strings.Join(fit, ", "), d.by)
	if !b.told[text] {
		b.told[text] = true
		b.t.Error(text)
	}
}

// callers are the functions that led to the call, the nearest first.
func callers() string {
	var at [24]uintptr
	frames := runtime.CallersFrames(at[:runtime.Callers(2, at[:])])
	var names []string
	for {
		f, more := frames.Next()
		name := f.Function[strings.LastIndexByte(f.Function, '/')+1:]
		if !strings.HasPrefix(name, "proof.") && len(names) < 6 {
			names = append(names, name)
		}
		if !more {
			return strings.Join(names, " < ")
		}
	}
}
