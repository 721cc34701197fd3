package kafka_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/secret"
)

// retired is a net.Listener whose connections implement Retired. Once the flag now is set, that method returns true,
// which means that the node will close the connection soon.
type retired struct {
	net.Listener
	now *atomic.Bool
}

type retiredConn struct {
	net.Conn
	now *atomic.Bool
}

func (c retiredConn) Retired() bool { return c.now.Load() }

func (l retired) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return retiredConn{c, l.now}, err
}

// secured makes the listener serve TLS on another port, and returns a connection to that port.
// Setting retire marks the connection as one that the node should close.
func (b *broker) secured(t *testing.T, retire *atomic.Bool) *raw {
	t.Helper()
	file := filepath.Join(t.TempDir(), "chronik.secret")
	if err := secret.New(file, time.Now()); err != nil {
		t.Fatal(err)
	}
	keeper, err := secret.Open(secret.Options{File: file})
	if err != nil {
		t.Fatal(err)
	}
	l := listenTCP(t)
	served := make(chan error, 1)
	go func() { served <- b.listener.Serve(tls.NewListener(retired{l, retire}, keeper.ClientTLS())) }()
	t.Cleanup(func() {
		_ = b.listener.Close()
		if err := <-served; !errors.Is(err, kafka.ErrClosed) {
			t.Error(err)
		}
	})
	tcp, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tcp.Close() })
	nc := tls.Client(tcp, &tls.Config{RootCAs: keeper.CAPool(), ServerName: "localhost"})
	if err := nc.SetDeadline(time.Now().Add(60 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return &raw{t: t, nc: nc}
}

// A slow reader gets the same responses over TLS as over plaintext. The node must not use short
// write deadlines with TLS, because a write that times out breaks a TLS connection permanently.
func TestSlowReaderOverTLS(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 1, nil)
	plain, secured := b.raw(t), b.secured(t, new(atomic.Bool))
	for range 24 {
		plain.put("t", 0, strings.Repeat("v", 64<<10))
	}
	var ids []int32
	for range 30 { // more response data than the socket buffers can hold
		ids = append(ids, secured.send(fetchFrom("t", 0, 0)))
	}
	// Do not read for a while, so that the node's write blocks.
	time.Sleep(1500 * time.Millisecond)
	records := func(r *raw, id int32) []byte {
		return r.receive(fetchFrom("t", 0, 0), id).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
	}
	want := records(plain, plain.send(fetchFrom("t", 0, 0)))
	for _, id := range ids {
		if got := records(secured, id); len(got) < 512<<10 || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes over TLS, %d without", len(got), len(want))
		}
	}
	secured.ask(kmsg.NewPtrApiVersionsRequest())
}

// The node closes a TLS connection whose certificates are no longer valid. It does so right after a response, never
// between a request and its response.
func TestRetiredConnectionEndsBehindAnAnswer(t *testing.T) {
	t.Parallel()
	b := startFake(t, nil, kafka.Limits{})
	var retire atomic.Bool
	// Set the flag before connecting. If it were set between two requests, the node might see
	// it already after the first response.
	retire.Store(true)
	r := b.secured(t, &retire)
	r.ask(kmsg.NewPtrApiVersionsRequest())
	r.closed()
}
