package api_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// Each route that changes something rejects a condition or a dry run, unless it is listed here as one that
// honors it. Before you list a route, test that it does.
func TestNoChangeIgnoresAConditionOrADryRun(t *testing.T) {
	t.Parallel()
	const topic, partition = "/v1/topics/{topic}", "/v1/topics/{topic}/partitions/{partition}"
	appends := []string{"POST " + topic + "/records", "POST " + partition + "/records", "POST " + topic + "/batches", "PUT " + topic + "/keys/{key}"}
	honored := map[string][]string{
		"If-Match": append([]string{"DELETE " + topic + "/keys/{key}"}, appends...),
		"If-None-Match": append([]string{
			"PUT " + topic, "PUT /v1/users/{user}", "PUT /v1/queues/{queue}", "PUT /v1/schedules/{schedule}", "PUT /v1/mirrors/{mirror}",
		}, appends...),
		"?expect_offset": appends[:3],
		"validate_only": {
			"POST /v1/topics", "PUT " + topic, "PATCH " + topic, "PUT /v1/queues/{queue}", "PATCH /v1/queues/{queue}",
			"PUT /v1/schedules/{schedule}", "PATCH /v1/schedules/{schedule}", "PUT /v1/users/{user}/password",
			"POST " + topic + "/partitions", "PUT " + topic + "/replication",
		},
		"dry_run": {
			"PUT /v1/groups/{group}/offsets", "POST /v1/mirrors/{mirror}/promote",
			"POST /v1/cluster/elections", "POST /v1/cluster/recovery", "POST /v1/cluster/spread",
		},
	}
	changesNothing := []string{
		"POST /v1/acls/check", "POST /v1/queues/{queue}/test", "POST /v1/mirrors/{mirror}/verify", "POST /v1/storage/verify",
		"POST /v1/storage/check", "POST /registry/subjects/{subject}", "POST /registry/compatibility/subjects/{subject}/versions",
		"POST /registry/compatibility/subjects/{subject}/versions/{version}",
	}
	n := servertest.Start(t, servertest.WithSecret(t), servertest.NoSync(), servertest.WithConfig(func(c *config.Config) {
		c.ObjectStore = "file://" + t.TempDir()
	}))
	admin := header{"Authorization", n.Administrator()}
	call(t, n, "PUT /v1/topics/greetings", nil, admin).want(http.StatusCreated)
	for path, methods := range operations(t, "../openapi.yaml") {
		for method, op := range methods {
			route := method + " " + path
			if method == http.MethodGet || method == http.MethodHead || slices.Contains(changesNothing, route) {
				continue
			}
			target, _, _ := strings.Cut(strings.NewReplacer("{id}", "t", "{token}", "t").Replace(fill(path, op)), "?")
			rejects := func(safeguard, query, body string, headers ...header) {
				if slices.Contains(honored[safeguard], route) {
					return
				}
				if strings.HasSuffix(path, partition+"/restore/upload") {
					query = cmp.Or(query, "?") + "&topic_id=1"
				}
				a := bad(t, n, method+" "+target+query, []byte(body), append(headers, admin, asJSON)...)
				if a.StatusCode != http.StatusBadRequest || !strings.Contains(string(a.body), strings.TrimPrefix(safeguard, "?")) {
					t.Errorf("%s with %s: %d %s", route, safeguard, a.StatusCode, a.body)
				}
			}
			_, body := example(t, op)
			body = cmp.Or(body, "{}")
			rejects("If-Match", "", body, header{"If-Match", `"7"`})
			rejects("If-None-Match", "", body, header{"If-None-Match", "*"})
			rejects("If-Unmodified-Since", "", body, header{"If-Unmodified-Since", "Thu, 01 Jan 2015 00:00:00 GMT"})
			_, takesJSON := op.RequestBody.Content["application/json"]
			_, takesPatch := op.RequestBody.Content["application/merge-patch+json"]
			isData := len(op.RequestBody.Content) > 0 && !takesJSON && !takesPatch && !strings.HasPrefix(path, "/registry") ||
				slices.Contains(appends, route) && !strings.HasSuffix(path, "/batches")
			for name, value := range map[string]string{"validate_only": "true", "dry_run": "true", "dryRun": `"All"`, "expect_offset": "7"} {
				rejects("?"+name, "?"+name+"="+strings.Trim(value, `"`), body)
				if !isData {
					rejects(name, "", fmt.Sprintf(`{%q:%s}`, name, value))
				}
			}
		}
	}
}

