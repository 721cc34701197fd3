package kafka_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// fakeBatchBytes is the size of the record value in the batch that a fakeNode returns for a fetch.
const fakeBatchBytes = 1_000_000

// fakeNode is a stub Broker and Logs for tests of connection handling. Every partition has one batch, at offset 0.
type fakeNode struct{ elsewhere }

func (*fakeNode) Topics(string, string, int) ([]server.Topic, bool) { return nil, false }

func (*fakeNode) Subscribe(string, int32, chan<- struct{}) (func(), error) { return func() {}, nil }

func (*fakeNode) Read(_ context.Context, req server.ReadRequest) (server.ReadResult, error) {
	result := server.ReadResult{Offsets: partition.Offsets{HighWatermark: 1, LastStable: 1, LogEnd: 1}}
	if req.Offset == 0 {
		result.Batches = batch(record.CodecNone, strings.Repeat("v", fakeBatchBytes))
	}
	return result, nil
}

// startFake starts a listener on a TCP port, backed by a fakeNode. If s is nil, there is no authentication.
func startFake(t *testing.T, s kafka.Security, limits kafka.Limits) *broker {
	t.Helper()
	l, n := listenTCP(t), new(fakeNode)
	b := &broker{addr: l.Addr().String(), listener: kafka.New(kafka.Options{Broker: n, Logs: n, Security: s, Limits: limits})}
	serve(t, b.listener, l, server.Via{})
	return b
}

// simulate runs test in a synctest bubble, where time passes only while all goroutines are blocked.
// The listener is backed by a fakeNode, and its connections are unbuffered in-memory pipes.
func simulate(t *testing.T, s kafka.Security, limits kafka.Limits, test func(*testing.T, *broker)) {
	synctest.Test(t, func(t *testing.T) {
		l, n := make(pipeListener), new(fakeNode)
		b := &broker{pipes: l, listener: kafka.New(kafka.Options{Broker: n, Logs: n, Security: s, Limits: limits})}
		serve(t, b.listener, l, server.Via{})
		test(t, b)
	})
}

// pipeListener is a net.Listener whose Accept returns the connections that are sent on the channel.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if nc, ok := <-l; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return nil }

// dial connects to the listener.
func (b *broker) dial() (net.Conn, error) {
	if b.pipes == nil {
		return net.Dial("tcp", b.addr)
	}
	client, accepted := net.Pipe()
	b.pipes <- accepted
	return client, nil
}
