package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server"
)

// The shortcut takes exactly what the router would route to the same handler,
// with the same topic.
func TestShortcutAgreesWithTheRouter(t *testing.T) {
	mux := chi.NewRouter()
	want := ""
	mux.Post(producePattern, func(_ http.ResponseWriter, r *http.Request) { want = "topic " + chi.URLParam(r, "topic") })
	for _, path := range []string{
		"/v1/topics/t/records", "/v1/topics/a.b-c/records", "/v1/topics/records/records", "/v1/topics//records",
		"/v1/topics/records", "/v1/topics/t/u/records", "/v1/topics/t/records/", "/v1/topics/t/partitions/0/records",
		"/v1/topics/t/record", "/v1/topics/a%20b/records", "/v1/topics/a%2Fb/records", "/v2/topics/t/records",
		"/v1/topics/t%25/records", "/v1/topics/../records", "/v1/topics/t/batches", "/", "/v1/topics/%/records",
	} {
		u := "http://localhost" + path
		r, err := http.NewRequest("POST", u, nil)
		if err != nil {
			continue // the server refuses it as well
		}
		want = ""
		mux.ServeHTTP(httptest.NewRecorder(), r)
		got := ""
		front := &shortcut{
			router: mux,
			produce: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				topic, err := request.PathTopic(r)
				if err != nil {
					t.Errorf("%s: %v", path, err)
				}
				got = "topic " + topic
			}),
		}
		routed := want
		want = ""
		front.ServeHTTP(httptest.NewRecorder(), r)
		if got == "" {
			got = want // the router was asked
		}
		if got != routed {
			t.Errorf("%s: %q, the router says %q", path, got, routed)
		}
	}
}

// Reads take the shortcut with the parameters that the router would find. Reads of one record also use the fast path.
func TestReadShortcutAgreesWithTheRouter(t *testing.T) {
	handler := func(route string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, route)
			for _, name := range []string{"topic", "partition", "offset", "key"} {
				v, err := request.PathParam(r, name)
				fmt.Fprintf(w, " %q %v", v, err)
			}
		}
	}
	mux := chi.NewRouter()
	mux.Get(recordPattern, handler("record"))
	mux.Get(keyPattern, handler("key"))
	mux.Get(producePattern, handler("page"))
	front := &shortcut{router: mux, record: handler("record"), key: handler("key"), page: handler("page")}
	segments := []string{"keys", "partitions", "records", "0", "a%2Fb", "a%20b%25", ".."}
	var try func(path string, depth int)
	try = func(path string, depth int) {
		for _, path := range []string{path, path + "/"} {
			r, want, got := httptest.NewRequest("GET", path, nil), httptest.NewRecorder(), httptest.NewRecorder()
			mux.ServeHTTP(want, r)
			front.ServeHTTP(got, r)
			single := want.Code == http.StatusOK && !strings.HasPrefix(want.Body.String(), "page")
			if got.Body.String() != want.Body.String() || SingleRecord(r) != single {
				t.Fatalf("%s: %q, fast path %v; the router says %q", path, got.Body, SingleRecord(r), want.Body)
			}
		}
		for i := 0; i < len(segments) && depth > 0; i++ {
			try(path+"/"+segments[i], depth-1)
		}
	}
	try("/v1/topics", 3)
	try("/v1/topics/t/partitions", 4)
	try("/v1/topics/a%2Fb/keys", 2)
}

// The fast path cannot flush, so it must get no request that might be for a stream.
func TestOnlyKeyPagesTakeTheFastPath(t *testing.T) {
	for query, want := range map[string]bool{
		"key=k": true, "format=json&from=earliest&key=k&limit=1&value=decoded": true, "key=k&isolation=read_uncommitted&tail=5": true,
		"": false, "from=earliest": false, "key=k&follow": false, "key=k&%66ollow=true": false, "key=k&wait=5": false,
		"key=k&format=sse": false, "key=k&format=json&format=ndjson": false,
	} {
		r := httptest.NewRequest("GET", "/v1/topics/t/records?"+query, nil)
		if ReadsKeyPage(r) != want {
			t.Errorf("%q: want %v", query, want)
		}
		if r.Header.Set("Accept", "text/event-stream"); ReadsKeyPage(r) {
			t.Errorf("%q: an event stream takes the fast path", query)
		}
	}
}

