package servertest

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// namedWrite is a write that the client names "1". Its body has one %s for the content.
type namedWrite struct {
	name, what, body string
	headers          []string
}

func namedWrites() []namedWrite {
	const key = "Idempotency-Key: 1"
	return []namedWrite{
		{"record", "POST /v1/topics/sales/records", "%s", []string{key}},
		{"key", "PUT /v1/topics/table/keys/k", "%s", []string{key}},
		{"batch", "POST /v1/topics/sales/batches", `{"records":[{"key":"k","value":"%s"}]}`, []string{"Idempotency-Key: 2", jsonType}},
		{"upload", "POST /v1/topics/sales/batches", `{"value":"%s"}`, []string{key, "Content-Type: application/x-ndjson"}},
		{"producer", "POST /v1/topics/sales/records?partition=0", "%s", []string{"Producer-Id: 1", "Producer-Epoch: 0", "Producer-Seq: 0"}},
		{"transaction", "POST /v1/transactions", `{"id":"1","produce":[{"topic":"sales","value":"%s"}]}`, []string{jsonType}},
	}
}

// want sends the write with an Authorization line, or anonymously if who is empty.
func (w namedWrite) want(t *testing.T, n *Node, who, content string, duplicate bool) {
	t.Helper()
	headers := w.headers
	if who != "" {
		headers = append([]string{who}, headers...)
	}
	a := call(t, n, w.what, fmt.Sprintf(w.body, content), headers...)
	if !strings.Contains(string(a.body), fmt.Sprintf(`"duplicate":%v`, duplicate)) {
		t.Errorf("%s: want duplicate %v, have %s %s", w.name, duplicate, a.Status, a.body)
	}
}

func loginAs(n *Node, name string, roles ...string) string {
	return "Authorization: " + n.Login(name, roles...)
}

func createSales(t *testing.T, n *Node, admin string) {
	t.Helper()
	for _, spec := range []string{
		`{"name":"sales","partitions":3}`, `{"name":"table","partitions":1,"configs":{"cleanup.policy":"compact"}}`,
	} {
		call(t, n, "POST /v1/topics", spec, jsonType, admin).want(t, http.StatusCreated)
	}
	for _, topic := range []string{"sales", "table"} {
		rule := `{"principal":"User:*","operation":"write","type":"topic","name":"` + topic + `"}`
		call(t, n, "POST /v1/acls", rule, jsonType, admin).want(t, http.StatusCreated)
	}
}

func newToken(t *testing.T, n *Node, who, spec string) string {
	t.Helper()
	var made struct{ Token string }
	call(t, n, "POST /v1/tokens", spec, jsonType, who).want(t, http.StatusCreated).decode(t, &made)
	return "Authorization: Bearer " + made.Token
}

