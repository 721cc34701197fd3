package api_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/proof"
	"github.com/chroniklog/chronik/test/servertest"
)

// bill is what a request is charged, by quota.
type bill struct{ requests, written, read, partitions int }

// ledger records charges, an administrator's too, and reports one quota as overdrawn.
type ledger struct {
	api.Security
	mu        sync.Mutex
	bill      bill
	overdrawn string
}

func (l *ledger) Allowance(*auth.Identity, string, string) int { return 1 << 30 }

func (l *ledger) Throttle(_ *auth.Identity, _, kind string, n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	*map[string]*int{
		auth.RequestRate: &l.bill.requests, auth.ProducerByteRate: &l.bill.written,
		auth.ConsumerByteRate: &l.bill.read, auth.ControllerMutationRate: &l.bill.partitions,
	}[kind] += n
	if kind == l.overdrawn {
		return time.Minute
	}
	return 0
}

// during returns the charges of f.
func (l *ledger) during(overdrawn string, f func()) bill {
	l.mu.Lock()
	l.bill, l.overdrawn = bill{}, overdrawn
	l.mu.Unlock()
	f()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overdrawn = ""
	return l.bill
}

// startLedger starts a node with the topics r (three records of 101 bytes with the keys a, b
// and c, compacted) and w (empty). Topics that are created implicitly get two partitions.
func startLedger(t *testing.T) (*servertest.Node, *ledger, header) {
	l := new(ledger)
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), servertest.Unchecked(),
		servertest.WithConfig(func(c *config.Config) { c.DefaultPartitions = 2 }),
		servertest.WithAPIDeps(func(d *api.Deps) { l.Security, d.Security = d.Security, l }))
	admin := header{"Authorization", n.Administrator()}
	for _, spec := range []string{
		`{"name":"r","partitions":1,"configs":{"cleanup.policy":"compact"}}`, `{"name":"w","partitions":1}`,
		`{"name":"keys","partitions":1,"configs":{"cleanup.policy":"compact"}}`, `{"name":"doomed","partitions":3}`,
		`{"name":"growing","partitions":1}`,
	} {
		call(t, n, "POST /v1/topics", []byte(spec), asJSON, admin).want(http.StatusCreated)
	}
	for _, key := range []string{"r/keys/a", "r/keys/b", "r/keys/c", "keys/keys/old"} {
		call(t, n, "PUT /v1/topics/"+key, []byte(hundred()), admin).want(http.StatusCreated)
	}
	return n, l, admin
}

func hundred() string { return strings.Repeat("x", 100) }

// charged is a request and its charge beside the request itself.
type charged struct {
	target, body string // target replaces the route's pattern
	bill
}

