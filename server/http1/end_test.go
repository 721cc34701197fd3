package http1

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

// stage is a test server whose handler blocks until the test releases it.
type stage struct {
	*testing.T
	l     *Listener
	http  *http.Server
	done  chan error
	came  chan *http.Request
	turn  chan string   // a blocked handler responds with the body that it receives here
	await chan struct{} // closed to release the handlers of requests for /await

	checked chan error // the state of the context at the end of a request for /waits
}

func newStage(t *testing.T, loop bool, first, idle, answer time.Duration) *stage {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{T: t, done: make(chan error, 1), came: make(chan *http.Request, 100), turn: make(chan string), await: make(chan struct{})}
	s.checked = make(chan error, 100)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/quick" {
			_, _ = io.WriteString(w, "quick")
			return
		}
		s.came <- r
		if r.URL.Path == "/leave" {
			Leave(r.Context())
		}
		if r.URL.Path == "/waits" {
			defer func() {
				CheckClient(r.Context())
				s.checked <- r.Context().Err()
			}()
		}
		if r.URL.Path == "/both" {
			<-s.turn
		}
		if r.URL.Path == "/await" || r.URL.Path == "/both" {
			Await(r.Context(), s.await)
			<-s.await
			_, _ = io.WriteString(w, "awaited")
			return
		}
		select {
		case text := <-s.turn:
			_, _ = io.WriteString(w, text)
		case <-r.Context().Done():
		}
	})
	s.l = New(held{inner}, Options{
		Handler: handler, Mine: func(*http.Request) bool { return true }, Context: t.Context(), Staging: new(sync.Mutex),
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), FirstTimeout: first, IdleTimeout: idle, AnswerTimeout: answer,
		Waits: func(r *http.Request) bool { return r.URL.Path == "/waits" },
	})
	if loop {
		s.l.busyRate = 1
	}
	s.l.watchAfter = time.Nanosecond
	s.http = &http.Server{Handler: handler}
	Configure(s.http, refuse)
	go func() { s.done <- s.http.Serve(s.l) }()
	t.Cleanup(func() {
		_ = s.http.Close()
		_ = s.l.Cut()
		<-s.done
	})
	return s
}

func (s *stage) dial(text string) net.Conn {
	s.Helper()
	c, err := net.Dial("tcp", s.l.Addr().String())
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.WriteString(c, text); err != nil {
		s.Fatal(err)
	}
	return c
}

// ends returns all that c receives until the server closes it. It fails the test if the read times out.
func (s *stage) ends(c net.Conn) string {
	s.Helper()
	text, err := io.ReadAll(c)
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		s.Errorf("the connection stays, after %q", text)
	}
	return string(text)
}

// each runs a test twice: with a goroutine per connection, and with event loops.
func each(t *testing.T, run func(t *testing.T, loop bool)) {
	t.Run("goroutines", func(t *testing.T) { run(t, false) })
	t.Run("loops", func(t *testing.T) { run(t, true) })
}

// Shutdown closes idle connections immediately, and waits for requests in progress.
func TestShutdownWaitsForRequests(t *testing.T) { each(t, shutdownWaitsForRequests) }

func shutdownWaitsForRequests(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, time.Minute)
	fresh, used, busy := s.dial(""), s.dial(post), s.dial("")
	<-s.came
	s.turn <- "first"
	if _, err := io.ReadFull(used, make([]byte, 40)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(busy, post); err != nil {
		t.Fatal(err)
	}
	<-s.came
	ended := make(chan error, 1)
	go func() { ended <- s.l.Shutdown(t.Context()) }()
	s.ends(fresh)
	s.ends(used)
	select {
	case err := <-ended:
		t.Fatalf("it ended with a request under way: %v", err)
	default:
	}
	s.turn <- "second"
	if text := s.ends(busy); !strings.Contains(text, "Connection: close\r\n") || !strings.HasSuffix(text, "second") {
		t.Errorf("%q", text)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if _, err := s.l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("accepts after its end: %v", err)
	}
}

// Requests are canceled when Shutdown's context is done.
func TestShutdownEnds(t *testing.T) { each(t, shutdownEnds) }

func shutdownEnds(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, time.Minute)
	busy := s.dial(post)
	r := <-s.came
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.l.Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("ended with %v", err)
	}
	if r.Context().Err() == nil {
		t.Error("the request goes on")
	}
	s.ends(busy)
}

// An idle connection times out, both before and after its first request.
func TestSilenceEnds(t *testing.T) { each(t, silenceEnds) }

func silenceEnds(t *testing.T, loop bool) {
	s := newStage(t, loop, 50*time.Millisecond, time.Minute, time.Minute)
	if text := s.ends(s.dial("")); text != "" {
		t.Errorf("%q", text)
	}
	s = newStage(t, loop, time.Minute, 50*time.Millisecond, time.Minute)
	c := s.dial(post)
	<-s.came
	s.turn <- "done"
	if text := s.ends(c); !strings.HasSuffix(text, "done") {
		t.Errorf("%q", text)
	}
}

// A client that never reads is disconnected, so its responses do not accumulate.
func TestUnreadAnswersEnd(t *testing.T) { each(t, unreadAnswersEnd) }

func unreadAnswersEnd(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, 200*time.Millisecond)
	c := s.dial("")
	go func() {
		for {
			select {
			case <-s.came:
			case s.turn <- strings.Repeat("x", 10_000):
			case <-s.Context().Done():
				return
			}
		}
	}()
	for {
		if _, err := io.WriteString(c, strings.Repeat(post, 100)); err != nil {
			var timeout net.Error
			if errors.As(err, &timeout) && timeout.Timeout() {
				t.Error("it is read on and on, or not at all")
			}
			return
		}
	}
}

