package servertest

import (
	"bytes"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
)

// Between a request and its retry at another node, another client makes a change that the retry must not undo.
//
//test:quick
//test:race
func TestRetryWithAnIdempotencyKeyChangesNothing(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked(), NoSync())
	type step struct{ line, body string }
	send := func(node int, s step, header ...string) answer {
		t.Helper()
		a := call(t, c.Nodes[node], s.line, s.body, append(header, jsonType)...)
		if a.StatusCode/100 != 2 {
			t.Fatalf("%s: %d %s", s.line, a.StatusCode, a.body)
		}
		return a
	}
	const key, fence = "Idempotency-Key: shared", "PUT /v1/topics/t/partitions/0/fence"
	send(0, step{"PUT /v1/topics/t", "\ufeff{ \"partitions\": 1.0 }"}, key)
	send(0, step{"PUT /v1/topics/locks/keys/a", "0"}, key)
	for _, tt := range []struct {
		request, other step
		state          string
		otherResponse  bool
	}{
		{step{"DELETE /v1/topics/locks/keys/a", ""}, step{"PUT /v1/topics/locks/keys/a", "1"}, "/v1/topics/locks/keys/a", false},
		{step{"DELETE /v1/topics/again", ""}, step{"PUT /v1/topics/again", "{}"}, "/v1/topics/again", false},
		{
			step{"PATCH /v1/topics/t", `{"configs":{"retention.ms":"9000000"}}`}, step{"PATCH /v1/topics/t", `{"configs":{"retention.ms":"-1"}}`},
			"/v1/topics/t", false,
		},
		{
			step{"POST /v1/transactions", `{"produce":[{"topic":"locks","key":"b","value":"2"}]}`}, step{"PUT /v1/topics/locks/keys/b", "1"},
			"/v1/topics/locks/keys/b", true,
		},
		{step{"PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`}, step{"POST /v1/topics/t/records", "1"}, "/v1/groups/g/offsets", false},
		{step{fence, `{"token":"a"}`}, step{fence, `{"token":"b"}`}, "/v1/topics/t/partitions/0/offsets", false},
		{step{"DELETE /registry/subjects/s", ""}, step{"POST /registry/subjects/s/versions", `{"schema":"\"int\""}`}, "/registry/subjects", false},
		{step{"POST /registry/subjects/s/versions", `{"schema":"\"int\""}`}, step{"DELETE /registry/subjects/s", ""}, "/registry/subjects", false},
	} {
		send(0, tt.other)
		first := send(0, tt.request, key)
		send(1, tt.other)
		before := send(1, step{line: "GET " + tt.state})
		retry := send(1, step{tt.request.line, strings.ReplaceAll(tt.request.body, `":`, `": `)}, key)
		if !tt.otherResponse && (retry.StatusCode != first.StatusCode || !bytes.Equal(retry.body, first.body)) {
			t.Errorf("%s: the retry got %d %s, want %d %s", tt.request.line, retry.StatusCode, retry.body, first.StatusCode, first.body)
		}
		if after := send(1, step{line: "GET " + tt.state}); !bytes.Equal(after.body, before.body) {
			t.Errorf("%s: the retry changed %s to %s", tt.request.line, before.body, after.body)
		}
	}

	other := call(t, c.Nodes[1], "POST /v1/transactions", `{"produce":[{"topic":"locks","key":"b","value":"3"}]}`, key, jsonType)
	other.want(t, http.StatusUnprocessableEntity)

	for _, absent := range []string{"/v1/topics/absent", "/v1/topics/locks/keys/absent", "/v1/topics/later/keys/a"} {
		call(t, c.Nodes[0], "DELETE "+absent, "", key).want(t, http.StatusNotFound)
		send(1, step{"PUT " + absent, "{}"})
		for _, n := range c.Nodes {
			call(t, n, "DELETE "+absent, "", key).want(t, http.StatusNotFound)
		}
		send(1, step{line: "GET " + absent})
	}

	settings := step{"PUT /v1/queues/q", `{"topics":["t"],"lock_ms":11000}`}
	send(0, settings, key)
	send(1, step{"PATCH /v1/queues/q", `{"lock_ms":22000}`})
	if retry := send(1, settings, key); !bytes.Contains(retry.body, []byte(`"lock_ms":22000`)) {
		t.Errorf("the retry changed the queue again: %s", retry.body)
	}
}

func TestRetryInTheRegistryDoesNotUndoANewerChange(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	const set, first = "PUT /registry/config", `{"compatibility":"FULL","validate_only":false}`
	call(t, n, set, first, jsonType, "Idempotency-Key: k").want(t, http.StatusOK)
	call(t, n, set, `{"compatibility":"NONE"}`, jsonType).want(t, http.StatusOK)
	call(t, n, set, first, jsonType, "Idempotency-Key: k").want(t, http.StatusOK)
	if got := call(t, n, "GET /registry/config", "").want(t, http.StatusOK); !strings.Contains(string(got.body), "NONE") {
		t.Errorf("the retry has undone a newer change: %s", got.body)
	}
}

func TestRetryDoesNotUndoANewerPassword(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), NoSync())
	const set, key = "PUT /v1/users/bob/password", "Idempotency-Key: k"
	const first, newer = `{"password":"the first long password"}`, `{"password":"the newer long password"}`
	admin := "Authorization: " + n.Administrator()
	call(t, n, "PUT /v1/users/bob", "{}", jsonType, admin, key).want(t, http.StatusCreated)
	for range 2 { // a validation neither uses up the key nor gets a stored result
		call(t, n, set, `{"password":"the first long password","validate_only":true}`, jsonType, admin, key).want(t, http.StatusOK)
	}
	call(t, n, set, first, jsonType, admin, key).want(t, http.StatusOK)
	call(t, n, set, newer, jsonType, admin).want(t, http.StatusOK)
	for _, body := range []string{first, newer} {
		wantProblem(t, call(t, n, set, body, jsonType, admin, key), http.StatusConflict, "already_applied", "new key")
	}
	call(t, n, "DELETE /v1/users/bob", "", admin).want(t, http.StatusNoContent)
	call(t, n, "PUT /v1/users/bob", "{}", jsonType, admin, key).want(t, http.StatusConflict)
	call(t, n, "GET /v1/users/bob", "", admin).want(t, http.StatusNotFound)
}

