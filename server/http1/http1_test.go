package http1

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

// echo responds with everything that it can see of the request. The path selects the kind of response.
func echo(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(r.Body)
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	switch r.URL.Path {
	case "/mine/typed":
		h["Content-Type"], h["Location"] = []string{"application/json"}, []string{"/a\r\nb: c", " d "}
	case "/mine/long":
		h.Set("Content-Length", "3")
		w.WriteHeader(201)
		h.Set("X-Late", "yes")
		_, _ = io.WriteString(w, "abc")
		return
	case "/mine/empty":
		w.WriteHeader(204)
		_, err := io.WriteString(w, "no")
		if err == nil {
			panic("204 has a body")
		}
		return
	case "/mine/nothing":
		return
	case "/mine/odd":
		w.WriteHeader(299)
	case "/mine/close":
		h.Set("Connection", "close")
	case "/mine/abort":
		panic(http.ErrAbortHandler)
	}
	said := fmt.Sprintf("%s %s %q %q host %q %d %q %v\n%q %v %v\n", r.Method, r.RequestURI, r.URL.Path, r.URL.RawQuery,
		r.Host, r.ContentLength, text, err, r.Header, r.TransferEncoding, r.Close)
	if len(said) > 2000 { // set the length, or net/http would use chunked encoding for a body this long
		h.Set("Content-Length", strconv.Itoa(len(said)))
	}
	_, _ = io.WriteString(w, said)
}

// held is a listener that wraps accepted connections in a Holder, so that an event loop can take them over.
type held struct{ net.Listener }

type holder struct{ net.Conn }

func (h *holder) Held() net.Conn    { return h.Conn }
func (h *holder) Hold(c net.Conn)   { h.Conn = c }
func (h *holder) CloseWrite() error { return h.Conn.(*net.TCPConn).CloseWrite() }

func (h held) Accept() (net.Conn, error) {
	c, err := h.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &holder{c}, nil
}

// server starts a test server on l. If own is set, the fast path serves paths that start with /mine. Otherwise
// net/http serves everything. If l is of type held, connections move to an event loop whenever possible.
func server(t testing.TB, l net.Listener, own bool) {
	s := &http.Server{Handler: http.HandlerFunc(echo), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	var lane *Listener
	if own {
		lane = New(l, Options{
			Handler: s.Handler, Mine: func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/mine") },
			Context: context.Background(), Staging: new(sync.Mutex), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
			FirstTimeout: time.Minute, IdleTimeout: time.Minute, AnswerTimeout: time.Minute,
		})
		if _, ok := l.(held); ok {
			lane.busyRate = 0
		}
		Configure(s, refuse)
		l = lane
	}
	done := make(chan error)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		_ = s.Close()
		if lane != nil {
			if err := lane.Shutdown(context.Background()); err != nil {
				t.Error(err)
			}
		}
		<-done
	})
}

// pipes is a listener of in-memory connections, on which each write arrives as one read.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	c, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (p pipes) Close() error {
	close(p)
	return nil
}

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

var dates = regexp.MustCompile(`Date: [^\r]*\r\n`)

// exchange sends parts on a connection and returns all responses, without their Date headers.
func exchange(t testing.TB, c net.Conn, parts ...string) string {
	t.Helper()
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	go func() {
		for _, part := range parts {
			if _, err := io.WriteString(c, part); err != nil {
				return // the server closed the connection
			}
		}
		if half, ok := c.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
	}()
	text, err := io.ReadAll(c)
	if err != nil && os.IsTimeout(err) {
		t.Errorf("no end after %q", text)
	}
	return dates.ReplaceAllString(string(text), "")
}

const (
	post = "POST /mine?a=b HTTP/1.1\r\nHost: localhost:8080\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nhello"
	last = "GET /end HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
)