// A worker's requests take the shortcut with the parameters that the router would find, and use the fast path.
func TestWorkerShortcutAgreesWithTheRouter(t *testing.T) {
	handler := func(route string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, route)
			for _, name := range []string{"queue", "group", "topic"} {
				v, err := request.PathParam(r, name)
				fmt.Fprintf(w, " %q %v", v, err)
			}
		}
	}
	mux := chi.NewRouter()
	mux.Post(receivePattern, handler("receive"))
	mux.Post(ackPattern, handler("ack"))
	front := &shortcut{router: mux, receive: handler("receive"), ack: handler("ack")}
	for _, method := range []string{"POST", "GET"} {
		for _, name := range []string{"q", "ack", "receive", "a%20b%25", "a%2Fb", "a/b", "..", ""} {
			for _, suffix := range []string{"/receive", "/ack", "/ack/", "/receive/ack", "/purge", ""} {
				r, want, got := httptest.NewRequest(method, "/v1/queues/"+name+suffix, nil), httptest.NewRecorder(), httptest.NewRecorder()
				mux.ServeHTTP(want, r)
				front.ServeHTTP(got, r)
				fast := want.Code == http.StatusOK && r.URL.RawPath == "" && name != ""
				if got.Body.String() != want.Body.String() || WorksOnQueue(r) != fast {
					t.Errorf("%s %s: %q, fast path %v; the router says %q", method, r.URL, got.Body, WorksOnQueue(r), want.Body)
				}
			}
		}
	}
}

// routeAccess maps each route, as "METHOD pattern", to its access. Each GET route is also there as HEAD.
func routeAccess(t *testing.T) map[string]authz.Access {
	s, all := newServer(testDeps(t, &fakeBroker{})), make(map[string]authz.Access)
	for _, rt := range append(s.routes(), s.opsRoutes()...) {
		if pattern, ok := strings.CutPrefix(rt.name, "GET "); ok {
			all["HEAD "+pattern] = rt.access
		} else if a, ok := all[rt.name]; ok && a != rt.access {
			t.Errorf("%s has two different permissions", rt.name)
		}
		all[rt.name] = rt.access
	}
	return all
}

// examplePath fills in the parameters of a route's pattern.
func examplePath(pattern string) string {
	return strings.NewReplacer("{topic}", "t", "{partition}", "0", "{offset}", "0", "{node}", "1", "{", "", "}", "").Replace(pattern)
}

