package http1

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// connect serves handler on the fast path, with an event loop where there is one, and returns a client's connection.
func connect(t *testing.T, handler http.HandlerFunc) net.Conn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	lane := New(held{l}, Options{
		Handler: handler, Mine: func(*http.Request) bool { return true }, Context: t.Context(), Staging: new(sync.Mutex),
		Logger: slog.New(slog.DiscardHandler), FirstTimeout: time.Minute, IdleTimeout: time.Minute, AnswerTimeout: time.Minute,
	})
	lane.busyRate = 0
	var accepting sync.WaitGroup
	accepting.Go(func() { _, _ = lane.Accept() })
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	t.Cleanup(func() { _, _ = c.Close(), lane.Cut(); accepting.Wait() })
	return c
}

// Pipelined responses arrive whole and in order, however their bodies are split into writes.
func TestLargeResponses(t *testing.T) {
	parts := func(sizes string) (list [][]byte) {
		for i, size := range strings.Split(sizes, ",") {
			n, _ := strconv.Atoi(size)
			list = append(list, bytes.Repeat([]byte{byte('a' + i)}, n))
		}
		return list
	}
	c := connect(t, func(w http.ResponseWriter, r *http.Request) {
		body := parts(r.URL.RawQuery)
		if r.URL.Path == "/length" {
			w.Header().Set("Content-Length", strconv.Itoa(len(bytes.Join(body, nil))))
		}
		for _, part := range body {
			_, _ = w.Write(part)
		}
	})
	var text string
	var want [][]byte
	for _, method := range []string{"POST", "GET"} {
		for _, sizes := range []string{"5", "16383", "16384", "10,3000000,0,7", "9000,9000,9000,9000,0", "0", "20000,20000"} {
			for _, path := range []string{"length", "unknown"} {
				text += fmt.Sprintf("%s /%s?%s HTTP/1.1\r\nHost: a\r\n\r\n", method, path, sizes)
				want = append(want, bytes.Join(parts(sizes), nil))
			}
		}
	}
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(c)
	for i := range want {
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatalf("response %d: %v", i, err)
		}
		if got, err := io.ReadAll(resp.Body); err != nil || !bytes.Equal(got, want[i]) {
			t.Fatalf("response %d: %d bytes, want %d; error %v", i, len(got), len(want[i]), err)
		}
	}
}

// A large body is not buffered, so the handler's deadline limits how long a client can stall it.
func TestLargeResponseObeysTheWriteDeadline(t *testing.T) {
	failed := make(chan error, 1)
	c := connect(t, func(w http.ResponseWriter, _ *http.Request) {
		err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		for i, part := 0, make([]byte, 1<<20); i < 256 && err == nil; i++ {
			_, err = w.Write(part)
		}
		failed <- err
	})
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if err := <-failed; !os.IsTimeout(err) {
		t.Fatalf("the write returned %v", err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
	}
	if err == nil || os.IsTimeout(err) {
		t.Errorf("the incomplete response ended with %v", err)
	}
}

// A GET may block, so it does not run on the event loop that earlier POST requests have joined.
func TestGetLeavesTheLoop(t *testing.T) {
	c := connect(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Context().Value(loopKey{}) != nil) })
	in := bufio.NewReader(c)
	for _, method := range []string{"POST", "POST", "GET", "GET", "POST", "GET"} {
		fmt.Fprintf(c, "%s / HTTP/1.1\r\nHost: a\r\n\r\n", method)
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		if onLoop, _ := io.ReadAll(resp.Body); method == "GET" && string(onLoop) != "false" {
			t.Errorf("on the loop: %s", onLoop)
		}
	}
}

// The handler's deadline also applies to small responses, which are written after it has returned.
func TestUnreadSmallResponsesObeyTheWriteDeadline(t *testing.T) {
	c := connect(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		_, _ = w.Write(make([]byte, 10_000))
	})
	var err error
	for err == nil { // ends at the connection's own deadline at the latest
		_, err = io.WriteString(c, strings.Repeat("GET / HTTP/1.1\r\nHost: a\r\n\r\n", 100))
	}
	if os.IsTimeout(err) {
		t.Error("the server has not closed the connection")
	}
}

// Only the responses of consecutive POST requests wait for each other.
func TestResponseDoesNotWaitForAPipelinedRead(t *testing.T) {
	for _, methods := range [][2]string{{"POST", "GET"}, {"GET", "GET"}, {"GET", "POST"}} {
		c := connect(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				<-r.Context().Done()
			}
		})
		fmt.Fprintf(c, "%s / HTTP/1.1\r\nHost: a\r\n\r\n%s /slow HTTP/1.1\r\nHost: a\r\n\r\n", methods[0], methods[1])
		if _, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil {
			t.Errorf("%v: %v", methods, err)
		}
	}
}
