package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// Acks and cursors that were issued for a topic are worthless once the topic is denied.
func TestIssuedTokensAreAuthorizedAgain(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	alice := n.user("alice", "allow all topic *", "allow read group g")
	n.send(n.admin, "PUT /v1/topics/mine", `{"partitions":1}`).want(http.StatusCreated)
	n.send(n.admin, "PUT /v1/topics/canary", `{"partitions":1,"configs":{"cleanup.policy":"compact"}}`).want(http.StatusCreated)
	for _, key := range []string{"a", "b"} {
		n.send(n.admin, "PUT /v1/topics/canary/keys/"+key, `"x"`).want(http.StatusCreated)
	}
	var polled struct{ Member, Ack string }
	n.send(alice, "POST /v1/groups/g/poll", `{"topics":["canary"]}`).want(http.StatusOK).decode(&polled)
	cursors := map[string]string{}
	for _, read := range []string{
		"/v1/topics/canary/records?", "/v1/topics/canary/partitions/0/records?", "/v1/topics/canary/keys?", "/v1/records?topics=canary,mine&",
	} {
		var page struct{ Cursor string }
		n.send(alice, "GET "+read+"limit=1", "").want(http.StatusOK).decode(&page)
		if cursors[read] = page.Cursor; page.Cursor == "" || polled.Ack == "" {
			t.Fatalf("%s: no cursor, or no ack", read)
		}
	}
	poll := func(topic, more string) answer {
		return n.send(alice, "POST /v1/groups/g/poll",
			fmt.Sprintf(`{"topics":[%q],"member":%q,"ack":%q,"wait_ms":0%s}`, topic, polled.Member, polled.Ack, more))
	}
	for _, denied := range []string{"read", "describe"} {
		n.acl("alice", "deny "+denied+" topic canary")
		poll("canary", "").problem(http.StatusForbidden, "forbidden")
		for _, a := range []answer{
			poll("mine", ""), poll("mine", `,"ack_records":1`),
			n.send(alice, "POST /v1/transactions", `{"commit":{"ack":"`+polled.Ack+`"}}`),
		} {
			if p := a.problem(http.StatusForbidden, "forbidden"); strings.Contains(p.Detail, canary) != (denied == "read") {
				t.Errorf("without %s, the denial says: %s", denied, p.Detail)
			}
		}
	}
	for read, cursor := range cursors {
		n.send(alice, "GET "+read+"cursor="+cursor, "").problem(http.StatusForbidden, "forbidden")
		call(t, n.Node, "GET "+read, nil, alice, header{"Last-Event-ID", cursor}).problem(http.StatusForbidden, "forbidden")
		if a := n.send(alice, "GET /v1/topics/mine/records?cursor="+cursor, ""); a.StatusCode < 400 || strings.Contains(string(a.body), canary) {
			t.Errorf("the cursor of %s on another topic: %s %s", read, a.Status, a.body)
		}
	}
	if offsets := string(n.send(n.admin, "GET /v1/groups/g/offsets", "").want(http.StatusOK).body); strings.Contains(offsets, canary) {
		t.Errorf("an offset was committed: %s", offsets)
	}
	// The member continues without the ack, and is not told of its earlier subscription.
	next := n.send(alice, "POST /v1/groups/g/poll", `{"topics":["mine"],"member":"`+polled.Member+`","wait_ms":0}`).want(http.StatusOK)
	if strings.Contains(string(next.body), canary) {
		t.Errorf("the next poll: %s", next.body)
	}
}