// looped returns a connection that has completed one request, and so has moved to an event loop if the stage
// uses event loops.
func (s *stage) looped() net.Conn {
	s.Helper()
	c := s.dial(post)
	<-s.came
	s.turn <- "1"
	s.read(c, "1")
	return c
}

// read reads from c until it has received a response whose body equals the string end.
func (s *stage) read(c net.Conn, end string) {
	s.Helper()
	text := make([]byte, 0, 1000)
	for !strings.HasSuffix(string(text), "\r\n\r\n"+end) {
		n, err := c.Read(text[len(text):cap(text)])
		text = text[:len(text)+n]
		if err != nil {
			s.Fatalf("%q: %v", text, err)
		}
	}
}

func (s *stage) send(c net.Conn, text string) {
	s.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		s.Fatal(err)
	}
}

// A blocked handler does not stall the other connections of its event loop. It also does not keep
// Options.Staging locked, which would stall disk syncs.
func TestSlowHandlerIsAlone(t *testing.T) {
	s := newStage(t, true, time.Minute, time.Minute, time.Minute)
	slow, quick := s.looped(), s.looped()
	s.send(slow, post)
	<-s.came           // the handler now blocks on s.turn
	s.l.Staging.Lock() // the event loop must release this lock although the handler is still blocked
	s.send(quick, strings.Replace(post, "/mine", "/quick", 1))
	s.l.Staging.Unlock()
	s.read(quick, "quick")
	s.turn <- "late"
	s.read(slow, "late")
	s.send(slow, strings.Replace(post, "/mine", "/both", 1))
	<-s.came
	s.send(quick, strings.Replace(post, "/mine", "/quick", 1))
	s.read(quick, "quick")
	s.turn <- ""
	close(s.await)
	s.read(slow, "awaited")
	s.send(slow, strings.Replace(post, "/mine", "/quick", 1))
	s.read(slow, "quick")
}

// A handler that waits in Await does not block the other connections of its event loop.
func TestAwaitIsAlone(t *testing.T) {
	s := newStage(t, true, time.Minute, time.Minute, time.Minute)
	slow, quick := s.looped(), s.looped()
	s.send(slow, strings.Replace(post, "/mine", "/await", 1))
	for range 3 {
		s.send(quick, strings.Replace(post, "/mine", "/quick", 1))
		s.read(quick, "quick")
	}
	close(s.await)
	s.read(slow, "awaited")
}

// Requests of many connections wait concurrently: all handlers start before the first one responds.
func TestRequestsWaitTogether(t *testing.T) {
	s := newStage(t, true, time.Minute, time.Minute, time.Minute)
	conns := make([]net.Conn, 50)
	for i := range conns {
		conns[i] = s.looped()
	}
	for _, c := range conns {
		s.send(c, strings.Replace(post, "/mine", "/await", 1))
	}
	for range conns {
		<-s.came
	}
	close(s.await)
	for _, c := range conns {
		s.read(c, "awaited")
	}
}

// A slow request is canceled when its client disconnects.
func TestClientLeaves(t *testing.T) { each(t, clientLeaves) }

func clientLeaves(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, time.Minute)
	c := s.looped()
	s.send(c, strings.Replace(post, "/mine", "/leave", 1))
	r := <-s.came
	_ = c.Close()
	select {
	case <-r.Context().Done():
	case <-time.After(10 * time.Second):
		t.Error("it goes on")
	}
}

// During a slow request, the server reads the connection in the background to detect a disconnect. That read
// must not lose bytes of the next pipelined request.
func TestNextRequestIsKept(t *testing.T) { each(t, nextRequestIsKept) }

func nextRequestIsKept(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, time.Minute)
	c := s.looped()
	for range 200 { // repeat, because the background read may start before or after the next request arrives
		s.send(c, strings.Replace(post, "/mine", "/leave", 1))
		<-s.came
		s.send(c, post)
		s.turn <- "slow"
		s.read(c, "slow")
		<-s.came
		s.turn <- "next"
		s.read(c, "next")
	}
}

// A request that may wait neither runs on an event loop, nor holds back the responses before it.
func TestWaitingRequestIsAlone(t *testing.T) { each(t, waitingRequestIsAlone) }

func waitingRequestIsAlone(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, time.Minute)
	c := s.looped()
	s.send(c, strings.Replace(post, "/mine", "/quick", 1)+strings.Replace(post, "/mine", "/waits", 1))
	s.read(c, "quick")
	if r := <-s.came; r.Context().Value(loopKey{}) != nil {
		t.Error("the request runs on an event loop")
	}
	s.turn <- "late"
	s.read(c, "late")
	if err := <-s.checked; err != nil {
		t.Errorf("the client is connected: %v", err)
	}
}

// A client that floods the server starves neither another busy connection nor many light ones.
func TestFloodStarvesNobody(t *testing.T) {
	s := newStage(t, true, time.Minute, time.Minute, time.Minute)
	flood, other := s.looped(), s.looped()
	go func() { _, _ = io.Copy(io.Discard, flood) }()
	go func() {
		many := strings.Repeat(strings.Replace(post, "/mine", "/quick", 1), 100)
		for {
			if _, err := io.WriteString(flood, many); err != nil {
				return // the connection was closed at the end of the test
			}
		}
	}()
	for range long.Size(20, 200) {
		s.send(other, strings.Replace(post, "/mine", "/quick", 1))
		s.read(other, "quick")
	}
	slow := make([]net.Conn, long.Size(2*maxEvents, 1000))
	for i := range slow {
		slow[i] = s.dial(strings.Replace(post, "/mine", "/quick", 1))
	}
	for range 3 {
		for _, c := range slow {
			s.read(c, "quick")
			s.send(c, strings.Replace(post, "/mine", "/quick", 1))
		}
	}
}
