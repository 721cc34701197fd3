package node

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/firstbyte"
	"github.com/chroniklog/chronik/server/secret"
)

const recordRequest = "POST /v1/topics/t/records HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx"

// talker is a client that writes requests as they are given.
type talker struct {
	net.Conn
	t       *testing.T
	answers *bufio.Reader
}

func talkTo(t *testing.T, w *webServer, s *secured, encrypted bool) *talker {
	t.Helper()
	c, err := net.Dial("tcp", w.addr())
	if err != nil {
		t.Fatal(err)
	}
	if encrypted {
		c = tls.Client(c, &tls.Config{RootCAs: s.keeper.CAPool(), ServerName: "127.0.0.1"})
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	return &talker{c, t, bufio.NewReader(c)}
}

func (c *talker) ask(text string) (*http.Response, string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
	resp, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp, string(body)
}

// tellWay answers how a request was served.
func tellWay(w http.ResponseWriter, r *http.Request) {
	c := r.Context().Value(connKey{}).(*firstbyte.Conn)
	_, alone := c.NetConn().(*countedConn).Held().(*net.TCPConn)
	_, _ = fmt.Fprintf(w, "TLS %v, loop %v", r.TLS != nil, !alone)
}

// busy asks until a loop answers, where there are any.
func (c *talker) busy(encrypted bool) {
	c.t.Helper()
	want := fmt.Sprintf("TLS %v, loop %v", encrypted, runtime.GOOS == "linux")
	for range 10_000 {
		if _, got := c.ask(recordRequest); got == want {
			return
		}
	}
	c.t.Fatalf("never %s", want)
}

// A secured node has loops, too; they and net/http know which connections are encrypted.
func TestLoopsOfSecuredNode(t *testing.T) {
	t.Parallel()
	w, s, _ := listenSecured(t, nil, tellWay)
	for _, encrypted := range []bool{false, true} {
		c := talkTo(t, w, s, encrypted)
		for range 2 {
			c.busy(encrypted)
			if _, got := c.ask("GET / HTTP/1.1\r\nHost: x\r\n\r\n"); got != fmt.Sprintf("TLS %v, loop false", encrypted) {
				t.Error(got)
			}
		}
		resp, text := c.ask(strings.ReplaceAll(recordRequest, "\r", ""))
		if resp.StatusCode != 200 || !resp.Close || text != fmt.Sprintf("TLS %v, loop false", encrypted) {
			t.Errorf("bare line feeds: %s %s", resp.Status, text)
		}
		resp, text = talkTo(t, w, s, encrypted).ask(strings.Replace(recordRequest, "Content-Length:", "Content-Length:\r\n", 1))
		if resp.StatusCode != 400 || !resp.Close || !strings.Contains(text, "one line") || !strings.Contains(text, `"not_applied"`) {
			t.Errorf("a folded length: %s %s", resp.Status, text)
		}
	}
}

func TestRotationEndsBusyConnections(t *testing.T) {
	t.Parallel()
	w, s, file := listenSecured(t, nil, tellWay)
	c := talkTo(t, w, s, true)
	c.busy(true)
	other := filepath.Join(t.TempDir(), "s")
	if err := errors.Join(secret.New(other, time.Now()), os.Rename(other, file), s.keeper.Reload()); err != nil {
		t.Fatal(err)
	}
	s.fronts[0].Review()
	if resp, _ := c.ask(recordRequest); resp.StatusCode != 200 || !resp.Close {
		t.Errorf("%s, the connection ends: %v", resp.Status, resp.Close)
	}
}

// A body that nobody reads, and that never comes, does not keep its connection. Requests
// without one may wait for longer.
func TestWithheldBodyEnds(t *testing.T) {
	t.Parallel()
	w, err := bindWeb("test", "127.0.0.1:0", newOpsConnCounter(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	w.server.ReadTimeout /= 600
	w.serve(func() error { return errOpening })
	defer w.close()
	polling, over := make(chan context.Context), make(chan struct{})
	w.starting.Ready(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/poll" {
			polling <- r.Context()
			<-over
		}
	}))
	defer close(over)
	if _, err := io.WriteString(talkTo(t, w, nil, false), "GET /poll HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	poll := <-polling
	for _, line := range []string{"GET /livez", "POST /nothing", "OPTIONS *"} {
		c := talkTo(t, w, nil, false)
		c.ask(line + " HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n")
		if _, err := c.answers.ReadByte(); !errors.Is(err, io.EOF) {
			t.Errorf("%s does not end: %v", line, err)
		}
	}
	if poll.Err() != nil {
		t.Error("a long poll has ended, too")
	}
}

// A connection that is closed while it enters or leaves a loop stays closed.
func TestHoldAfterClose(t *testing.T) {
	counter := newOpsConnCounter()
	counter.slots <- struct{}{}
	before, _ := net.Pipe()
	after, _ := net.Pipe()
	c := &countedConn{Conn: before, counter: counter}
	_ = c.Close()
	c.Hold(after)
	if err := after.SetDeadline(time.Time{}); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("it is open: %v", err)
	}
}