// Users who send the same names and content don't drop each other's records, and each
// one's retry is recognized with any credential, after a restart and after a restore.
//
//test:quick
//test:race
func TestNamedWritesAreScopedByUser(t *testing.T) {
	parallel(t)
	secret := WithSecret(t)
	n := Start(t, secret)
	admin, alice, bob := loginAs(n, "admin", "admin"), loginAs(n, "alice"), loginAs(n, "bob")
	createSales(t, n, admin)
	token := newToken(t, n, alice, `{}`)
	for _, w := range namedWrites() {
		if w.name == "producer" { // a name belongs to a user only if it has no earlier anonymous use
			w.want(t, n, admin, "one tea", false)
		}
		for _, who := range []string{alice, bob, ""} {
			w.want(t, n, who, "one coffee", false)
		}
		w.want(t, n, token, "one coffee", true)
		// The anonymous client has begun to log in.
		w.want(t, n, loginAs(n, "late-"+w.name), "one coffee", true)
		w.want(t, n, admin, "one tea", w.name == "producer")
	}
	retry := func(n *Node) {
		t.Helper()
		for _, w := range namedWrites() {
			w.want(t, n, admin, "one tea", true)
		}
	}
	call(t, n, "POST /v1/topics/sales/partitions", `{"count":9}`, jsonType, admin).want(t, http.StatusOK)
	retry(n)
	n.Kill()
	n.Restart()
	retry(n)

	dir := filepath.Join(TempDir(t), "backup")
	as := func(n *Node, who string) http.RoundTripper {
		return authorized{n.Client.Transport, strings.TrimPrefix(who, "Authorization: ")}
	}
	if _, err := backup.Take(t.Context(), checked(t, n).Through(as(n, admin)), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	restored := Start(t, secret, NoSync())
	to := checked(t, restored).Through(as(restored, restored.Administrator()))
	if _, err := backup.Restore(t.Context(), to, dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	retry(restored)
	for _, who := range []string{alice, bob} {
		call(t, restored, "POST /v1/transactions", `{"id":"1","produce":[{"topic":"sales","value":"x"}]}`, jsonType, who).
			want(t, http.StatusUnprocessableEntity)
	}
}

// Owners reach the leader through any node, and a follower that takes over knows them.
func TestOwnersSurviveAChangeOfLeader(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithSecret(t), WithEnforced(), NoSync(), WithPeerTLS(func() (bool, bool) { return true, true }))
	n := c.Nodes[0]
	users := []string{loginAs(n, "alice", "admin"), loginAs(n, "bob", "admin")}
	call(t, n, "POST /v1/topics", `{"name":"sales","partitions":1,"replication_factor":3}`, jsonType, users[0]).want(t, http.StatusCreated)
	plain, admin := n.Client, &http.Client{Transport: authorized{n.Client.Transport, n.Administrator()}}
	var writes []namedWrite
	for _, w := range namedWrites() {
		if w.name != "key" && w.name != "transaction" {
			writes = append(writes, w)
		}
	}
	for round, leader := range []int32{2, 3, 1} {
		n.Client = admin
		makeLeader(t, c, "sales", leader)
		n.Client = plain
		for _, w := range writes {
			for _, who := range users {
				w.want(t, n, who, "one coffee", round > 0)
			}
		}
	}
}

// A record may have any header, but that must not create an entry when the log is replayed.
func TestClientHeaderCreatesNoKeyOfAnotherUser(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t))
	create(t, n, `{"name":"sales","partitions":1}`)
	imitation := partition.AppendIdempotency(nil, 1<<50, &partition.RecordAppend{IdempotencyKey: "1", Owner: partition.OwnerOf("User:alice")})
	var waits []func()
	for i := range 40 { // begun together, so that they would share batches
		a := partition.RecordAppend{Value: []byte("x"), Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions}
		if i%2 == 0 {
			a.IdempotencyKey = fmt.Sprint("own-", i)
		} else {
			a.Headers = []record.HeaderKV{{Key: partition.IdempotencyHeader, Value: imitation}}
		}
		pending, err := n.Broker.BeginRecord(t.Context(), "sales", 0, a)
		if err != nil {
			t.Fatal(err)
		}
		waits = append(waits, func() {
			if _, err := pending.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
		})
	}
	for _, wait := range waits {
		wait()
	}
	n.Kill()
	n.Restart()
	namedWrites()[0].want(t, n, loginAs(n, "alice"), "one coffee", false)
}