// quotaRows has the routes that cost something other than one request. nil: the route is free.
func quotaRows() map[string]*charged {
	const topic, partition = "/v1/topics/{topic}", "/v1/topics/{topic}/partitions/{partition}"
	value := `"value":"` + hundred() + `"`
	return map[string]*charged{
		"GET /livez": nil, "GET /readyz": nil, "GET /openapi.json": nil, "GET /v1/login/oidc": nil, "POST /v1/login/oidc": nil,

		"POST " + topic + "/records":       {"/v1/topics/w/records?key=k", hundred(), bill{written: 101}},
		"POST " + partition + "/records":   {"/v1/topics/w/partitions/0/records", hundred(), bill{written: 100}},
		"POST " + topic + "/batches":       {"/v1/topics/w/batches", `{"records":[{` + value + `},{` + value + `}]}`, bill{written: 200}},
		"PUT " + topic + "/keys/{key}":     {"/v1/topics/keys/keys/new", hundred(), bill{written: 103}},
		"DELETE " + topic + "/keys/{key}":  {"/v1/topics/keys/keys/old", "", bill{written: 3}},
		"POST /v1/transactions":            {"", `{"produce":[{"topic":"w",` + value + `}]}`, bill{written: 100}},
		"PUT " + partition + "/fence":      {"/v1/topics/w/partitions/0/fence?invalid", "", bill{}},
		"DELETE " + partition + "/records": {"/v1/topics/w/partitions/0/records?before=0", "", bill{}},

		"GET " + topic + "/records":              {"/v1/topics/r/records?from=earliest&limit=2", "", bill{read: 202}},
		"GET " + partition + "/records":          {"/v1/topics/r/partitions/0/records?offset=0&limit=1", "", bill{read: 101}},
		"GET " + partition + "/records/{offset}": {"/v1/topics/r/partitions/0/records/1", "", bill{read: 101}},
		"GET " + topic + "/keys":                 {"/v1/topics/r/keys?limit=2", "", bill{read: 202}},
		"GET " + topic + "/keys/{key}":           {"/v1/topics/r/keys/a", "", bill{read: 101}},
		"GET /v1/records":                        {"/v1/records?topics=r,growing&from=earliest&limit=1", "", bill{read: 101}},
		"POST /v1/groups/{group}/poll": {
			"/v1/groups/readers/poll", `{"topics":["r"],"from":"earliest","limit":2,"wait_ms":20000}`, bill{read: 202},
		},
		"POST /v1/queues/{queue}/receive": {
			"/v1/queues/workers/receive", `{"limit":2,"wait_ms":20000}`, bill{read: 202},
		},

		"PUT " + topic + "/streams/{name}":  {"/v1/topics/streams/streams/s", hundred(), bill{written: 101}},
		"POST " + topic + "/streams/{name}": {"/v1/topics/streams/streams/j", `{"v":"` + hundred() + `"}`, bill{written: 109}},
		"GET " + topic + "/streams/{name}":  {"/v1/topics/streams/streams/r", "", bill{read: 163}}, // with the headers of its record

		"PUT /v1/queues/{queue}":        {"/v1/queues/new", `{"topics":["queued"]}`, bill{partitions: 3}}, // one is the dead-letter topic's
		"POST /v1/topics":               {"", `{"name":"posted"}`, bill{partitions: 2}},
		"PUT " + topic:                  {"/v1/topics/put", `{"partitions":3}`, bill{partitions: 3}},
		"DELETE " + topic:               {"/v1/topics/doomed", "", bill{partitions: 3}},
		"POST " + topic + "/partitions": {"/v1/topics/growing/partitions", `{"count":4}`, bill{partitions: 3}},
	}
}

// Each route is charged what its row says, is rejected by the quotas that it is charged to,
// and then costs nothing.
//
//test:quick
func TestEveryRouteIsCharged(t *testing.T) {
	t.Parallel()
	n, l, admin := startLedger(t)
	call(t, n, "PUT /v1/queues/workers", []byte(`{"topics":["r"]}`), asJSON, admin).want(http.StatusCreated)
	call(t, n, "PUT /v1/topics/streams/streams/j", nil, asJSON, admin).want(http.StatusCreated)
	call(t, n, "PUT /v1/topics/streams/streams/r", []byte(hundred()), admin).want(http.StatusCreated)
	rows, routes := quotaRows(), api.RegisteredRoutes(t)
	names := strings.NewReplacer("{topic}", "none", "{partition}", "0", "{node}", "9", "{", "", "}", "")
	for route := range rows {
		if _, ok := routes[route]; !ok {
			t.Errorf("%s has a row and is not registered", route)
		}
	}
	for _, route := range slices.Sorted(maps.Keys(routes)) {
		method, pattern, _ := strings.Cut(route, " ")
		row, ok := rows[strings.Replace(route, "HEAD ", "GET ", 1)]
		if !ok && routes[route] {
			t.Errorf("%s reads or writes a topic, and has no row that says which quotas it is charged to", route)
		}
		if !ok {
			row = &charged{target: pattern + "?invalid"} // rejected by its handler, so nothing changes
		}
		var want bill
		target, body := pattern, ""
		if row != nil {
			target, body, want = cmp.Or(row.target, pattern), row.body, row.bill
			want.requests = 1
		}
		if method == http.MethodHead {
			want.read = 0
		}
		var got answer
		send := func() {
			headers := []header{admin}
			if strings.HasPrefix(body, "{") {
				headers = append(headers, asJSON)
			}
			got = call(t, n, method+" "+names.Replace(target), []byte(body), headers...)
		}
		for kind, cost := range map[string]int{
			auth.RequestRate: want.requests, auth.ProducerByteRate: want.written,
			auth.ConsumerByteRate: want.read, auth.ControllerMutationRate: want.partitions,
		} {
			if cost == 0 || kind == auth.ConsumerByteRate && strings.HasSuffix(route, "/poll") { // a poll waits instead
				continue
			}
			if paid := l.during(kind, send); got.StatusCode != http.StatusTooManyRequests || paid != (bill{}) {
				t.Errorf("%s over its %s: %s, charged %+v", route, kind, got.Status, paid)
			}
		}
		if paid := l.during("", send); paid != want {
			t.Errorf("%s is charged %+v, want %+v: %s %.200s", route, paid, want, got.Status, got.body)
		}
	}
}