func TestRegistryAppliesNoDryRun(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.NoSync())
	const register, schema = "POST /registry/subjects/s/versions", `"schema":"{\"type\":\"enum\",\"name\":\"dry_run\",\"symbols\":[\"a\"]}"`
	key := header{"Idempotency-Key", "k"}
	if a := bad(t, n, register, []byte(`{`+schema+`,"validate_only":true}`), asJSON, key).want(http.StatusBadRequest); !strings.Contains(string(a.body), "/compatibility/") {
		t.Errorf("the error names no alternative: %s", a.body)
	}
	call(t, n, "GET /registry/subjects/s/versions", nil).want(http.StatusNotFound)
	bad(t, n, register+"?validate_only=false&unknown=1", []byte(`{`+schema+`,"validate_only":false,"unknown":1}`), asJSON, key).want(http.StatusOK)
	bad(t, n, "DELETE /registry/subjects/s?dry-run", nil).want(http.StatusBadRequest)
	bad(t, n, "DELETE /registry/subjects/s", []byte(`{"validate_only":false}`), asJSON).want(http.StatusOK)
}

func TestPutCreatesOnlyIfAbsent(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.NoSync())
	admin := header{"Authorization", n.Administrator()}
	for _, put := range []string{"PUT /v1/topics/t", "PUT /v1/users/u"} {
		call(t, n, put, nil, admin, header{"If-None-Match", `"1"`}).problem(http.StatusBadRequest, "invalid_parameter")
		call(t, n, put, nil, admin, header{"If-None-Match", "*"}).want(http.StatusCreated)
		call(t, n, put, nil, admin, header{"If-None-Match", "*"}).want(http.StatusConflict)
	}
	call(t, n, "PUT /v1/topics/t", nil, admin).want(http.StatusOK)
}

