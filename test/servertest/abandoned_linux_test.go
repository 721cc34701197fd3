package servertest

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/wait"
)

// The node reaches the request only after its client has given up, as it does when it resumes after a pause.
func TestAbandonedChangeIsSkipped(t *testing.T) {
	parallel(t)
	cfg := config.Default()
	cfg.DataDir, cfg.HTTP, cfg.Kafka, cfg.Peer = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	paused := func(d api.Deps) http.Handler {
		next := api.New(d)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			wait.Until(t, "the client has closed its half", func() bool { return http1.HungUp(r.Context()) })
			next.ServeHTTP(w, r)
		})
	}
	n, err := node.Start(t.Context(), cfg, node.Options{API: paused, FS: QuickFS()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Shutdown(t.Context()) }()
	if _, err := n.Broker().ResolveTopic(t.Context(), "t", true); err != nil {
		t.Fatal(err)
	}
	abandon := func(path string) string {
		conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL(), "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		_, _ = io.WriteString(conn, "DELETE "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n")
		_ = conn.(*net.TCPConn).CloseWrite()
		response, err := io.ReadAll(conn)
		if err != nil {
			t.Fatal(err)
		}
		return string(response)
	}
	response := abandon("/v1/topics/t")
	if _, missing := n.Broker().Topic("t"); missing != nil || !strings.Contains(response, `"outcome":"not_applied"`) {
		t.Errorf("the topic: %v; the response: %s", missing, response)
	}
	if response := abandon("/registry/subjects/s"); !strings.Contains(response, `"error_code":408`) {
		t.Errorf("the registry's response: %s", response)
	}
}
