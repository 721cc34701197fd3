package proof

import (
	"context"
	"reflect"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/queue"
)

// heard is a test that keeps its errors.
type heard struct {
	testing.TB
	errors []string
}

func (h *heard) Error(args ...any) { h.errors = append(h.errors, args[0].(string)) }

// Each method that the adapters call takes proof, or is an exception with a reason.
func TestEveryMethodTakesProof(t *testing.T) {
	t.Parallel()
	excused, rows := exceptions(), methodRows()
	seen := map[string]bool{}
	for _, of := range []struct {
		kind reflect.Type
		name string
		make func(*Book) any
	}{
		{reflect.TypeFor[api.Broker](), "Broker", func(b *Book) any {
			return &httpBroker{judged: judged{book: b}, judgedRecords: judgedRecords{note: b.as("Broker")}}
		}},
		{reflect.TypeFor[api.Groups](), "Groups", func(b *Book) any { return &httpGroups{book: b} }},
		{reflect.TypeFor[api.Queues](), "Queues", func(b *Book) any { return &httpQueues{book: b} }},
		{reflect.TypeFor[kafka.Broker](), "Broker", func(b *Book) any { return &kafkaBroker{judged: judged{book: b}} }},
		{reflect.TypeFor[kafka.Logs](), "Logs", func(b *Book) any {
			return &kafkaLogs{judgedRecords: judgedRecords{note: b.as("Logs")}, book: b}
		}},
		{reflect.TypeFor[kafka.Groups](), "Groups", func(b *Book) any { return &kafkaGroups{book: b} }},
		{reflect.TypeFor[api.Transactions](), "Transactions", func(b *Book) any { return &httpTransactions{book: b} }},
		{reflect.TypeFor[kafka.Transactions](), "Transactions", func(b *Book) any { return &kafkaTransactions{book: b} }},
	} {
		for method := range of.kind.Methods() {
			name := of.name + "." + method.Name
			if seen[name] = true; excused[name] != "" {
				continue
			}
			book := New(&heard{TB: t})
			call(reflect.ValueOf(of.make(book)).MethodByName(method.Name))
			if row := rows[name]; book.judged[name] == 0 && !row.later {
				t.Errorf("%s.%s takes no proof", of.kind, method.Name)
			}
		}
	}
	seen["Groups.Page"], seen["Groups.Overviews"], seen["Broker.KeyOffsets"] = true, true, true // are optional
	seen["Broker.Recover"] = true
	seen["Broker.PlanUnclean"], seen["Broker.RecordForTime"], seen["Logs.RemoteOffsets"] = true, true, true
	for method := range reflect.TypeFor[spreader]().Methods() {
		seen["Broker."+method.Name] = true
	}
	for method := range reflect.TypeFor[api.Schedules]().Methods() { // their topic is known only during the call
		seen["Schedules."+method.Name] = true
	}
	for name := range rows {
		if method, _, _ := strings.Cut(name, "/"); !seen[method] {
			t.Errorf("there is no method %s", name)
		}
	}
	for name, reason := range excused {
		method, _, _ := strings.Cut(name, "/")
		if _, ok := rows[name]; ok || !seen[method] || reason == "" {
			t.Errorf("%s is no exception", name)
		}
	}
}

// call calls a method with zero values. There is nothing behind it: it panics once it
// has been judged.
func call(method reflect.Value) {
	defer func() { _ = recover() }()
	in := make([]reflect.Value, method.Type().NumIn())
	for i := range in {
		switch param := method.Type().In(i); param {
		case reflect.TypeFor[context.Context]():
			in[i] = reflect.ValueOf(context.Background())
		case reflect.TypeFor[*queue.Queue](), reflect.TypeFor[[]*queue.Queue]():
			in[i] = reflect.ValueOf(new(queue.Queue))
		default:
			in[i] = reflect.Zero(param)
		}
	}
	method.Call(in)
}

// What nobody has asked about fails the test: the resource, the operation and the
// request have to be right.
func TestProof(t *testing.T) {
	t.Parallel()
	topic := func(name string) auth.Resource { return auth.Resource{Type: auth.Topic, Name: name} }
	for name, tt := range map[string]struct {
		before, during, after func(*Book)
		method, on            string
		fails                 bool
	}{
		"nobody asks":       {method: "Broker.Append", fails: true},
		"asked":             {method: "Broker.Append", during: func(b *Book) { b.ask(auth.Write, topic("t")) }},
		"another topic":     {method: "Broker.Append", during: func(b *Book) { b.ask(auth.Write, topic("u")) }, fails: true},
		"another operation": {method: "Broker.Append", during: func(b *Book) { b.ask(auth.Read, topic("t")) }, fails: true},
		"another request":   {method: "Broker.Append", before: func(b *Book) { b.ask(auth.Write, topic("t")) }, fails: true},
		"too late":          {method: "Broker.Append", after: func(b *Book) { b.ask(auth.Write, topic("t")) }, fails: true},
		"a list is judged":  {method: "Broker.Topics", after: func(b *Book) { b.ask(auth.Describe, topic("t")) }},
		"a list is not":     {method: "Broker.Topics", fails: true},
		"by the cluster":    {method: "Broker.CreateTopic", during: func(b *Book) { b.ask(auth.Create, auth.TheCluster()) }},
		"no administrator":  {method: "Broker.BeginRestore", fails: true},
		"an administrator":  {method: "Broker.BeginRestore", during: (*Book).askState},
	} {
		h := &heard{TB: t}
		b := New(h)
		do := func(f func(*Book)) {
			if f != nil {
				f(b)
			}
		}
		do(tt.before)
		ctx, end := b.Begin(t.Context())
		do(tt.during)
		b.touch(ctx, tt.method, "t")
		do(tt.after)
		end()
		if (len(h.errors) == 1) != tt.fails {
			t.Errorf("%s: %q", name, h.errors)
		}
	}
}

// offsets is a coordinator whose groups have one offset.
type offsets struct{ api.Groups }

func (offsets) Describe(context.Context, string) (coordinator.Description, error) {
	return coordinator.Description{Offsets: []coordinator.Committed{{TopicPartition: group.TopicPartition{Topic: "hidden"}}}}, nil
}

// What a group has committed names topics, which have to be asked about, too.
func TestNestedNames(t *testing.T) {
	t.Parallel()
	h := &heard{TB: t}
	b := New(h)
	ctx, end := b.Begin(t.Context())
	b.ask(auth.Describe, auth.Resource{Type: auth.Group, Name: "g"})
	if _, err := (&httpGroups{Groups: offsets{}, book: b}).Describe(ctx, "g"); err != nil {
		t.Error(err)
	}
	end()
	if len(h.errors) != 1 || !strings.Contains(h.errors[0], "hidden") {
		t.Errorf("%q", h.errors)
	}
}
