package kafka_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/proof"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// broker is a node with a Kafka listener.
type broker struct {
	*servertest.Node
	addr     string
	pipes    pipeListener // used instead of addr by tests that run in a synctest bubble
	listener *kafka.Listener
	groups   *coordinator.Coordinator
}

// start starts a node and a Kafka listener with the given limits.
func start(t *testing.T, limits kafka.Limits, opts ...servertest.Option) *broker {
	t.Helper()
	return startWith(t, func(o *kafka.Options) { o.Limits = limits }, opts...)
}

// startWith starts a node and a Kafka listener. set modifies the listener's options before it starts.
func startWith(t *testing.T, set func(*kafka.Options), opts ...servertest.Option) *broker {
	t.Helper()
	l := listenTCP(t)
	b := &broker{addr: l.Addr().String()}
	opts = append(opts, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) {
		c.KafkaAdvertise = b.addr
	}))
	b.Node = servertest.Start(t, opts...)
	b.groups = coordinator.New(coordinator.Options{
		Topics: b.Broker, Logs: b.Broker.LedLogs(), Node: 1, Now: time.Now, Partitions: 4,
		Group: group.Config{
			InitialDelay: 50 * time.Millisecond, MinSession: time.Millisecond, ConsumerHeartbeat: 50 * time.Millisecond,
		},
	})
	o := kafka.Options{
		Broker: b.Broker, Logs: b.Broker.LedLogs(), Groups: b.groups, Transactions: b.Node.Node().ServedTransactions(),
		Queues: kafka.QueuesOf(b.Node.Node().Queues()),
	}
	wait.Until(t, "the node serves transactions", o.Transactions.Ready)
	set(&o)
	if s, ok := o.Security.(unproved); ok {
		o.Security = s.Security
		b.listener = kafka.New(o)
	} else {
		// Package proof verifies that the listener authorizes every request. That works only with a Security, so
		// default to one that allows everything to anonymous clients.
		if o.Security == nil {
			g := newGuard()
			g.open = true
			o.Security = g
		}
		book := proof.Kafka(t, &o)
		b.listener = kafka.New(o)
		b.listener.Around(book.Begin)
	}
	serve(t, b.listener, l, server.Via{})
	t.Cleanup(b.groups.Close)
	return b
}

func listenTCP(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// serve makes k accept connections from l until the test ends.
func serve(t *testing.T, k *kafka.Listener, l net.Listener, via server.Via) {
	served := make(chan error, 1)
	go func() { served <- k.ServeVia(l, via) }()
	t.Cleanup(func() {
		if err := k.Close(); err != nil {
			t.Error(err)
		}
		if err := <-served; !errors.Is(err, kafka.ErrClosed) {
			t.Error(err)
		}
	})
}

// unproved marks a Security that startWith must not wrap with the checks of package proof.
// Those checks disable the listener's cache of authorization decisions.
type unproved struct{ kafka.Security }

// bare is an option for startWith that starts the listener without any Security.
func bare(o *kafka.Options) { o.Security = unproved{} }

// untransacted is an option for startWith that disables transactions in the listener.
func untransacted(o *kafka.Options) { o.Transactions = nil }

// client returns a franz-go client of the node, which is closed when the test ends.
func (b *broker) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	opts = append([]kgo.Opt{kgo.SeedBrokers(b.addr), kgo.MetadataMinAge(10 * time.Millisecond)}, opts...)
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// within returns a context that is canceled after d, or when the test ends.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// load scales the size of a test: it returns full if long tests are enabled, and otherwise a tenth of full.
func load(full int) int { return long.Size(full/10, full) }
