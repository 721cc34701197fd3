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
			const gauge = `chronik_group_missed_offsets{group="g"} 0`
			if metrics := call(t, target, "GET /metrics", "").want(t, http.StatusOK); !strings.Contains(string(metrics.body), gauge+"\n") {
				t.Errorf("the metrics lack %s", gauge)
			}
			trimSource(t, target, "t", 4)
			w.wantPoll(target, "3-4 e")
		})
	}
}

// An operator may fail over because of the time of the last copy.
func TestAddedGroupsHaveNoLastCopy(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	produceValues(t, source, "t", "a", "b")
	commitOffset(t, source, "app-1", "t", 1)
	commitOffset(t, source, "billing", "t", 2)
	settings := mirrorSettings([]*Node{source}, "t")
	replace := func(groups ...string) client.Mirror {
		t.Helper()
		settings.Groups = groups
		m, err := checked(t, target).PutMirror(t.Context(), "m", settings)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	isCopied := func(m client.Mirror) bool { return !groupSync(m).SyncedAt.IsZero() }
	wantNoCopy := func(when string, m client.Mirror) {
		t.Helper()
		if isCopied(m) {
			t.Errorf("%s, the status has a copy of the groups: %+v", when, groupSync(m))
		}
		wantListed(t, dryRunPromotion(t, target, true).Warnings, "it is unknown when group offsets were last copied")
	}
	replace("app*")
	awaitMirror(t, target, "a copy of the groups", isCopied)
	source.Kill()
	wait.Until(t, "the time is stored", func() bool { return strings.Contains(storedMirrors(target), `"last_sync":{"groups":`) })
	source.Restart()
	pauseMirror(t, target)

	for _, groups := range [][]string{{"app*"}, {"app-*", "app2"}} {
		if m := replace(groups...); !isCopied(m) {
			t.Errorf("%q adds no group, but the status has no copy: %+v", groups, groupSync(m))
		}
	}
	wantNoCopy("after the change", replace("app*", "billing"))
	target.Restart()
	wantNoCopy("after a restart", awaitMirror(t, target, "the status", func(client.Mirror) bool { return true }))

	resumeMirror(t, target, false)
	awaitMirror(t, target, "the next copy", isCopied)
	pauseMirror(t, target) // so that the next request does not read the source
	if at := committedOffset(t, target, "billing", "t"); at != 2 {
		t.Errorf("the added group is at offset %d, want 2", at)
	}
}
