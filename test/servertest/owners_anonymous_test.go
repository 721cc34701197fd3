package servertest

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/server/config"
)

const ndjsonLines = "Content-Type: application/x-ndjson"

// A producer of a release continues after the upgrade, whoever else sends its name.
func TestProducerOfAReleaseContinues(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/datadir-v1.tar.gz", dir)
	n := Start(t, WithSecret(t), WithClock(clockFrom(madeAt)), WithConfig(func(c *config.Config) { c.DataDir = filepath.Join(dir, "data") }))
	alice, bob := loginAs(n, "alice", "admin"), loginAs(n, "bob", "admin")
	send := func(who, route string, seq int, value string, duplicate bool) {
		t.Helper()
		headers, body := []string{"Producer-Id: writer", "Producer-Epoch: 3", fmt.Sprint("Producer-Seq: ", seq)}, "%s"
		if strings.HasSuffix(route, "batches") {
			headers, body = append(headers, ndjsonLines), `{"value":"%s"}`
		}
		namedWrite{route + " " + value, "POST /v1/topics/" + route + "?partition=0", body, headers}.want(t, n, who, value, duplicate)
	}
	send(bob, "other/records", 2, "seq 2", false)
	send(alice, "retried/records", 2, "seq 2", true)
	send("", "retried/records", 3, "seq 3", false)
	send(alice, "retried/batches", 3, "seq 3", true)
	n.Kill()
	n.Restart()
	send(alice, "retried/batches", 2, "seq 2", true)
	send(alice, "retried/records", 4, "seq 4", false)
	send(bob, "other/records", 2, "seq 2", true)
}

// However first uses of a name race, each caller gets one id, and keeps it.
func TestRacingCallersKeepTheirProducerIDs(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	users := []string{"", "User:alice", "User:alice", "User:bob"}
	for round := range 50 {
		name, ids := fmt.Sprint("worker-", round), make([]int64, len(users))
		resolve := func(user string) int64 {
			id, err := n.Broker.ProducerIDFor(t.Context(), user, name)
			if err != nil {
				t.Error(err)
			}
			return id
		}
		var wg sync.WaitGroup
		for i := range users {
			i := (i + round) % len(users)
			wg.Go(func() { ids[i] = resolve(users[i]) })
		}
		wg.Wait()
		for i, user := range users {
			if id := resolve(user); id != ids[i] {
				t.Errorf("%s of %q: first id %d, then %d", name, user, ids[i], id)
			}
		}
	}
}

// In a topic that has grown, an anonymous client's keys don't decide where a user's records go.
func TestAnonymousKeysDoNotPlaceRecordsOfAUser(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), NoSync())
	alice := loginAs(n, "alice", "admin")
	create(t, n, `{"name":"t","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	upload := namedWrite{"upload", "POST /v1/topics/t/batches", "%s", []string{"Idempotency-Key: file", ndjsonLines}}
	upload.want(t, n, "", `{"key":"old","value":"x"}`, false)
	record := func(key string, more ...string) namedWrite {
		return namedWrite{key, "POST /v1/topics/t/records?key=" + key, "%s", append(more, "Idempotency-Key: "+key)}
	}
	const keys = "abcdefgh"
	for _, key := range strings.Split(keys, "") {
		record("early-"+key).want(t, n, "", "before the login", false)
	}
	call(t, n, "POST /v1/topics/t/partitions", `{"count":4,"force":true}`, jsonType, alice).want(t, http.StatusOK)
	var lines string
	for _, key := range strings.Split(keys, "") {
		record("early-"+key, "Prefer: redirect").want(t, n, alice, "before the login", true)
		record(key).want(t, n, alice, "mine", false)
		produce(t, n, "t?partition=0&key=other", "unrelated", "Idempotency-Key: "+key)
		record(key).want(t, n, alice, "mine", true)
		lines += `{"key":"` + key + `","value":"uploaded"}` + "\n"
	}
	upload.want(t, n, alice, lines, false)
	for _, key := range strings.Split(keys, "") {
		if a := call(t, n, "GET /v1/topics/t/keys/"+key, "", alice); string(a.body) != "uploaded" {
			t.Errorf("key %s: %s %s", key, a.Status, a.body)
		}
	}
	for p := range 4 { // these look like lines of the upload in the format of earlier releases
		produce(t, n, fmt.Sprint("t?key=other&partition=", p), "unrelated", "Idempotency-Key: file#0")
	}
	if a := call(t, n, upload.what, lines, append(upload.headers, alice)...); strings.Count(string(a.body), `"duplicate":true`) != len(keys) {
		t.Errorf("retry: %s", a.body)
	}
}

// The largest record is the same for a user, and its batch stays within the limit.
func TestOwnerDoesNotCountTowardTheSizeLimit(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), NoSync())
	alice := loginAs(n, "alice", "admin")
	create(t, n, `{"name":"t","partitions":1,"configs":{"max.message.bytes":"300"}}`)
	for _, w := range []namedWrite{
		{"record", "POST /v1/topics/t/records", "%s", []string{"Idempotency-Key: 1"}},
		{"upload", "POST /v1/topics/t/batches", `{"value":"%s"}`, []string{"Idempotency-Key: 2", ndjsonLines}},
	} {
		value := strings.Repeat("x", 200)
		for ; !strings.Contains(string(call(t, n, w.what, fmt.Sprintf(w.body, value), w.headers...).body), `"duplicate"`); value = value[1:] {
		}
		w.want(t, n, alice, value, true)
		w.want(t, n, alice, strings.ToUpper(value), false)
	}
}

func TestLookupWithOwnerIgnoresAnonymousTransactions(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), NoSync())
	alice := loginAs(n, "alice")
	call(t, n, "POST /v1/transactions", `{"id":"1","produce":[{"topic":"t","value":"x"}]}`, jsonType).want(t, http.StatusOK)
	call(t, n, "GET /v1/transactions/1?owner=alice", "", alice).want(t, http.StatusNotFound)
	call(t, n, "GET /v1/transactions/1?owner=ANONYMOUS", "", alice).want(t, http.StatusOK)
}