var requests = []struct{ name, text string }{
	{"one", post},
	{"many", post + post + strings.Replace(post, "5\r\n\r\nhello", "11\r\n\r\nhello there", 1) + post},
	{"the length first", strings.Repeat("POST /mine HTTP/1.1\r\nContent-Length: 1\r\nHost: a\r\nX: 1\r\n\r\nx", 2)},
	{"no body", "POST /mine HTTP/1.1\r\nHost: a\r\n\r\n" + post},
	{"length 0", strings.Repeat("POST /mine HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n", 2)},
	{"a longer head with the same begin", "POST /mine HTTP/1.1\r\nHost: a\r\n\r\nPOST /mine HTTP/1.1\r\nHost: ab\r\n\r\n"},
	{"typed", strings.ReplaceAll(post, "/mine", "/mine/typed")},
	{"long", strings.ReplaceAll(post, "/mine", "/mine/long") + post},
	{"empty", strings.ReplaceAll(post, "/mine", "/mine/empty") + post},
	{"nothing", strings.ReplaceAll(post, "/mine", "/mine/nothing") + post},
	{"odd", strings.ReplaceAll(post, "/mine", "/mine/odd") + post},
	{"closes", strings.ReplaceAll(post, "/mine", "/mine/close") + post},
	{"aborts", strings.ReplaceAll(post, "/mine", "/mine/abort") + post},
	{"another's, then ours", "GET /other HTTP/1.1\r\nHost: a\r\n\r\n" + post},
	{"ours, then another's", post + "GET /other HTTP/1.1\r\nHost: a\r\n\r\n" + post},
	{"repeated headers", "POST /mine HTTP/1.1\r\nHost: a\r\nx-a: 1\r\nX-A: 2\r\nX-B:\r\nX-C: a  b \t\r\n\r\n"},
	{"escapes", "POST /mine/%2Fa%20b?q=%41+%zz HTTP/1.1\r\nHost: a\r\n\r\n"},
	{"keep-alive", "POST /mine HTTP/1.1\r\nHost: a\r\nConnection: Keep-Alive\r\n\r\n"},
	{"close", "POST /mine HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n" + post},
	{"chunked", "POST /mine HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n" + post},
	{"chunks of all kinds", chunked + "A;x=y\r\n0\r\n\r\n\n \n\t\n\r\n01 \r\nx\r\n0\r\nContent-Length: 9\r\n\r\n" + post},
	{"lines in a body", other + strings.Replace(post, "hello", "\n a\n\n", 1) + post},
	{"expects", "POST /mine HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\nhi"},
	{"HTTP/1.0", "POST /mine HTTP/1.0\r\nContent-Length: 2\r\n\r\nhi"},
	{"two lengths", "POST /mine HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nhi!"},
	{"one length twice", "POST /mine HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nhi"},
	{"signed length", "POST /mine HTTP/1.1\r\nHost: a\r\nContent-Length: +2\r\n\r\nhi"},
	{"empty length", "POST /mine HTTP/1.1\r\nHost: a\r\nContent-Length:\r\n\r\n"},
	{"padded length", strings.Repeat("POST /mine HTTP/1.1\r\nHost: a\r\nContent-Length: \t002 \r\n\r\nhi", 2)},
	{"length within its name", "POST /mine HTTP/1.1\r\nHost: a\r\nX-1: 1\r\nContent-Length: 1\r\n\r\nx"},
	{"no host", "POST /mine HTTP/1.1\r\n\r\n"},
	{"two hosts", "POST /mine HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n"},
	{"odd host", "POST /mine HTTP/1.1\r\nHost: a/b\r\n\r\n"},
	{"space before the colon", "POST /mine HTTP/1.1\r\nHost: a\r\nX : 1\r\n\r\n"},
	{"a bare carriage return", "POST /mine HTTP/1.1\r\nHost: a\r\nX: 1\r2\r\n\r\n"},
	{"a whole address", "POST http://b/mine HTTP/1.1\r\nHost: a\r\n\r\n"},
	{"two slashes", "POST //mine/x HTTP/1.1\r\nHost: a\r\n\r\n"},
	{"a fragment", "POST /mine#x HTTP/1.1\r\nHost: a\r\n\r\n"},
	{"not ASCII", "POST /mine HTTP/1.1\r\nHost: a\r\nX: é\r\n\r\n"},
	{"nonsense", "nonsense\r\n\r\n"},
	{"stray bytes", post + "POS"},
	{"an empty line first", "\r\n" + post},
	{"large", strings.Replace(post, "5\r\n\r\nhello", "15000\r\n\r\n"+strings.Repeat("x", 15000), 1) + post},
	{"too large", post + strings.Replace(post, "5\r\n\r\nhello", "40000\r\n\r\n"+strings.Repeat("x", 40000), 1) + post},
	{"a large head", strings.Replace(post, "\r\n", "\r\nX: "+strings.Repeat("x", 20000)+"\r\n", 1) + post},
}