// The directory of testdata/make-retriesdir has the formats of metadata commands 8.
func TestOpensStoredRetries(t *testing.T) {
	parallel(t)
	d := securedDir{t: t, files: TempDir(t)}
	unpack(t, "testdata/retriesdir-v1.tar.gz", d.files)
	made, err := time.Parse(time.RFC3339, d.file("made"))
	if err != nil {
		t.Fatal(err)
	}
	n := Start(t, WithClock(clockFrom(made.Add(2*time.Second))), WithConfig(func(c *config.Config) { c.DataDir = filepath.Join(d.files, "data") }))
	call(t, n, "DELETE /v1/topics/t", "", "Idempotency-Key: topic").want(t, http.StatusNoContent)
	call(t, n, "POST /v1/topics/t/records", "1", "Idempotency-Key: record", jsonType).want(t, http.StatusOK)
	call(t, n, "POST /v1/topics/t/batches", "n\n2\n3\n", "Idempotency-Key: upload", "Content-Type: text/csv").want(t, http.StatusOK)
	wantRecords(t, n, "t", 0, "1", `{"n":"2"}`, `{"n":"3"}`)
	call(t, n, "DELETE /v1/topics/locks/keys/a", "", "Idempotency-Key: key").want(t, http.StatusNoContent)
	for path, want := range map[string]string{
		"/v1/topics/locks/keys/a": "new",
		"/v1/queues/hooks":        `"content_type":"text/xml"`,
		"/v1/queues/work/dead-letters?where=" + url.QueryEscape(`headers["chronik-dead-reason"].endsWith("ungültig")`): `"offset":0`,
	} {
		if got := call(t, n, "GET "+path, "").want(t, http.StatusOK).body; !bytes.Contains(got, []byte(want)) {
			t.Errorf("%s lacks %s: %s", path, want, got)
		}
	}
}