func TestAppendHonorsIfMatch(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.NoSync())
	absent, text := header{"If-None-Match", "*"}, header{"Content-Type", "text/plain"}
	match := func(tags string) header { return header{"If-Match", tags} }
	for _, policy := range []string{"delete", "compact"} {
		for i, path := range []string{"/records?key=k", "/partitions/2/records?key=k", "/batches?key=k"} {
			topic := fmt.Sprint(policy, i)
			create(t, n, fmt.Sprintf(`{"name":%q,"partitions":3,"configs":{"cleanup.policy":%q}}`, topic, policy))
			stored := 0
			for _, step := range []struct {
				condition header
				holds     bool
			}{
				{match("*"), false}, {match(`"0"`), false}, {absent, true}, {absent, false}, {match(`"0"`), true}, {match(`"0"`), false},
				{match(`W/"1"`), false}, {match(`"7", "1"`), true}, {match("*"), true}, {match(`"3-gzip"`), true},
			} {
				a := call(t, n, "POST /v1/topics/"+topic+path, []byte("v"), text, step.condition)
				if step.holds {
					if stored++; a.StatusCode >= http.StatusMultipleChoices {
						t.Fatalf("%s%s with %s: %s", topic, path, step.condition, a.body)
					}
				} else if p := a.problem(http.StatusPreconditionFailed, "key_precondition"); *p.CurrentOffset != int64(stored-1) || !strings.Contains(p.Detail, step.condition[0]) {
					t.Errorf("%s%s with %s after %d records: %s", topic, path, step.condition, stored, a.body)
				}
			}
		}
	}

	const post = "POST /v1/topics/compact0/records?key=k"
	tombstone := call(t, n, "DELETE /v1/topics/compact0/keys/k", nil).want(http.StatusNoContent).Header.Get("Log-Offset")
	call(t, n, post, []byte("v"), match("*")).want(http.StatusPreconditionFailed)
	call(t, n, post, []byte("v"), match(`"`+tombstone+`"`)).want(http.StatusPreconditionFailed)
	for i, condition := range []header{absent, match(`"7"`)} {
		key := header{"Idempotency-Key", fmt.Sprint(i)}
		if i > 0 {
			call(t, n, post, []byte("v")).want(http.StatusCreated)
		}
		call(t, n, post, []byte("v"), condition, key).want(http.StatusCreated)
		call(t, n, post, []byte("v"), condition, key).want(http.StatusOK)
	}

	call(t, n, "POST /v1/topics/new/records?key=k", []byte("v"), match("*")).want(http.StatusPreconditionFailed)
	call(t, n, "GET /v1/topics/new", nil).want(http.StatusNotFound)
	call(t, n, "POST /v1/topics/new/records?key=k", []byte("v"), absent).want(http.StatusCreated)
	call(t, n, "POST /v1/topics/new/records", []byte("v"), absent).problem(http.StatusBadRequest, "invalid_parameter")
	call(t, n, "POST /v1/topics/new/records?key=k&expect_key_offset=0", []byte("v"), match(`"0"`)).problem(http.StatusBadRequest, "invalid_parameter")
	call(t, n, "POST /v1/topics/new/batches", []byte(`{"records":[{"key":"a","value":1},{"key":"b","value":1}]}`), asJSON, absent).
		problem(http.StatusBadRequest, "invalid_field")

	var signed struct{ Path string }
	call(t, n, "POST /v1/signed-urls", []byte(`{"topic":"new","operation":"write"}`), asJSON).want(http.StatusCreated).decode(&signed)
	bad(t, n, "POST "+signed.Path+"&key=k", []byte("v"), match(`"0"`)).problem(http.StatusBadRequest, "invalid_parameter")
}

func TestOneOfConcurrentConditionalAppendsWins(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.NoSync())
	create(t, n, `{"name":"t","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	for _, condition := range []header{{"If-None-Match", "*"}, {"If-Match", `"0"`}, {"If-Match", `"1"`}} {
		var writers sync.WaitGroup
		var won, lost atomic.Int32
		for range 8 {
			writers.Go(func() {
				switch call(t, n, "POST /v1/topics/t/records?key=k", []byte("v"), condition).StatusCode {
				case http.StatusCreated:
					won.Add(1)
				case http.StatusPreconditionFailed:
					lost.Add(1)
				}
			})
		}
		if writers.Wait(); won.Load() != 1 || lost.Load() != 7 {
			t.Errorf("%s: %d appends were stored, and %d got 412", condition, won.Load(), lost.Load())
		}
	}
}

func TestForwardedAppendHonorsIfMatch(t *testing.T) {
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.NoSync())
	for _, policy := range []string{"delete", "compact"} {
		create(t, c.Nodes[0], fmt.Sprintf(`{"name":%q,"partitions":1,"configs":{"cleanup.policy":%[1]q}}`, policy))
		post := "POST /v1/topics/" + policy + "/records?key=k"
		call(t, c.Nodes[0], post, []byte("v"), header{"If-None-Match", "*"}).want(http.StatusCreated)
		for i, n := range c.Nodes {
			match := header{"If-Match", fmt.Sprintf(`"%d"`, i)}
			call(t, n, post+"&acks=none", []byte("v"), match).want(http.StatusAccepted)
			if p := call(t, n, post, []byte("v"), match).problem(http.StatusPreconditionFailed, "key_precondition"); *p.CurrentOffset != int64(i+1) {
				t.Errorf("%s at node %d: %s", policy, i+1, p.Detail)
			}
		}
	}
}
