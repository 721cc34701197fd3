package api_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
	"github.com/chroniklog/chronik/test/apispec"
	"github.com/chroniklog/chronik/test/servertest"
)

type media map[string]struct{ Example any }

// described is an operation's examples in openapi.yaml.
type described struct {
	OperationID string                  `yaml:"operationId"`
	RequestBody struct{ Content media } `yaml:"requestBody"`
	Responses   map[string]struct{ Content media }
}

func operations(t *testing.T, file string) map[string]map[string]described {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]yaml.Node
	}
	if err := api.ReadYAML(t, file).Decode(&doc); err != nil {
		t.Fatal(err)
	}
	all := make(map[string]map[string]described)
	for path, item := range doc.Paths {
		all[path] = make(map[string]described)
		for method, node := range item {
			var op described
			if method == "parameters" {
				continue
			}
			if err := node.Decode(&op); err != nil {
				t.Fatal(err)
			}
			all[path][strings.ToUpper(method)] = op
		}
	}
	return all
}

// Every request of the description, with the examples of its path and body,
// works on a live node when sent in an order that makes sense.
//
//test:quick
func TestExamplesWork(t *testing.T) {
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithConfig(func(c *config.Config) {
		c.OIDCIssuer, c.OIDCAudience = oidctest.New(t).URL, "chronik"
		c.ObjectStore = "file://" + t.TempDir()
	}))
	n.Client.Transport = &loggedIn{n.Client.Transport, n.Administrator()}
	tryAll(t, n, operations(t, "../openapi.yaml"))
}

// released is the description of the last release.
const released = "testdata/released.yaml"

// Case 30: what the last release described, works, and is answered as it said.
func TestReleasedExamplesWork(t *testing.T) {
	text, err := os.ReadFile(released)
	if err != nil {
		t.Fatal(err)
	}
	v, err := apispec.Load(text)
	if err != nil {
		t.Fatal(err)
	}
	n := servertest.Start(t, servertest.Unchecked())
	n.Client.Transport = &asReleased{n.Client.Transport, t, v}
	tryAll(t, n, operations(t, released))
}

// asReleased holds answers against the description of the last release.
type asReleased struct {
	http.RoundTripper
	t *testing.T
	v *apispec.Spec
}

func (a *asReleased) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := a.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "application/json") {
		judged := *resp
		judged.Body = io.NopCloser(bytes.NewReader(body))
		if err := a.v.ValidateResponse(r, &judged); err != nil {
			a.t.Errorf("%s %s: %d is not as it was released: %v: %s", r.Method, r.URL, resp.StatusCode, err, body)
		}
	}
	return resp, nil
}

