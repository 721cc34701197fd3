package servertest

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/wait"
)

// listedKeys pages through the keys of the topic users and returns the last cursor too.
func listedKeys(t *testing.T, n *Node) (table map[string]string, cursor string) {
	t.Helper()
	table = map[string]string{}
	for query := ""; ; query = "&cursor=" + cursor {
		var page struct {
			Records []struct{ Key, Value string }
			Cursor  string
			More    bool
		}
		call(t, n, "GET /v1/topics/users/keys?limit=1"+query, "").want(t, 200).decode(t, &page)
		for _, r := range page.Records {
			table[r.Key] = r.Value
		}
		if cursor = page.Cursor; !page.More {
			return table, cursor
		}
	}
}

// An open transaction affects only the keys that it wrote, also through a follower and
// after a change of the leader.
func TestKeysBesideAnOpenTransaction(t *testing.T) {
	parallel(t)
	const keys = " /v1/topics/users/keys/"
	c := StartCluster(t, 3)
	create(t, c.Nodes[0], `{"name":"users","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	info, err := c.Nodes[0].Broker.PartitionState("users", 0)
	if err != nil {
		t.Fatal(err)
	}
	leader, n := c.Nodes[info.Leader-1], c.Nodes[info.Leader%3]
	tag := func(a answer) string { return "If-Match: " + a.Header.Get("ETag") }
	shared := call(t, n, "PUT"+keys+"shared", "old").want(t, 201)
	write := func(cl *kgo.Client, key string, value []byte) {
		t.Helper()
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "users", Key: []byte(key), Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	call(t, n, "PUT"+keys+"doomed", "old").want(t, 201)
	cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID("open"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	write(cl, "shared", []byte("new"))
	write(cl, "fresh", []byte("new"))
	write(cl, "doomed", nil)
	call(t, n, "PUT"+keys+"other", "0", "If-None-Match: *").want(t, 201)

	var cursor string
	for _, value := range []string{"1", "2"} {
		call(t, n, "PUT"+keys+"token", "valid", "If-None-Match: *").want(t, 201)
		call(t, n, "DELETE"+keys+"token", "").want(t, 204)
		call(t, n, "DELETE"+keys+"token", "").want(t, 404)
		call(t, n, "GET"+keys+"token", "").want(t, 404)
		stale := call(t, n, "PUT"+keys+"other", "x").want(t, 200)
		call(t, n, "PUT"+keys+"other", value, tag(stale)).want(t, 200)
		call(t, n, "PUT"+keys+"other", "y", tag(stale)).want(t, 412)
		if got := call(t, n, "GET"+keys+"other?linearizable=true", "").want(t, 200); string(got.body) != value {
			t.Errorf("other is %q, want %q", got.body, value)
		}

		if got := call(t, n, "GET"+keys+"shared", "").want(t, 200); string(got.body) != "old" {
			t.Errorf("shared is %q, want the committed value", got.body)
		}
		call(t, n, "GET"+keys+"fresh", "").want(t, 404)
		for _, a := range []answer{
			call(t, n, "PUT"+keys+"shared", "x", tag(shared)), call(t, n, "PUT"+keys+"fresh", "x", "If-None-Match: *"),
			call(t, n, "PUT"+keys+"fresh", "x", "If-Match: *"), call(t, n, "DELETE"+keys+"fresh", ""),
		} {
			if code := a.want(t, 409).code(t); code != "in_transaction" {
				t.Errorf("%s %s: %s, want in_transaction", a.Request.Method, a.Request.URL, code)
			}
		}
		var table map[string]string
		table, cursor = listedKeys(t, n)
		if want := map[string]string{"shared": "old", "doomed": "old", "other": value}; !maps.Equal(table, want) {
			t.Errorf("listed %v, want %v", table, want)
		}
		if value == "1" {
			c.Stop(leader)
		}
	}

	wait.Until(t, "the abort", func() bool { return call(t, n, "DELETE /v1/transactions/open", "").StatusCode < 300 })
	call(t, n, "PUT"+keys+"shared", "mine", tag(shared)).want(t, 200)
	call(t, n, "DELETE"+keys+"fresh", "").want(t, 404)
	if table, _ := listedKeys(t, n); !maps.Equal(table, map[string]string{"shared": "mine", "doomed": "old", "other": "2"}) {
		t.Errorf("listed %v after the abort", table)
	}
	// The changes after a listing start where the transaction did.
	var changes readPage
	call(t, n, "GET /v1/topics/users/records?cursor="+cursor, "").want(t, 200).decode(t, &changes)
	if len(changes.Records) == 0 || changes.Records[0].Value != "0" {
		t.Errorf("the changes are %+v, want them from the first write after the transaction began", changes.Records)
	}
}
