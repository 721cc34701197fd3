package servertest

import (
	"bytes"
	"net/http"
	"testing"
)

// Between a request and its retry at another node, another client makes a change that the retry must not undo.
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
	call(t, c.Nodes[0], "DELETE /v1/topics/again", "", key).want(t, http.StatusNotFound) // leaves the key unused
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
	} {
		send(0, tt.other)
		first := send(0, tt.request, key)
		send(1, tt.other)
		before := send(1, step{line: "GET " + tt.state})
		retry := send(1, tt.request, key)
		if !tt.otherResponse && (retry.StatusCode != first.StatusCode || !bytes.Equal(retry.body, first.body)) {
			t.Errorf("%s: the retry got %d %s, want %d %s", tt.request.line, retry.StatusCode, retry.body, first.StatusCode, first.body)
		}
		if after := send(1, step{line: "GET " + tt.state}); !bytes.Equal(after.body, before.body) {
			t.Errorf("%s: the retry changed %s to %s", tt.request.line, before.body, after.body)
		}
	}

	settings := step{"PUT /v1/queues/q", `{"topics":["t"],"lock_ms":11000}`}
	send(0, settings, key)
	send(1, step{"PATCH /v1/queues/q", `{"lock_ms":22000}`})
	if retry := send(1, settings, key); !bytes.Contains(retry.body, []byte(`"lock_ms":22000`)) {
		t.Errorf("the retry changed the queue again: %s", retry.body)
	}
}