// tryAll sends the examples of a description in an order that makes sense.
func tryAll(t *testing.T, n *servertest.Node, ops map[string]map[string]described) {
	t.Helper()
	try(t, n, "PUT /v1/topics/profiles", "application/json", `{"configs":{"cleanup.policy":"compact"}}`)
	skipped := []string{
		"DELETE /v1/cluster/nodes/{node}",              // a node can't remove itself
		"DELETE /v1/tokens/{token}", "DELETE /v1/acls", // their examples name nothing that exists
		"POST /v1/login/oidc",          // a code is valid once; test/servertest does it
		"POST /v1/queues/{queue}/test", // it needs an endpoint; test/servertest does it
		// They need a source: test/servertest does them.
		"PUT /v1/mirrors/{mirror}", "GET /v1/mirrors/{mirror}", "DELETE /v1/mirrors/{mirror}", "POST /v1/mirrors/{mirror}/pause",
		"POST /v1/mirrors/{mirror}/resume", "POST /v1/mirrors/{mirror}/verify", "POST /v1/mirrors/{mirror}/promote",
		// They need a backup: test/servertest does them.
		"PUT /v1/topics/{topic}/restore/upload", "POST /v1/topics/{topic}/restore/upload",
		"PUT /v1/topics/{topic}/partitions/{partition}/restore/upload", "POST /v1/topics/{topic}/partitions/{partition}/restore/upload",
		// Only in an empty cluster: test/servertest does them.
		"POST /v1/cluster/restore", "DELETE /v1/cluster/restore", "POST /v1/cluster/restore/topics",
		"PUT /v1/topics/{topic}/partitions/{partition}/restore",
		"PUT /v1/topics/{topic}/partitions/{partition}/restore/remote",
		"POST /v1/topics/{topic}/partitions/{partition}/restore",
		"DELETE /v1/topics/{topic}/partitions/{partition}/restore",
	}
	const job = "/v1/queues/{queue}/jobs/{topic}/{partition}/{offset}"
	order := []string{ // a bare method stands for its operations that are not listed
		"POST /v1/topics", "PUT /v1/topics/{topic}", "PATCH /v1/topics/{topic}", "POST /v1/topics/{topic}/partitions",
		"POST /v1/topics/{topic}/partitions/{partition}/records", "POST /v1/topics/{topic}/records",
		"POST /v1/topics/{topic}/batches", "PUT /v1/topics/{topic}/partitions/{partition}/fence",
		"PUT /v1/topics/{topic}/streams/{name}", "PUT /v1/topics/{topic}/keys/{key}", "POST /v1/groups/{group}/poll", "POST /v1/transactions",
		"PUT /v1/queues/{queue}", "POST " + job + "/deliver-now", "POST " + job + "/cancel", "POST " + job + "/resend",
		"PUT /v1/schedules/{schedule}", "POST /v1/schedules/{schedule}/run", "POST /registry/subjects/{subject}/versions",
		"PUT /v1/users/{user}", "PATCH /v1/users/{user}", "PUT /v1/users/{user}/password", "POST /v1/tokens", "POST /v1/acls",
		"POST /v1/acls/check", "PUT /v1/security", "PATCH /v1/quotas", "POST /v1/login", "DELETE /v1/login",
		"POST /v1/storage/points", // a verification needs a backup that has started
		"DELETE /v1/logins/{user}", "PUT", "POST", "PATCH", "GET", "HEAD", "DELETE",
		"POST /v1/cluster/nodes/{node}/drain", "DELETE /v1/cluster/nodes/{node}/drain", "POST /v1/cluster/controller",
		"POST /v1/cluster/elections", "PUT /v1/topics/{topic}/partitions/{partition}/replicas",
		"DELETE /v1/topics/{topic}/partitions/{partition}/replicas",
		"DELETE /v1/groups/{group}/members/{member}", "PUT /v1/groups/{group}/offsets", "DELETE /v1/groups/{group}",
		"DELETE /v1/topics/{topic}/keys/{key}", "DELETE /v1/topics/{topic}/partitions/{partition}/records",
		"DELETE /v1/topics/{topic}", "POST /v1/topics/{topic}/restore", "GET /v1/topics/{topic}/restore",
		"DELETE /v1/users/{user}", "DELETE /v1/transactions/{id}",
		"DELETE /registry/subjects/{subject}/versions/{version}", "POST /registry/subjects/{subject}/versions",
		"DELETE /registry/subjects/{subject}",
	}
	listed := slices.Concat(order, skipped)
	for _, route := range order {
		method, only, _ := strings.Cut(route, " ")
		for path, methods := range ops {
			op, ok := methods[method]
			if !ok || only != "" && path != only || only == "" && slices.Contains(listed, method+" "+path) {
				continue
			}
			mediaType, body := example(t, op)
			target := fill(path, op)
			if before, after, ok := strings.Cut(target, "{id}"); ok {
				target = before + transactionalID(t, n) + after
			}
			if before, after, ok := strings.Cut(target, "{guid}"); ok {
				target = before + get[struct{ GUID string }](t, n, "/registry/schemas/ids/1").GUID + after
			}
			if before, ok := strings.CutSuffix(target, "/erasures/{erasure}"); ok {
				target = call(t, n, "DELETE "+before+"/records?key=k", nil).Header.Get("Location")
			}
			if method == "DELETE" && path == "/v1/topics/{topic}/records" {
				target += "?key=k"
			}
			try(t, n, method+" "+target, mediaType, body)
		}
	}
}

