package servertest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestJSONIsPushedAsJSONFromEveryWritePath(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	pushCreate(t, n, e, "", "")
	call(t, n, "POST /v1/topics/t/batches", `{"records":[{"json":{"by":"batch"}}]}`, jsonType).want(t, http.StatusOK)
	call(t, n, "POST /v1/topics/t/batches?format=value", `{"by":"upload"}`, "Content-Type: application/x-ndjson").want(t, http.StatusOK)
	call(t, n, "POST /v1/transactions", `{"produce":[{"topic":"t","json":{"by":"transaction"}}]}`, jsonType).want(t, http.StatusOK)
	n.must(kafkaClient(t, []*Node{n}).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(`{"by":"kafka"}`)}).FirstErr())
	for _, r := range e.await(4) {
		if got := r.Get("Content-Type"); got != "application/json" {
			t.Errorf("%s was sent as %s", r.body, got)
		}
	}
}

func TestPushContentTypeChangesOnlyWhenItIsSet(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	pushCreate(t, n, e, "", `"content_type":" Record ",`)
	if q, _ := n.Node().Queues().Lookup("q"); q.Settings.Push.ContentType != "" {
		t.Fatalf("record is stored as %q, unlike a queue of an earlier release", q.Settings.Push.ContentType)
	}
	definition := `{"topics":["t"],"push":{"url":"http://` + e.addr + `/hook"}}`
	for i, tt := range []struct{ method, body, want string }{
		{"PUT", definition, "application/octet-stream"},
		{"PATCH", `{"push":{"value":"decoded"}}`, "application/json"},
		{"PATCH", `{"push":{"content_type":"application/vnd.Acme+json; v=2"}}`, "application/vnd.Acme+json; v=2"},
		{"PUT", definition, "application/vnd.Acme+json; v=2"},
		{"PATCH", `{"push":{"content_type":null}}`, "application/json"},
	} {
		call(t, n, tt.method+" /v1/queues/q", tt.body, jsonType).want(t, http.StatusOK)
		call(t, n, "POST /v1/queues/q/test", "").want(t, http.StatusOK)
		call(t, n, "POST /v1/topics/t/batches", `{"records":[{"json":{}}]}`, jsonType).want(t, http.StatusOK)
		for _, r := range e.await(2*i + 2)[2*i:] {
			want := tt.want
			if i == 0 && r.Get("Log-Test") != "" { // as in 0.4.0
				want = "application/json"
			}
			if got := r.Get("Content-Type"); got != want {
				t.Errorf("after %s %s, %s was sent as %s", tt.method, tt.body, r.body, got)
			}
		}
		pushAwait(t, n, "the acknowledgment", pushQueue.finished)
	}
	for _, invalid := range []string{"", "json", "*/*", `a/b;\r\n c=d`, "a/" + strings.Repeat("b", 254)} {
		call(t, n, "PATCH /v1/queues/q", `{"push":{"content_type":"`+invalid+`"}}`, jsonType).want(t, http.StatusBadRequest)
	}
}

func TestQueueFromItsDescriptionKeepsItsContentType(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	pushCreate(t, n, e, "", `"content_type":"record",`)
	description := call(t, n, "GET /v1/queues/q", "").body
	call(t, n, "DELETE /v1/queues/q", "").want(t, http.StatusNoContent)
	call(t, n, "PUT /v1/queues/q", string(description), jsonType).want(t, http.StatusCreated)
	if q, _ := n.Node().Queues().Lookup("q"); q.Settings.Push.ContentType != "" {
		t.Errorf("record became %q", q.Settings.Push.ContentType)
	}
}