// talk sends raw bytes to a real server, half-closes if told so, and reads the
// answer.
func talk(t *testing.T, h http.Handler, text string, halfClose bool) (*http.Response, problem.Problem) {
	t.Helper()
	srv := httptest.NewUnstartedServer(h)
	srv.Config.MaxHeaderBytes = 16 << 10
	srv.Start()
	t.Cleanup(srv.Close)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
	if halfClose {
		if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	var p problem.Problem
	if resp.Header.Get("Content-Type") == "application/problem+json" {
		if err := json.Unmarshal(body, &p); err != nil {
			t.Fatalf("%v in %s", err, body)
		}
	}
	return resp, p
}

const postTopic = "POST /v1/topics HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"

// Requests that break off, dawdle or promise too much, over a real connection.
func TestRawRequests(t *testing.T) {
	for _, tc := range []struct {
		name, text string
		halfClose  bool
		status     int
		code       string
		closed     bool
	}{
		{"cut body", postTopic + "Content-Length: 50\r\n\r\n{\"name\":", true, 400, problem.CodeTruncatedBody, false},
		{"cut chunk", postTopic + "Transfer-Encoding: chunked\r\n\r\n20\r\n{\"name\":", true, 400, problem.CodeTruncatedBody, false},
		{"slow body", postTopic + "Content-Length: 50\r\n\r\n{\"name\":", false, 408, problem.CodeRequestTimeout, true},
		{"slow chunk", postTopic + "Transfer-Encoding: chunked\r\n\r\n5\r\n{", false, 408, problem.CodeRequestTimeout, true},
		{"promises too much", postTopic + "Content-Length: 99999999999\r\n\r\n{", false, 413, problem.CodeBodyTooLarge, true},
		{
			"expects too much", postTopic + "Expect: 100-continue\r\nContent-Length: 99999999999\r\n\r\n", false, 413,
			problem.CodeBodyTooLarge, true,
		},
		{"chunks too much", postTopic + "Transfer-Encoding: chunked\r\n\r\n200000\r\n" + strings.Repeat(" ", 1<<21) +
			"\r\n0\r\n\r\n", false, 413, problem.CodeBodyTooLarge, true},
		{"large headers", postTopic + "X: " + strings.Repeat("x", 40<<10) + "\r\n\r\n", false, 431, "", true},
		{"no host", "GET /v1/cluster HTTP/1.1\r\n\r\n", false, 400, "", true},
		{"evil host", "GET /v1/cluster HTTP/1.1\r\nHost: evil.example\r\n\r\n", false, 403, problem.CodeHostNotAllowed, false},
		{
			"foreign page", postTopic + "Origin: http://evil.example\r\nContent-Length: 12\r\n\r\n{\"name\":\"t\"}", false, 403,
			problem.CodeCrossOrigin, false,
		},
		{"strange method", "BREW /v1/topics HTTP/1.1\r\nHost: localhost\r\n\r\n", false, 405, problem.CodeMethodNotAllowed, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := &fakeBroker{}
			d := testDeps(t, b)
			if tc.status == http.StatusRequestTimeout { // the others must not wait for it
				d.Limits.BodyTimeout = 50 * time.Millisecond
			}
			resp, p := talk(t, New(d), tc.text, tc.halfClose)
			if resp.StatusCode != tc.status || p.Code != tc.code {
				t.Errorf("%d %+v, want %d %s", resp.StatusCode, p, tc.status, tc.code)
			}
			if tc.closed && !resp.Close {
				t.Error("the connection is kept")
			}
			if len(b.topics) > 0 {
				t.Error("a topic was created")
			}
		})
	}
}

// A request makes one span, named by its route, that knows how it ended, and
// its id is in the answer.
func TestSpans(t *testing.T) {
	spans := tracetest.NewInMemoryExporter()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))
	d := testDeps(t, &fakeBroker{err: server.ErrUnavailable})
	d.Tracer = provider.Tracer("test")
	h := New(d)
	w := exchange{method: "GET", path: "/v1/topics/secret", header: map[string]string{
		"Traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
	}}.do(t, h)
	exchange{method: "GET", path: "/livez"}.do(t, h)
	got := spans.GetSpans()
	if len(got) != 1 {
		t.Fatalf("%d spans, want 1: health makes none", len(got))
	}
	span := got[0]
	attributes := make(map[string]string)
	for _, kv := range span.Attributes {
		attributes[string(kv.Key)] = kv.Value.String()
	}
	if span.Name != "GET /v1/topics/{topic}" || attributes["http.route"] != "/v1/topics/{topic}" ||
		attributes["http.response.status_code"] != "503" || span.Status.Code != codes.Error || len(span.Events) != 1 {
		t.Errorf("span %s %v %v %v", span.Name, attributes, span.Status, span.Events)
	}
	id := span.SpanContext.TraceID().String()
	want := fmt.Sprintf(`traceparent;desc="00-%s-%s-01"`, id, span.SpanContext.SpanID())
	if id != "0af7651916cd43dd8448eb211c80319c" || w.Header().Get("Server-Timing") != want ||
		!strings.Contains(w.Body.String(), `"trace_id":"`+id) {
		t.Errorf("trace %s, headers %v, body %s", id, w.Header(), w.Body)
	}
}

// Draining ends kept connections after their answer.
func TestDrainingOverHTTP(t *testing.T) {
	draining := make(chan struct{})
	srv := httptest.NewServer(New(testDeps(t, &fakeBroker{draining: draining})))
	defer srv.Close()
	for _, want := range []bool{false, true} {
		resp, err := srv.Client().Get(srv.URL + "/v1/cluster")
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		if resp.Close != want {
			t.Errorf("connection closed: %v, want %v", resp.Close, want)
		}
		if !want {
			close(draining)
		}
	}
}