// Only what was stored, returned or created is charged, in whichever form it was sent.
func TestQuotasChargeWhatWasServed(t *testing.T) {
	t.Parallel()
	n, l, admin := startLedger(t)
	line := `{"value":"` + hundred() + `"}`
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	if _, err := z.Write([]byte(hundred())); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	builder := record.NewBuilder(record.CodecNone)
	builder.Append(time.Now().UnixMilli(), nil, []byte(hundred()), nil)
	batch := string(builder.Build(nil))
	stored := len(call(t, n, "GET /v1/topics/r/partitions/0/records?offset=0&limit=1", nil, admin, header{"Accept", batchMedia}).body)
	var (
		lines, text = header{"Content-Type", "application/x-ndjson"}, header{"Content-Type", "text/plain"}
		raw, once   = header{"Content-Type", batchMedia}, header{"Idempotency-Key", "once"}
		nobody      = header{"Authorization", n.Login("nobody")}
	)
	transaction := func(id string, topics ...string) string {
		for i := range topics {
			topics[i] = fmt.Sprintf(`{"topic":%q,%s`, topics[i], line[1:])
		}
		return fmt.Sprintf(`{"id":%q,"produce":[%s]}`, id, strings.Join(topics, ","))
	}
	const w, r = "POST /v1/topics/w/", "GET /v1/topics/r/"
	for _, tt := range []struct {
		name, route, body string
		headers           []header
		status            int
		want              bill
	}{
		{"compressed", w + "records", zipped.String(), []header{{"Content-Encoding", "gzip"}}, 201, bill{1, 100, 0, 0}},
		{"chunked", w + "records", hundred(), nil, 201, bill{1, 100, 0, 0}},
		{"empty record", w + "records", "", nil, 201, bill{1, 1, 0, 0}},
		{"record headers", w + "records", hundred(), []header{{"Log-Header", "a=bc"}}, 201, bill{1, 103, 0, 0}},
		{"first attempt", w + "records", hundred(), []header{once}, 201, bill{1, 100, 0, 0}},
		{"duplicate", w + "records", hundred(), []header{once}, 200, bill{1, 0, 0, 0}},
		{"failed condition", w + "records?partition=0&expect_offset=99", hundred(), nil, 412, bill{1, 0, 0, 0}},
		{"failed key condition", "PUT /v1/topics/r/keys/a", hundred(), []header{{"If-None-Match", "*"}}, 412, bill{1, 0, 0, 0}},
		{"too large", w + "records", strings.Repeat("x", 1<<20+1000), nil, 413, bill{1, 0, 0, 0}},
		{"denied", w + "records", hundred(), []header{nobody}, 403, bill{}},
		{"denied transaction", "POST /v1/transactions", transaction("no", "w"), []header{asJSON, nobody}, 403, bill{1, 0, 0, 0}},
		{"invalid batch", w + "batches", `{"records":[` + line + `,{"x":1}]}`, []header{asJSON}, 400, bill{1, 0, 0, 0}},
		{"failed batch", w + "batches?partition=0&expect_offset=99", `{"records":[` + line + `]}`, []header{asJSON}, 412, bill{1, 0, 0, 0}},
		{"stored batches", w + "batches?partition=0", batch, []header{raw}, 200, bill{1, len(batch), 0, 0}},
		{"failed stored batches", w + "batches?partition=0&expect_offset=99", batch, []header{raw}, 412, bill{1, 0, 0, 0}},
		{"lines, one invalid", w + "batches", line + "\nnonsense\n" + line, []header{lines}, 200, bill{1, 200, 0, 0}},
		{"failed lines", w + "batches?partition=0&expect_offset=99", line + "\n", []header{lines}, 412, bill{1, 0, 0, 0}},
		{"upload", w + "batches", "ab\ncd\n", []header{text, {"Idempotency-Key", "file"}}, 200, bill{1, 4, 0, 0}},
		{"resumed upload", w + "batches", "ab\ncd\nefg\n", []header{text, {"Idempotency-Key", "file"}}, 200, bill{1, 3, 0, 0}},

		{"topic by a write", "POST /v1/topics/n1/records", hundred(), nil, 201, bill{1, 100, 0, 2}},
		{"topic by a key", "PUT /v1/topics/n2/keys/k", hundred(), nil, 201, bill{1, 101, 0, 2}},
		{"topic by lines", "POST /v1/topics/n3/batches", line, []header{lines}, 200, bill{1, 100, 0, 2}},
		{"topics by a transaction", "POST /v1/transactions", transaction("t", "n4", "n5"), []header{asJSON}, 200, bill{1, 200, 0, 4}},
		{"duplicate transaction", "POST /v1/transactions", transaction("t", "n4", "n5"), []header{asJSON}, 200, bill{1, 0, 0, 0}},
		{"topics by a poll", "POST /v1/groups/g/poll", `{"topics":["n6","n7","n1"],"wait_ms":0}`, []header{asJSON}, 200, bill{1, 0, 0, 4}},
		{"existing topic", "POST /v1/topics", `{"name":"w","partitions":9}`, []header{asJSON}, 409, bill{1, 0, 0, 0}},
		{"invalid topic", "PUT /v1/topics/n8", `{"partitions":9,"configs":{"no":"1"}}`, []header{asJSON}, 400, bill{1, 0, 0, 0}},
		{"unknown topic", "DELETE /v1/topics/none", "", nil, 404, bill{1, 0, 0, 0}},
		{"fewer partitions", "POST /v1/topics/doomed/partitions", `{"count":2}`, []header{asJSON}, 400, bill{1, 0, 0, 0}},

		{"search", r + "records?from=earliest&key=b", "", nil, 200, bill{1, 0, 101, 0}},
		{"newest first", r + "records?order=newest&limit=1", "", nil, 200, bill{1, 0, 101, 0}},
		{"stream", r + "records?from=earliest&limit=2", "", []header{{"Accept", "application/x-ndjson"}}, 200, bill{1, 0, 202, 0}},
		{"batches", r + "partitions/0/records?offset=0&limit=1", "", []header{{"Accept", batchMedia}}, 200, bill{1, 0, stored, 0}},
		{"not modified", r + "keys/a", "", []header{{"If-None-Match", "*"}}, 304, bill{1, 0, 0, 0}},
	} {
		req := request(t, n, tt.route, []byte(tt.body), tt.headers...)
		if req.Header["Authorization"] == nil {
			req.Header.Set(admin[0], admin[1])
		}
		if tt.name == "chunked" {
			req.ContentLength = -1
		}
		var got answer
		if paid := l.during("", func() { got = roundTrip(t, n, req) }); paid != tt.want || got.StatusCode != tt.status {
			t.Errorf("%s: charged %+v, want %+v; %s, want %d: %.200s", tt.name, paid, tt.want, got.Status, tt.status, got.body)
		}
	}

	// A request that would create a topic over the quota costs nothing, and creates none.
	for route, body := range map[string]string{
		"POST /v1/topics/late/records": "{}", "POST /v1/topics/late/batches": `{"records":[` + line + `]}`, "PUT /v1/topics/late/keys/k": "{}",
		"POST /v1/transactions": transaction("late", "w", "late"), "POST /v1/groups/late/poll": `{"topics":["late"]}`,
	} {
		if paid := l.during(auth.ControllerMutationRate, func() {
			call(t, n, route, []byte(body), asJSON, admin).problem(http.StatusTooManyRequests, "quota_exceeded")
		}); paid != (bill{}) {
			t.Errorf("%s is rejected and charged %+v", route, paid)
		}
	}
	call(t, n, "GET /v1/topics/late", nil, admin).want(http.StatusNotFound)
	l.during(auth.ControllerMutationRate, func() {
		call(t, n, "DELETE /v1/topics/w/partitions/0/records?before=1", nil, admin).want(http.StatusNoContent)
	})
}

const batchMedia = "application/vnd.kafka.recordbatch.v2"

// A request that is forwarded to the leader is charged once.
func TestForwardedRequestsAreChargedOnce(t *testing.T) {
	t.Parallel()
	l := &ledger{Security: proof.Open()}
	c := servertest.StartCluster(t, 2, servertest.WithAPIDeps(func(d *api.Deps) { d.Security = l }))
	call(t, c.Nodes[0], "POST /v1/topics", []byte(`{"name":"t","partitions":1}`), asJSON).want(http.StatusCreated)
	for i, n := range c.Nodes { // one of them is not the leader
		if paid := l.during("", func() {
			call(t, n, "POST /v1/topics/t/records", []byte(hundred())).want(http.StatusCreated)
			call(t, n, "GET /v1/topics/t/partitions/0/records?offset=0&limit=1", nil).want(http.StatusOK)
		}); paid != (bill{2, 100, 100, 0}) {
			t.Errorf("through node %d: charged %+v", i+1, paid)
		}
	}
}
