package sdk

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

// lossyProxy loses the response to every other successful write, so each write succeeds on its first retry.
type lossyProxy struct {
	node   http.Handler
	writes atomic.Int64
	lost   atomic.Int64
}

// losses is the number of ways in which lossyProxy loses a response. It uses them in turn.
const losses = 3

// behindLossyProxy makes the drivers connect through a new lossyProxy.
func (w *world) behindLossyProxy() *lossyProxy {
	node, err := url.Parse(w.cluster.Members[0].URL)
	check(w, err)
	p := &lossyProxy{node: httputil.NewSingleHostReverseProxy(node)}
	server := httptest.NewServer(p)
	w.Cleanup(server.Close)
	w.servers = server.URL
	return p
}

func (p *lossyProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		p.node.ServeHTTP(w, r)
		return
	}
	response := httptest.NewRecorder()
	p.node.ServeHTTP(response, r)
	send := func(body []byte) {
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = w.Write(body) // the client reports what it misses
	}
	if response.Code >= http.StatusMultipleChoices || p.writes.Add(1)%2 == 0 {
		send(response.Body.Bytes())
		return
	}
	switch p.lost.Add(1) % losses {
	case 0:
		w.WriteHeader(http.StatusGatewayTimeout)
		_, _ = io.WriteString(w, "<html>504 Gateway Time-out</html>")
	case 1: // half of the body
		send(response.Body.Bytes()[:response.Body.Len()/2])
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	default: // nothing
		panic(http.ErrAbortHandler)
	}
}

// shippedNginx is the configuration in deploy/proxy.
func shippedNginx(w *world, front, node string) string {
	text, err := os.ReadFile("../../deploy/proxy/nginx.conf")
	check(w, err)
	pairs := []string{"listen 80;", "listen " + front + ";", "127.0.0.1:8080", node, "/var/log/nginx", w.TempDir()}
	if !strings.Contains(string(text), pairs[0]) || !strings.Contains(string(text), pairs[2]) {
		w.Fatalf("nginx.conf does not contain %q and %q", pairs[0], pairs[2])
	}
	return strings.NewReplacer(pairs...).Replace(string(text))
}

// defaultNginx buffers, limits bodies to 1 MB, and uses HTTP/1.0, in which an aborted response looks complete.
func defaultNginx(_ *world, front, node string) string {
	return fmt.Sprintf("server { listen %s; location / { proxy_pass http://%s; } }", front, node)
}

// behindNginx makes the drivers connect to the first node through nginx. block returns the content of its http block.
func (w *world) behindNginx(block func(w *world, front, node string) string) {
	front, err := loopback.New().Address()
	check(w, err)
	dir := w.TempDir()
	config := fmt.Sprintf("daemon off; master_process off; pid %s/pid; events {}\nhttp { access_log off; gzip on;\n", dir)
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += fmt.Sprintf("%s_temp_path %s/%[1]s;\n", kind, dir)
	}
	config += block(w, front, strings.TrimPrefix(w.cluster.Members[0].URL, "http://")) + "}"
	file := filepath.Join(dir, "nginx.conf")
	check(w, os.WriteFile(file, []byte(config), 0o600))

	program, err := exec.LookPath("nginx")
	if err != nil {
		program = "/usr/sbin/nginx" // not in the PATH of ordinary users
	}
	var log strings.Builder
	cmd := exec.CommandContext(w.Context(), program, "-e", "stderr", "-c", file)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		w.Fatalf("install nginx: %v", err)
	}
	w.Cleanup(func() {
		if _ = cmd.Wait(); w.Failed() { // the end of the context kills it
			w.Logf("nginx: %.2000s", log.String())
		}
	})
	w.servers = "http://" + front
	wait.Until(w, "nginx passes requests on", func() bool {
		resp, err := http.Get(w.servers + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}
