package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/test/internal/chromium"
	"github.com/chroniklog/chronik/test/wait"
)

// startJaegerUI serves Jaeger's own UI with the demo's traces. The packaged Jaeger has the UI but no OTLP, and the built one
// the reverse, so a proxy combines them.
func startJaegerUI(t *testing.T, d *demo) string {
	addrs := freeAddresses(t, 3)
	startProcess(t, []string{"SPAN_STORAGE_TYPE=memory", "JAEGER_DISABLED=true"}, os.Getenv("CHRONIK_JAEGER_UI"),
		"--query.http-server.host-port", addrs[0], "--query.grpc-server.host-port", addrs[1], "--admin.http.host-port", addrs[2])
	awaitServer(t, "http://"+addrs[0])
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addrs[0]}))
	mux.Handle("/api/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: strings.TrimPrefix(d.jaeger, "http://")}))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The UI would load the font of its icons from the internet.
		w.Header().Set("Content-Security-Policy", "default-src 'self' 'unsafe-inline' 'unsafe-eval' data: blob:")
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// showInJaegerUI checks the rows of a job's trace in a browser. With CHRONIK_UPDATE, it saves the manual's picture.
func showInJaegerUI(t *testing.T, d *demo, trace *jaegerTrace) {
	page := startJaegerUI(t, d) + "/trace/" + trace.TraceID
	ctx, cancel := context.WithTimeout(chromium.Open(t, chromium.Path(t)), 2*readyWait)
	defer cancel()
	const hideIcons = `document.head.append(Object.assign(document.createElement("style"), {textContent: ".anticon {visibility: hidden}"}))`
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1400, 690), chromedp.Navigate(page), chromedp.Evaluate[chromedp.Void](hideIcons)); err != nil {
		t.Fatal(err)
	}
	const readRows = `[...document.querySelectorAll(".span-name")].map((row) => [row.querySelector(".span-svc-name").textContent.trim(),
		row.querySelector(".endpoint-name").textContent, Boolean(row.querySelector(".SpanBarRow--errorIcon"))].join(" "))`
	var want []string
	trace.walk(func(_ int, s *jaegerSpan) {
		service := trace.Processes[s.Process].Service
		if strings.HasPrefix(service, "chronik") {
			service = "chronik-" + trace.node(s)
		}
		want = append(want, fmt.Sprintf("%s %s %t", service, s.Operation, tag(s.Tags, "error") == "true"))
	})
	wait.UntilState(t, fmt.Sprintf("the rows %q", want), func() (bool, any) {
		rows, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](readRows))
		return !slices.ContainsFunc(want, func(row string) bool { return !slices.Contains(rows, row) }), fmt.Sprintf("%q, %v", rows, err)
	})
	if os.Getenv("CHRONIK_UPDATE") == "" {
		return
	}
	picture, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile("../../docs/operations/job-trace.png", picture, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}