func TestUsersLookUpTheirOwnTransactions(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin, alice, bob, auditor := loginAs(n, "admin", "admin"), loginAs(n, "alice"), loginAs(n, "bob"), loginAs(n, "auditor")
	createSales(t, n, admin)
	call(t, n, "POST /v1/acls", `{"principal":"User:auditor","operation":"describe","type":"transactional_id","name":"*"}`,
		jsonType, admin).want(t, http.StatusCreated)
	run := func(who, id string) {
		t.Helper()
		call(t, n, "POST /v1/transactions", `{"id":"`+id+`","produce":[{"topic":"sales","value":"x"}]}`, jsonType, who).want(t, http.StatusOK)
	}
	run(alice, "both")
	run(bob, "both")
	run(alice, "private")
	type shown struct {
		ID      string
		Request struct{ Owner, State string }
	}
	for _, tc := range []struct {
		who, target string
		status      int
		owner       string
	}{
		{alice, "both", 200, "User:alice"}, {bob, "both", 200, "User:bob"}, {alice, "both?owner=alice", 200, "User:alice"},
		{bob, "private", 404, ""}, {bob, "unused", 404, ""}, {bob, "private?owner=alice", 403, ""}, {bob, "both?owner=ANONYMOUS", 403, ""},
		{bob, url.PathEscape("User:alice\x00private"), 404, ""},
		{auditor, "private", 200, "User:alice"}, {auditor, "both", 200, "User:bob"}, {admin, "both?owner=User:alice", 200, "User:alice"},
		{admin, "private?owner=admin", 404, ""},
	} {
		var got shown
		if call(t, n, "GET /v1/transactions/"+tc.target, "", tc.who).want(t, tc.status).decode(t, &got); got.Request.Owner != tc.owner {
			t.Errorf("%s: owner %q, want %q", tc.target, got.Request.Owner, tc.owner)
		}
	}
	for who, want := range map[string]string{alice: "both private ", auditor: "both private ", bob: ""} {
		got := ""
		for query := "?owner=alice&limit=1"; query != ""; {
			var page struct {
				Transactions []shown
				Next         string `json:"next_page_token"`
			}
			call(t, n, "GET /v1/transactions"+query, "", who).want(t, http.StatusOK).decode(t, &page)
			for _, tx := range page.Transactions {
				got += tx.ID + " "
			}
			if query = ""; page.Next != "" {
				query = "?owner=alice&limit=1&page_token=" + page.Next
			}
		}
		if got != want {
			t.Errorf("listed %q, want %q", got, want)
		}
	}

	open := transactions.Request{ID: "open", Owner: "User:alice", Partitions: []txn.Partition{{Topic: "sales"}}}
	if _, err := n.Node().Transactions().Begin(t.Context(), open); err != nil {
		t.Fatal(err)
	}
	reader := newToken(t, n, alice, `{"scope":[{"operations":["read"],"type":"topic","name":"sales"}]}`)
	for _, who := range []string{bob, auditor, reader} {
		call(t, n, "DELETE /v1/transactions/open", "", who).want(t, http.StatusForbidden)
	}
	call(t, n, "GET /v1/transactions/open", "", reader).want(t, http.StatusOK)
	call(t, n, "DELETE /v1/transactions/open", "", alice).want(t, http.StatusNoContent)
	call(t, n, "GET /v1/transactions/open", "", alice).want(t, http.StatusNotFound)
}

// The fixture has a transaction of 0.2.0, without an owner or a fingerprint.
func TestTransactionOfAReleaseStillDeduplicates(t *testing.T) {
	parallel(t)
	const body = `{"id":"order-1","produce":[{"topic":"paid","partition":0,"value":"order 1"},{"topic":"mail","value":"order 1"}],
	"commit":{"group":"shop","offsets":[{"topic":"orders","partition":0,"offset":1}]}}`
	n := openRelease(t, "227633b", "data").Node
	first, second := loginAs(n, "first", "admin"), loginAs(n, "second", "admin")
	duplicate := func(who, body string) bool {
		t.Helper()
		var result struct{ Duplicate bool }
		call(t, n, "POST /v1/transactions", body, jsonType, verbatim, who).want(t, http.StatusOK).decode(t, &result)
		return result.Duplicate
	}
	call(t, n, "POST /v1/transactions", " "+body, jsonType, verbatim, first).want(t, http.StatusUnprocessableEntity)
	other := strings.Replace(body, `"order 1"}]`, `"another order"}]`, 1)
	if duplicate(second, other) || !duplicate(second, other) || !duplicate(first, body) {
		t.Error("another user's request must be applied once, and the retry not at all")
	}
	// The records of a new topic with the same name prove nothing.
	call(t, n, "DELETE /v1/topics/mail", "", first).want(t, http.StatusNoContent)
	for range 2 {
		call(t, n, "POST /v1/transactions", `{"produce":[{"topic":"mail","value":"unrelated"}]}`, jsonType, first).want(t, http.StatusOK)
	}
	call(t, n, "POST /v1/transactions", " "+body, jsonType, verbatim, first).want(t, http.StatusUnprocessableEntity)
}
