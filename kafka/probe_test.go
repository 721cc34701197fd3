package kafka_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// gatedGuard is a fake Security that blocks the listener whenever it charges produced bytes to
// a quota, until gate is closed.
type gatedGuard struct {
	*guard
	gate chan struct{}
}

func (g gatedGuard) Throttle(who *auth.Identity, client, kind string, n int) time.Duration {
	wait := g.guard.Throttle(who, client, kind, n)
	if kind == auth.ProducerByteRate && n > 0 {
		<-g.gate
	}
	return wait
}

// A client may disconnect while a quota delays its pipelined Produce requests. The node then drops them, because the
// client will resend them. It does store them if the client is still connected, or uses acks=0 and so never retries.
func TestDelayedProduceIsDroppedIfItsClientHasGone(t *testing.T) {
	t.Parallel()
	const requests = 4
	for _, tt := range []struct {
		name        string
		tls, closes bool
		acks        int16
		want        int64
	}{
		{"waits", false, false, -1, requests},
		{"waits over TLS", true, false, -1, requests},
		{"closes", false, true, -1, 1},
		{"closes with acks=0", false, true, 0, requests},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			g := gatedGuard{newGuard(), make(chan struct{})}
			g.change(func() { g.waits = map[string]time.Duration{auth.ProducerByteRate: 100 * time.Millisecond} })
			b := startWith(t, guarded(g))
			b.topic(t, "t", 1, nil)
			var r *raw
			if tt.tls {
				r = b.secured(t, new(atomic.Bool)).login("admin")
			} else {
				r = b.as(t, "admin")
			}
			req := produceTo(9, "t", 0, batch(record.CodecNone, "x"))
			req.Acks = tt.acks
			var ids []int32
			for range requests {
				ids = append(ids, r.send(req))
			}
			if tt.closes {
				_ = r.nc.Close()
			}
			close(g.gate)
			if tt.closes {
				wait.Until(t, "the connection ends", func() bool { return b.listener.Connections() == 0 })
			} else {
				for i, id := range ids {
					if got := produced(r.receive(req, id)); got.ErrorCode != 0 || got.BaseOffset != int64(i) {
						t.Errorf("response %d: %+v", i, got)
					}
				}
			}
			if got := produced(b.as(t, "admin").ask(produceTo(9, "t", 0, batch(record.CodecNone, "y")))).BaseOffset; got != tt.want {
				t.Errorf("%d records were stored, want %d", got, tt.want)
			}
		})
	}
}

// A producer that is far over its quota cannot avoid the delay by opening a new connection.
func TestNewConnectionWaitsForTheQuota(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startWith(t, guarded(g))
	b.topic(t, "t", 1, nil)
	r := b.as(t, "admin")
	r.ask(kmsg.NewPtrApiVersionsRequest())
	g.change(func() { g.waits = map[string]time.Duration{auth.ProducerByteRate: time.Minute} })
	r.send(produceTo(9, "t", 0, batch(record.CodecNone, "x")))
	wait.Until(t, "the quota is checked", func() (checked bool) {
		g.change(func() { _, checked = g.counts[auth.ProducerByteRate] })
		return checked
	})
	if err := b.listener.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := g.count(auth.ProducerByteRate); n != 0 {
		t.Errorf("%d bytes were stored", n)
	}
}