// Every request with an unambiguous length gets the same response as from plain net/http, regardless of how
// its bytes are split across reads.
func TestAnswersAreThoseOfNetHTTP(t *testing.T) {
	theirs, ours := make(pipes), make(pipes)
	server(t, theirs, false)
	server(t, ours, true)
	ask := func(p pipes, parts ...string) string {
		client, served := net.Pipe()
		p <- served
		return exchange(t, client, parts...)
	}
	for i, tc := range requests {
		t.Run(tc.name, func(t *testing.T) {
			text := tc.text + last
			want := ask(theirs, text)
			step, stride := 1+len(text)/200, long.Size(7, 1)
			for at := i % stride * step; at < len(text); at += stride * step {
				if got := ask(ours, text[:at], text[at:]); got != want {
					t.Fatalf("cut at %d:\n%s\nnet/http:\n%s", at, clip(got), clip(want))
				}
			}
		})
	}
}

func clip(s string) string { return s[:min(len(s), 2000)] }

// FuzzAnswers compares responses with net/http's for arbitrary input. It uses TCP, so that clients can
// half-close.
func FuzzAnswers(f *testing.F) {
	for _, tc := range requests {
		if len(tc.text) < 2000 {
			f.Add([]byte(tc.text))
		}
	}
	theirs, ours, loop := listen(f, false, false), listen(f, true, false), listen(f, true, true)
	f.Fuzz(func(t *testing.T, text []byte) {
		want := dial(t, theirs, string(text))
		var all framing
		// Plain net/http may differ on ambiguous framing, so only compare the event loop with the goroutine mode.
		if all.feed(text); all.err != nil {
			want = dial(t, ours, string(text))
		}
		if got := dial(t, ours, string(text)); got != want {
			t.Errorf("%q:\n%s\nnet/http:\n%s", text, got, want)
		}
		if got := dial(t, loop, string(text)); got != want {
			t.Errorf("%q in a loop:\n%s\nnet/http:\n%s", text, got, want)
		}
	})
}

func listen(t testing.TB, own, loop bool) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address = l.Addr().String()
	if loop {
		l = held{l}
	}
	server(t, l, own)
	return address
}

func dial(t testing.TB, address string, parts ...string) string {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return exchange(t, c, parts...)
}

// Responses from an event loop also match net/http's.
func TestLoopAnswers(t *testing.T) {
	theirs, ours := listen(t, false, false), listen(t, true, true)
	for _, tc := range requests {
		t.Run(tc.name, func(t *testing.T) {
			text := tc.text + last
			want := dial(t, theirs, text)
			for _, at := range []int{0, 1, len(text) / 3, len(tc.text) - 1, len(tc.text)} {
				if got := dial(t, ours, text[:at], text[at:]); got != want {
					t.Errorf("cut at %d:\n%s\nnet/http:\n%s", at, clip(got), clip(want))
				}
			}
		})
	}
}

// A head that differs from the previous one only in Content-Length is not parsed again.
func TestHeadIsKept(t *testing.T) {
	var h head
	asked := 0
	mine := func(*http.Request) bool { asked++; return true }
	for _, length := range []int{5, 5, 100, 7, 0, 16000, 1} {
		text := fmt.Appendf(nil, "POST /t HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\nX: 1\r\n\r\n", length)
		text = append(text, bytes.Repeat([]byte("x"), length)...)
		body, size, v := h.read(append(text, "POST"...), mine)
		if v != complete || len(body) != length || size != len(text) || h.request.ContentLength != int64(length) ||
			h.request.Header.Get("Content-Length") != fmt.Sprint(length) {
			t.Errorf("%d: %d bytes of %d, %v %v", length, len(body), size, v, h.request.Header)
		}
	}
	if asked != 2 { // once without the headers, and once with them
		t.Errorf("parsed %d times", asked/2)
	}
}
