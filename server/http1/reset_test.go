package http1

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// An HTTP/1.0 response ends with a normal close only if it is complete.
func TestIncompleteHTTP10ResponseIsReset(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	part := strings.Repeat("x", 20_000)
	for _, secured := range []bool{false, true} {
		for _, end := range []string{"complete", "abort", "write timeout", "server closed"} {
			received := make(chan struct{})
			handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.WriteString(w, part)
				_ = http.NewResponseController(w).Flush()
				<-received
				switch end {
				case "abort":
					panic(http.ErrAbortHandler)
				case "write timeout":
					_ = http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0))
				case "server closed":
					<-r.Context().Done()
				}
				_, _ = io.WriteString(w, "rest")
			})
			tcp, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			inner := net.Listener(held{tcp})
			if secured {
				inner = shaken{inner, &tls.Config{Certificates: certified.TLS.Certificates}}
			}
			l := New(inner, Options{
				Handler: handler, Mine: func(*http.Request) bool { return false }, Context: t.Context(), Staging: new(sync.Mutex),
				Logger: slog.New(slog.DiscardHandler), FirstTimeout: time.Minute, IdleTimeout: time.Minute, AnswerTimeout: time.Minute,
			})
			s := &http.Server{Handler: handler}
			Configure(s, refuse)
			var serving sync.WaitGroup
			serving.Go(func() { _ = s.Serve(l) })

			c, err := net.Dial("tcp", tcp.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			if secured {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
			}
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			_, _ = io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
			if _, err := io.ReadFull(c, make([]byte, len(part))); err != nil {
				t.Fatal(err)
			}
			close(received)
			if end == "server closed" {
				_ = s.Close()
			}
			rest, err := io.ReadAll(c)
			if end == "complete" && (err != nil || !strings.HasSuffix(string(rest), "xrest")) ||
				end != "complete" && !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%s, TLS %v: the response ends with %q, error %v", end, secured, rest, err)
			}
			_, _, _ = c.Close(), s.Close(), l.Cut()
			serving.Wait()
		}
	}
}
