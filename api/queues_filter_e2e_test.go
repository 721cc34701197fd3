package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

func TestFilterErrorIsShown(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.NoSync())
	q := queueClient{t: t, n: n, name: "q"}
	call(t, n, "PUT /v1/topics/jobs", []byte(`{"partitions":1}`), asJSON).want(http.StatusCreated)
	call(t, n, "POST /v1/topics/jobs/records", []byte(`{"total":7}`)).want(http.StatusCreated)
	q.send("PUT", `{"topics":["jobs"],"where":"json.totl > 5","paused":true}`).want(http.StatusCreated)
	const want = `"jobs/0: where fails for offset 0: json has no totl"`
	got := q.send("GET", "").wantFields(want+" 1", "filter_error", "waiting")
	q.send("PUT", "%s", got.body).want(http.StatusOK)
	if list := call(t, n, "GET /v1/queues", nil); !strings.Contains(string(list.body), `"filter_error":`+want) {
		t.Errorf("the list is %s", list.body)
	}
	q.send("GET /jobs/jobs/0/0", "").wantFields(
		`"waiting" "the queue is paused, and will skip it, because the queue's where fails for it: json has no totl"`, "state", "detail")
	q.send("PATCH", `{"paused":false}`).wantFields(want+" 0", "filter_error", "waiting")
	q.send("GET /jobs/jobs/0/0", "").wantFields(`"skipped" "the queue's where fails for it: json has no totl"`, "state", "detail")
	q.send("PATCH", `{"where":null}`).wantFields("", "filter_error")
}

func TestFilterWaitsForASchemaThatItsOwnerMayNotRead(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), servertest.NoSync())
	q := queueClient{t: t, n: n, name: "q"}
	admin, alice, bob := q.as(n.Administrator()), q.as(n.Login("alice")), q.as(n.Login("bob"))
	for _, user := range []string{"alice", "bob"} {
		grantACL(t, n, user, auth.Read, auth.Group, "q")
		grantACL(t, n, user, auth.Read, auth.Topic, "jobs")
	}
	grantACL(t, n, "alice", auth.Read, auth.Topic, "Order")
	call(t, n, "PUT /v1/topics/jobs", []byte(`{"partitions":1}`), asJSON, admin.headers[0]).want(http.StatusCreated)
	call(t, n, "POST /registry/subjects/Order/versions", []byte(`{"schema":"\"long\""}`), asJSON, admin.headers[0]).want(http.StatusOK)
	write := func() {
		call(t, n, "POST /v1/topics/jobs/records", []byte("\x00\x00\x00\x00\x01\x54"), admin.headers...).want(http.StatusCreated)
	}
	receive := func(offset int) {
		t.Helper()
		page := bob.send("POST /receive", `{"wait_ms":20000}`).want(http.StatusOK)
		if !strings.Contains(string(page.body), fmt.Sprintf(`"offset":%d,`, offset)) {
			t.Fatalf("want offset %d, got %s", offset, page.body)
		}
	}
	waitsAt := func(offset int) {
		t.Helper()
		want := fmt.Sprintf("where cannot be applied to offset %d yet: User:bob, who set it, may not read the schema", offset)
		wait.UntilState(t, want, func() (bool, any) {
			got := bob.send("GET", "").fields("blocked", "filter_error", "partitions")
			return strings.HasPrefix(got, `"filter_waiting" "jobs/0: `+want) && strings.Contains(got, `"last_failure":"`+want), got
		})
		bob.send("POST /receive", `{}`).want(http.StatusOK).wantFields("[]", "records")
		bob.send(fmt.Sprint("GET /jobs/jobs/0/", offset), "").want(http.StatusOK)
	}
	const settings = `{"topics":["jobs"],"dead_letter_topic":null,"lock_ms":3600000,"where":"json == 42"}`

	alice.send("PUT", settings).want(http.StatusCreated)
	bob.send("PUT", settings).want(http.StatusOK) // Alice stays the owner
	write()
	receive(0)

	bob.send("PATCH", `{"where":"json == 42"}`).want(http.StatusOK)
	write()
	write()
	waitsAt(1)
	bob.send("POST /jobs/jobs/0/1/cancel", "").want(http.StatusOK)
	waitsAt(2)

	// A record that the filter has examined waits again if the next owner may not read its schema.
	alice.send("PATCH", `{"where":"json == 42 "}`).want(http.StatusOK)
	wait.Until(t, "the filter continues", func() bool { return bob.send("GET", "").fields("blocked", "filter_error") == " " })
	bob.send("PUT", "%s", strings.Replace(settings, "== 42", "> 41", 1)).want(http.StatusOK)
	waitsAt(2)
	grantACL(t, n, "bob", auth.Describe, auth.Topic, "Order")
	receive(2)
	bob.send("GET /jobs/jobs/0/1", "").wantFields(`"canceled"`, "state")
}

func TestFilterReportsAMismatchOfTypes(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.NoSync())
	q := queueClient{t: t, n: n, name: "q"}
	call(t, n, "PUT /v1/topics/t", []byte(`{"partitions":1}`), asJSON).want(http.StatusCreated)
	q.send("PUT", `{"topics":["t"],"where":"json.id == 2"}`).want(http.StatusCreated)
	produce(t, n, "t", `{"id":2}`)
	q.send("POST /receive", `{"wait_ms":20000}`).want(http.StatusOK)
	q.send("GET", "").wantFields("", "filter_error")
	postCSV(t, n, "", "id\n1\n2\n3\n").want(http.StatusOK)
	wait.UntilState(t, "the mismatch", func() (bool, any) {
		got := q.send("GET", "").fields("filter_error", "waiting")
		return strings.Contains(got, "different types at offset 2: json.id: the string") && strings.HasSuffix(got, " 0"), got
	})
	wantInBody(t, q.send("GET /jobs/t/0/2", ""), `"skipped"`, "different types")
	q.send("PATCH", `{"where":"json.id in [2, '2']"}`).wantFields("", "filter_error")
}