// transactionalID is one that was used.
func transactionalID(t *testing.T, n *servertest.Node) string {
	t.Helper()
	page := get[struct{ Transactions []struct{ ID string } }](t, n, "/v1/transactions")
	if len(page.Transactions) == 0 {
		t.Fatal("no transaction is listed")
	}
	return page.Transactions[0].ID
}

// loggedIn sends who it is with every request.
type loggedIn struct {
	http.RoundTripper
	header string
}

func (l *loggedIn) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Authorization", l.header)
	return l.RoundTripper.RoundTrip(r)
}

// fill puts the examples of the path's parameters in.
func fill(path string, op described) string {
	topic := "greetings"
	if strings.Contains(path, "/keys") {
		topic = "profiles"
	} else if strings.Contains(path, "/streams") {
		topic = "chats"
	}
	path = strings.NewReplacer("{topic}", topic, "{partition}", "0", "{key}", "u1", "{offset}", "0",
		"{node}", "1", "{user}", "alice", "{group}", "workers", "{member}", "http.5f3c1c76-8f0e-4a27-9f0b-6f1f9a1f4c55",
		"{queue}", "mailers", "{schedule}", "morning", "{mirror}", "old", "{name}", "chat-1",
		"{subject}", "greetings-value", "{version}", "latest", "/ids/{id}", "/ids/1").Replace(path)
	if op.OperationID == "trimPartition" {
		path += "?before=1"
	}
	if op.OperationID == "readPartition" {
		path += "?offset=0"
	}
	if op.OperationID == "getSubjectVersionByMetadata" {
		path += "?key=owner&value=sales"
	}
	if op.OperationID == "getBackupKeys" {
		path += "?backup_id=5f0c2a9e7b1d4c38a6e0f4b2d9c17e53"
	}
	if op.OperationID == "readTopics" {
		path += "?topics=greetings"
	}
	return path
}

// example is the first body that the operation shows; "hello" where any bytes
// will do.
func example(t *testing.T, op described) (mediaType, body string) {
	t.Helper()
	for name, m := range op.RequestBody.Content {
		if m.Example == nil {
			continue
		}
		text, err := json.Marshal(m.Example)
		if err != nil {
			t.Fatal(err)
		}
		return name, string(text)
	}
	if strings.HasPrefix(op.OperationID, "produceRecord") || op.OperationID == "putKey" ||
		op.OperationID == "produceToPartition" || op.OperationID == "createStream" || op.OperationID == "appendToStream" {
		return "text/plain", "hello"
	}
	return "", ""
}

func try(t *testing.T, n *servertest.Node, route, mediaType, body string) {
	t.Helper()
	var headers []header
	if mediaType != "" {
		headers = append(headers, header{"Content-Type", mediaType})
	}
	if a := call(t, n, route, []byte(body), headers...); a.StatusCode >= http.StatusBadRequest {
		t.Errorf("%s: %d %s", route, a.StatusCode, a.body)
	}
}

// The examples of answers are answers that the description allows.
func TestAnswerExamplesAreValid(t *testing.T) {
	v, err := apispec.Load(gen.Spec)
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for path, methods := range operations(t, "../openapi.yaml") {
		for method, op := range methods {
			for status, r := range op.Responses {
				for mediaType, m := range r.Content {
					if m.Example == nil || mediaType != "application/json" {
						continue
					}
					count++
					checkExample(t, v, method+" "+fill(path, op)+" "+status, m.Example)
				}
			}
		}
	}
	if count == 0 {
		t.Error("no example was found")
	}
}

func checkExample(t *testing.T, v *apispec.Spec, answer string, example any) {
	t.Helper()
	parts := strings.Fields(answer)
	method, path, status := parts[0], parts[1], parts[2]
	body, err := json.Marshal(example)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequest(method, "http://127.0.0.1:8080"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	code := map[string]int{"200": 200, "201": 201, "202": 202, "207": 207}[status]
	resp := &http.Response{
		StatusCode: code, Header: http.Header{"Content-Type": {"application/json"}}, Request: req,
		Body: io.NopCloser(bytes.NewReader(body)),
	}
	if err := v.ValidateResponse(req, resp); err != nil {
		t.Errorf("%s: the example is wrong: %v", answer, err)
	}
}
