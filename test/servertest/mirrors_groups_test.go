package servertest

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// heldOffsetsConn delays ListOffsets requests, without which a mirror cannot begin to copy a partition.
type heldOffsetsConn struct {
	net.Conn
	held context.Context
}

func (c heldOffsetsConn) Write(b []byte) (int, error) {
	if len(b) >= 6 && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == kmsg.ListOffsets {
		<-c.held.Done()
	}
	return c.Conn.Write(b)
}

func withHeldOffsets(held context.Context) Option {
	return func(o *options) {
		o.tuning.DialMirror = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.String())
			if err != nil {
				return nil, err
			}
			return heldOffsetsConn{conn, held}, nil
		}
	}
}

// wantPoll compares the missed ranges and the values of a poll without an ack, as in "2-4 e".
func (w *worker) wantPoll(n *Node, want string) {
	w.t.Helper()
	var page struct {
		groupPage
		Missed []struct {
			Offset int64
			Start  int64 `json:"log_start_offset"`
		}
	}
	w.try(n, 0, "").want(w.t, http.StatusOK).decode(w.t, &page)
	var words []string
	for _, m := range page.Missed {
		words = append(words, fmt.Sprintf("%d-%d", m.Offset, m.Start))
	}
	if got := strings.Join(append(words, page.values()[0]...), " "); got != want {
		w.t.Errorf("the poll returned %q, want %q", got, want)
	}
}

func TestGroupMissesNothingBeforeTheStartOfAMirror(t *testing.T) {
	for _, from := range []string{"earliest", "latest"} {
		t.Run(from, func(t *testing.T) {
			parallel(t)
			held, release := context.WithCancel(t.Context())
			defer release()
			source, target := Start(t, withMirrors(t)), Start(t, withMirrors(t), withHeldOffsets(held))
			createSourceTopic(t, source, "t", 1, nil)
			produceValues(t, source, "t", "a", "b", "c", "d", "e")
			trimSource(t, source, "t", 3)
			createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
			awaitMirror(t, target, "the topic", func(m client.Mirror) bool { return m.TopicCount == 1 })
			w := newWorker(t, "from", from, "session_ms", 60_000)
			w.seated(target, 1)
			w.wantPoll(target, "")

			release()
			awaitCopied(t, source, target, "t")
			wait.Until(t, "the source's log start", func() bool { return logStartOf(t, target, "t") == 3 })
			w.wantPoll(target, "d e")
			trimSource(t, target, "t", 4)
			w.wantPoll(target, "3-4 e")
		})
	}
}
