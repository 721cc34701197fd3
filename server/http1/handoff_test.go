package http1

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// visitor is a connection to a server whose responses say whether the fast path ("ours") or net/http
// ("theirs") served them. It must run in a synctest bubble.
type visitor struct {
	net.Conn
	t       *testing.T
	l       *Listener
	answers *bufio.Reader
}

const (
	testFirst = 10 * time.Second
	testIdle  = 2 * time.Minute
)

func newVisitor(t *testing.T) *visitor {
	says := func(who string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "slow" {
				time.Sleep(testIdle / 2)
			}
			_, _ = io.WriteString(w, who)
		}
	}
	conns := make(pipes)
	l := New(conns, Options{
		Handler: says("ours"), Mine: func(r *http.Request) bool { return r.URL.Path == "/mine" }, Context: context.Background(),
		Staging: new(sync.Mutex), Logger: slog.New(slog.DiscardHandler), FirstTimeout: testFirst, IdleTimeout: testIdle, AnswerTimeout: time.Minute,
	})
	s := &http.Server{Handler: says("theirs"), ReadHeaderTimeout: testFirst, IdleTimeout: testIdle}
	Configure(s, refuse)
	go func() { _ = s.Serve(l) }() // synctest.Test waits for this goroutine to exit
	client, served := net.Pipe()
	conns <- served
	t.Cleanup(func() { _, _, _ = client.Close(), s.Close(), l.Cut() })
	return &visitor{Conn: client, t: t, l: l, answers: bufio.NewReader(client)}
}

func (v *visitor) ask(text string, servers ...string) {
	v.t.Helper()
	if _, err := io.WriteString(v, text); err != nil {
		v.t.Fatal(err)
	}
	for _, want := range servers {
		answer, err := http.ReadResponse(v.answers, nil)
		if err != nil {
			v.t.Fatal(err)
		}
		if got, err := io.ReadAll(answer.Body); err != nil || string(got) != want {
			v.t.Fatalf("%q, %v, want %q", got, err, want)
		}
	}
	synctest.Wait()
}

func (v *visitor) endsAfter(want time.Duration) {
	v.t.Helper()
	from := time.Now()
	if _, err := io.Copy(io.Discard, v.answers); err != nil || time.Since(from) != want {
		v.t.Errorf("ended after %v, want %v: %v", time.Since(from), want, err)
	}
}

func TestConnectionsComeBack(t *testing.T) {
	for name, visit := range map[string]func(v *visitor){
		"behind a rare request": func(v *visitor) {
			for range 3 {
				v.ask(other, "theirs")
				v.ask(post, "ours")
				time.Sleep(rareHandoffInterval)
			}
		},
		"behind many of ours": func(v *visitor) {
			v.ask(other, "theirs")
			v.ask(other, "theirs")
			for range returnAfter {
				v.ask(post, "theirs")
			}
			v.ask(post, "ours")
		},
		"not with a request that was read ahead": func(v *visitor) {
			v.ask(other+post, "theirs", "theirs")
			v.ask(post, "theirs")
		},
		"nor with a part of one": func(v *visitor) {
			v.ask(other+post[:2], "theirs")
			v.ask(post[2:], "theirs")
		},
		"before a late line end": func(v *visitor) {
			v.ask(chunked+"0\r\n\r\n", "theirs")
			v.ask("\r\n"+other, "theirs")
		},
		"to be idle for as long": func(v *visitor) {
			v.ask(other, "theirs")
			v.endsAfter(testIdle)
		},
		"and end with a shutdown": func(v *visitor) {
			v.ask(other, "theirs")
			if err := v.l.Shutdown(v.t.Context()); err != nil {
				v.t.Error(err)
			}
			v.endsAfter(0)
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { visit(newVisitor(t)) }) })
	}
}

// The Date of a response and the idle timeout count from the end of a slow request.
func TestSlowRequestIsNotIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVisitor(t)
		v.ask(strings.Replace(post, "a=b", "slow", 1))
		response, err := http.ReadResponse(v.answers, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := response.Header.Get("Date"), time.Now().UTC().Format(http.TimeFormat); got != want {
			t.Errorf("Date is %q, want %q", got, want)
		}
		v.endsAfter(testIdle)
	})
}

// A client that sends its request head byte by byte still hits net/http's header timeout. The fast path
// delays that by at most partialTimeout.
func TestTrickleEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVisitor(t)
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			for _, c := range []byte("POST /mine" + strings.Repeat("x", 100)) {
				if _, err := v.Write([]byte{c}); err != nil {
					return
				}
				time.Sleep(partialTimeout * 3 / 4)
			}
		})
		v.endsAfter(partialTimeout + testFirst)
	})
}
