package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// backend imitates the states of a node that matter to a proxy.
type backend struct {
	*httptest.Server
	notReady, frozen atomic.Bool
	checks           atomic.Int64 // health checks that have arrived
	release          chan struct{}
}

func startBackend(t *testing.T) *backend {
	b := &backend{release: make(chan struct{})}
	b.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			b.checks.Add(1)
		}
		switch {
		case b.frozen.Load():
			_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice a disconnect
			<-r.Context().Done()
		case b.notReady.Load() && r.URL.Path != "/livez" && r.URL.Path != "/v1/topics/unaffected/records":
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Query().Has("follow") || r.URL.Query().Has("wait"):
			w.Header().Set("Node", b.URL)
			w.(http.Flusher).Flush()
			select {
			case <-b.release:
			case <-r.Context().Done():
			}
		}
	}))
	t.Cleanup(func() { b.CloseClientConnections(); b.Close() })
	return b
}

// TestProxiesAvoidABadNode runs the provided files in front of three nodes.
func TestProxiesAvoidABadNode(t *testing.T) {
	needProxies(t)
	for _, name := range []string{"nginx", "HAProxy"} {
		t.Run(name, func(t *testing.T) {
			nodes, front := []*backend{startBackend(t), startBackend(t), startBackend(t)}, freeAddress(t)
			forEachNode := func(config string) string {
				return regexp.MustCompile(`(?m)^ *server .*127\.0\.0\.1:8080.*\n`).ReplaceAllStringFunc(config, func(line string) (lines string) {
					for i, n := range nodes {
						lines += strings.NewReplacer("node1", "node"+string(rune('1'+i)), "127.0.0.1:8080", n.Listener.Addr().String()).Replace(line)
					}
					return lines
				})
			}
			if name == "nginx" { // a shorter timeout for streams keeps the test quick
				startProxy(t, front, nginx(t, forEachNode(shippedConfig(t, "nginx.conf",
					"listen 80;", "listen "+front+";", "proxy_read_timeout 20s", "proxy_read_timeout 6s"))))
			} else {
				startProxy(t, front, haproxy(t, forEachNode(shippedConfig(t, "haproxy.cfg", "bind :80", "bind "+front))))
			}
			p := proxied{t, front}
			openAt := func(n *backend, query string) (stream *http.Response) {
				wait.Until(t, "a stream reaches the node", func() bool {
					stream = p.open("GET", "t/records?"+query, nil)
					return stream.Header.Get("Node") == n.URL
				})
				return stream
			}
			// Only HAProxy checks by itself. Its fourth check shows that it has the results of three.
			fail := func(n *backend, state *atomic.Bool) {
				state.Store(true)
				before := n.checks.Load()
				wait.Until(t, "four health checks", func() bool { return name == "nginx" || n.checks.Load() >= before+4 })
			}
			writeEverywhere := func() {
				for range 30 {
					p.text(p.open("POST", "t/records", strings.NewReader("v")))
				}
			}

			finishing, silent := openAt(nodes[0], "wait=60"), openAt(nodes[1], "follow")
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			context.AfterFunc(ctx, func() { _ = silent.Body.Close() })
			var ended sync.WaitGroup
			ended.Go(func() { _, _ = io.Copy(io.Discard, silent.Body) })
			fail(nodes[0], &nodes[0].notReady)
			writeEverywhere()
			nodes[0].notReady.Store(false)

			nodes[1].frozen.Store(true)
			if ended.Wait(); ctx.Err() != nil {
				t.Fatal("the stream of a frozen node stays open")
			}
			writeEverywhere()

			// As in a fast rolling restart, the last node fails while the proxy remembers the other failures.
			nodes[1].frozen.Store(false)
			if name == "nginx" {
				fail(nodes[0], &nodes[0].notReady)
				writeEverywhere()
				nodes[0].notReady.Store(false)
			}
			fail(nodes[2], &nodes[2].notReady) // a node delays its shutdown until the proxy has noticed
			nodes[2].CloseClientConnections()
			nodes[2].Close()
			writeEverywhere()

			// Without a majority, no node is ready.
			nodes[1].notReady.Store(true)
			fail(nodes[0], &nodes[0].notReady)
			p.text(p.open("POST", "unaffected/records", strings.NewReader("v")))

			close(nodes[0].release)
			p.text(finishing) // it has outlasted every failure of its node
		})
	}
}
