package http1

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestEarlyResponseReachesAClientThatSendsFirst(t *testing.T) {
	body := strings.Repeat("x", 16<<20)
	length := fmt.Sprintf("Content-Length: %d\r\n\r\n", len(body))
	for name, parts := range map[string][]string{
		"length":  {length, body},
		"close":   {"Connection: close\r\n" + length, body},
		"expect":  {"Expect: 100-continue\r\n" + length, body},
		"chunked": {fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n", len(body)), body, "\r\n0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := dialRejecting(t)
			if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: h\r\n"+strings.Join(parts, "")); err != nil {
				t.Fatal(err)
			}
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil || resp.StatusCode != http.StatusTooManyRequests {
				t.Fatal(resp, err)
			}
		})
	}
}

// dialRejecting connects to a server that responds with 429 without reading the body.
func dialRejecting(t *testing.T) net.Conn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })}
	lane := New(l, Options{
		Handler: s.Handler, Mine: func(*http.Request) bool { return false }, Context: t.Context(), Staging: new(sync.Mutex),
		Logger: slog.New(slog.DiscardHandler), FirstTimeout: time.Minute, IdleTimeout: time.Minute, AnswerTimeout: time.Minute,
	})
	Configure(s, refuse)
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(lane) })
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _, _ = c.Close(), s.Close(), lane.Cut(); serving.Wait() })
	return c
}

func TestDiscardingIsLimited(t *testing.T) {
	c := dialRejecting(t)
	_, err := fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", int64(1<<40))
	for sent, part := 0, make([]byte, 1<<20); err == nil; sent += len(part) {
		if sent > 2*maxDiscardBytes {
			t.Fatalf("the server has read %d bytes", sent)
		}
		_, err = c.Write(part)
	}
}
