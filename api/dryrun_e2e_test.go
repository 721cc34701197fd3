package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
)

// dryRun is a change with the warnings that it must have. NAME stands for a topic and an ordered queue of that
// name. The topic has 5 records that are two hours old, and the queue has accepted 2 of them.
type dryRun struct {
	name, request, fields string
	want                  []string
}

func dryRuns() []dryRun {
	const (
		topic     = "PATCH /v1/topics/NAME"
		queue     = "PATCH /v1/queues/NAME"
		newQueue  = "PUT /v1/queues/NAME-new"
		moves     = "can go to another partition"
		reordered = `new jobs can run before those that wait now: queue "NAME" has 3 unfinished jobs`
		schedule  = `"cron":"0 1 1 1 *","topic":"NAME","record":{"value":"v"}`
	)
	return []dryRun{
		{"rename", newQueue, `"topics":["NAME"]`, []string{`will deliver 5 existing records of topic NAME, although queue "NAME" has finished or skipped 2 of them`}},
		{"filtered", newQueue, `"topics":["NAME"],"where":"key == 'k0'"`, []string{"will deliver up to 5 existing records"}},
		{"from-latest", newQueue, `"topics":["NAME"],"from":"latest"`, nil},
		{"from-recent", newQueue, `"topics":["NAME"],"from":"-1h"`, nil},
		{"from-old", newQueue, `"topics":["NAME"],"from":"-3h"`, []string{"will deliver 5 existing records"}},
		{"copy", newQueue, `"topics":["NAME"],"state_from":"NAME"`, []string{`both deliver the new jobs of topic NAME, and its 3 unfinished jobs`, "no longer keeps"}},
		{"narrow-copy", newQueue, `"topics":["NAME"],"state_from":"NAME","ordering":"key","where":"key == 'k0'","max_age_ms":60000`, []string{
			"is not paused", "has 3 unfinished jobs, and permanently skips", "waited for more than 1 minute",
		}},
		{"late-copy", queue, `"state_from":"NAME"`, []string{"state_from has an effect only on topics that are added"}},
		{"move", queue, `"from":"latest"`, []string{"does not move, and keeps its 3 unfinished jobs"}},
		{"move-back", queue, `"from":"earliest"`, []string{"does not move"}},
		{"redeploy", "PUT /v1/queues/NAME", `"topics":["NAME"],"from":"earliest","ordering":"key"`, nil},
		{"unordered", "PUT /v1/queues/NAME", `"topics":["NAME"]`, []string{"has 3 unfinished jobs, and no longer keeps the jobs of a key in order"}},
		{"removal", queue, `"topics":["empty"]`, []string{"removing topic NAME", "will not deliver 3 unfinished jobs"}},
		{"where", queue, `"where":"key == 'k0'"`, []string{"has 3 unfinished jobs, and permanently skips"}},
		{"max-age", queue, `"max_age_ms":60000`, []string{"will not deliver those that have waited for more than 1 minute"}},
		{"long-max-age", queue, `"max_age_ms":86400000`, nil},

		{"tiny-retention", topic, `"configs":{"retention.ms":"7"}`, []string{
			"keeps records for 7 milliseconds, so it can delete 5 records that it has now, out of 5 records; deletion can begin at the next retention check",
			`among those records, queue "NAME" has 3 unfinished jobs`,
		}},
		{"shorter-retention", topic, `"configs":{"retention.ms":"86400000"}`, []string{
			"keeps records for 1 day, so it can begin to delete its 5 records at 2", "retention does not wait for jobs",
		}},
		{"longer-retention", topic, `"configs":{"retention.ms":"-1"}`, nil},
		{"tiny-size", topic, `"configs":{"retention.bytes":"20"}`, []string{"more than 20 bytes, and it has 5 records with "}},
		{"large-size", topic, `"configs":{"retention.bytes":"20000000"}`, nil},
		{"compaction", topic, `"configs":{"cleanup.policy":"compact"}`, []string{"has 5 records, and compaction", "has 3 unfinished jobs"}},
		{"partitioner", topic, `"configs":{"chronik.partitioner":"crc32"}`, []string{moves, reordered}},
		{"weak-writes", topic, `"configs":{"min.insync.replicas":"1"}`, []string{"only 1 of its 3 replicas"}},
		{"fragile-writes", topic, `"configs":{"min.insync.replicas":"3"}`, []string{"rejects writes while one of its 3 replicas is down"}},
		{"capped", topic, `"configs":{"min.insync.replicas":"4","max.message.bytes":"104857600","unclean.leader.election.enable":"true"}`, []string{
			"min.insync.replicas=4 acts as 3", "acts as 67108864", "acts as false", "rejects writes",
		}},
		{"new-capped", "PUT /v1/topics/NAME-new", `"configs":{"min.insync.replicas":"4"}`, []string{"min.insync.replicas=4 acts as 3", "rejects writes"}},
		{"posted", "POST /v1/topics", `"name":"NAME-new","configs":{"min.insync.replicas":"1"}`, []string{"only 1 of its 3 replicas"}},
		{"growth", "POST /v1/topics/NAME/partitions", `"count":4`, []string{moves, reordered}},
		{"no-growth", "POST /v1/topics/NAME/partitions", `"count":2`, nil},
		{"one-replica", "PUT /v1/topics/NAME/replication", `"replication_factor":1`, []string{"will have 1 replica instead of 3"}},
		{"same-replicas", "PUT /v1/topics/NAME/replication", `"replication_factor":3`, nil},
		{"new-topic", "PUT /v1/topics/NAME-new", `"replication_factor":1,"configs":{"retention.ms":"30000"}`, []string{
			"keeps records for 30 seconds", "has one replica although the cluster has 3 nodes",
		}},

		{"new-schedule", "PUT /v1/schedules/NAME", schedule, nil},
		{"schedule", "PATCH /v1/schedules/existing", schedule, nil},
	}
}

func TestEveryDryRunWarnsLikeItsRequest(t *testing.T) {
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.WithConfig(func(c *config.Config) { c.RetentionCheckInterval = time.Hour }))
	n := c.Nodes[0]
	create(t, n, `{"name":"empty"}`)
	call(t, n, "PUT /v1/schedules/existing", []byte(`{"cron":"0 2 2 2 *","topic":"empty","record":{"value":"v"}}`), asJSON).want(http.StatusCreated)
	for _, tt := range dryRuns() {
		t.Run(tt.name, func(t *testing.T) {
			named := strings.NewReplacer("NAME", tt.name).Replace
			create(t, n, named(`{"name":"NAME","partitions":2}`))
			q := queueClient{t: t, n: n, name: tt.name}
			q.send("PUT", `{"topics":[%q],"ordering":"key","dead_letter_topic":"empty.dead"}`, tt.name).want(http.StatusCreated).wantWarnings()
			var records []string
			for i := range 5 {
				records = append(records, fmt.Sprintf(`{"key":"k%d","value":"v","partition":1,"timestamp":%d}`, i, time.Now().Add(-2*time.Hour).UnixMilli()))
			}
			call(t, n, named("POST /v1/topics/NAME/batches"), []byte(`{"records":[`+strings.Join(records, ",")+`]}`), asJSON).want(http.StatusOK)
			done := q.receive("v#1 v#1", `{"limit":2,"wait_ms":20000}`).Records
			q.ack("ok ok", `{"accept":[%q,%q]}`, done[0].Receipt, done[1].Receipt)

			state := func() (text string) {
				for _, path := range []string{"topics/NAME", "topics/NAME-new", "queues/NAME", "queues/NAME-new", "schedules/NAME", "schedules/existing"} {
					a := call(t, n, named("GET /v1/"+path), nil)
					text += a.Status + a.fields("configs", "replication_factor", "automatic_replication", "topics", "from", "where", "ordering", "max_age_ms", "cron")
				}
				return text + call(t, n, named("GET /v1/topics/NAME"), nil).fields("partitions")
			}
			want := make([]string, len(tt.want))
			for i := range want {
				want[i] = named(tt.want[i])
			}
			before, as := state(), asJSON
			if strings.HasPrefix(tt.request, "PATCH") {
				as = asPatch
			}
			trial := call(t, c.Nodes[1], named(tt.request), []byte(named("{"+tt.fields+`,"validate_only":true}`)), as).wantWarnings(want...)
			if after := state(); after != before {
				t.Errorf("the dry run changed\n%s to\n%s", before, after)
			}
			real := call(t, c.Nodes[1], named(tt.request), []byte(named("{"+tt.fields+"}")), as).wantWarnings(want...)
			if trial.fields("warnings") != real.fields("warnings") {
				t.Errorf("the dry run warns %s, and the request %s", trial.fields("warnings"), real.fields("warnings"))
			}
		})
	}
}

// A new operation with validate_only needs a row in dryRuns.
func TestDryRunsCoverEveryOperation(t *testing.T) {
	t.Parallel()
	withoutWarnings := []string{"PUT /v1/users/{user}/password"} // TestUnchangedPasswordRevokesNothing in server/chronik covers it
	spec, err := openapi3.NewLoader().LoadFromFile("gen/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	for path, item := range spec.Paths.Map() {
		for method, op := range item.Operations() {
			if op.RequestBody == nil || slices.Contains(withoutWarnings, method+" "+path) {
				continue
			}
			covered := slices.ContainsFunc(dryRuns(), func(d dryRun) bool {
				return slices.EqualFunc(strings.Split(method+" "+path, "/"), strings.Split(d.request, "/"), func(a, b string) bool { return a == b || strings.HasPrefix(a, "{") })
			})
			for _, body := range op.RequestBody.Value.Content {
				if body.Schema != nil && body.Schema.Value.Properties["validate_only"] != nil && !covered {
					t.Errorf("%s %s has no row in dryRuns", method, path)
				}
			}
		}
	}
}

func TestRenamedWorkerIsWarnedOnce(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produce(t, n, "jobs", "a", "b")
	q := queueClient{t: t, n: n, name: "workers"}
	q.send("POST /receive", `{"topics":["jobs"]}`).wantWarnings()
	q.send("POST /purge", "").want(http.StatusOK)
	q.name = "renamed"
	q.send("POST /receive", `{"topics":["jobs"]}`).wantWarnings(`queue "renamed" will deliver 2 existing records of topic jobs, although queue "workers"`)
	q.send("POST /receive", `{"topics":["jobs"]}`).wantWarnings()
}

func TestWorkerIsWarnedIfItsOldQueueMayHaveSkippedJobs(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produce(t, n, "jobs", "a", "b")
	q := queueClient{t: t, n: n, name: "printers"}
	q.send("PUT", `{"topics":["jobs"],"max_age_ms":3600000}`).want(http.StatusCreated)
	q.send("POST /purge", "").want(http.StatusOK)
	q.name = "renamed"
	q.send("POST /receive", `{"topics":["jobs"]}`).wantWarnings("will deliver 2 existing records of topic jobs, and another queue may have finished")
}

func TestStateFromRepeatsOnlyUnfinishedJobs(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]string{"a renamed queue": "", "a moved topic": `{"topics":["other"]}`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := servertest.Start(t)
			old, next := queueClient{t: t, n: n, name: "old"}, queueClient{t: t, n: n, name: "new"}
			produce(t, n, "jobs", "before")
			old.send("PUT", `{"topics":["jobs"],"from":"latest"}`).want(http.StatusCreated)
			produce(t, n, "jobs", "delayed", "accepted", "dead", "running", "canceled", "waiting")
			r := old.receive("delayed#1 accepted#1 dead#1 running#1", `{"limit":4,"wait_ms":20000}`).Records
			old.ack("ok ok ok", `{"accept":[%q],"release":[{"receipt":%q,"delay_ms":3600000}],"reject":[{"receipt":%q,"reason":"bad"}]}`,
				r[1].Receipt, r[0].Receipt, r[2].Receipt)
			old.awaitCounts(queueCounts{Waiting: 2, Locked: 1, Delayed: 1, Dead: 1})
			old.job(5, "cancel").want(http.StatusOK)
			old.send("PATCH", `{"paused":true}`).want(http.StatusOK)
			if prepare != "" {
				next.send("PUT", "%s", prepare).want(http.StatusCreated)
			}

			const settings = `{"topics":["jobs","other"],"state_from":"old"}`
			next.send("PUT", settings).wantWarnings("is still running 1 job", "has up to 1 dead or redriven job")
			old.ack("ok", `{"accept":[%q]}`, r[3].Receipt) // the copy has not disturbed the original
			old.send("DELETE", "").want(http.StatusNoContent)
			n.Restart()
			next.send("PUT", settings).want(http.StatusOK).wantWarnings()
			next.receive("running#1 waiting#1", `{"limit":10,"wait_ms":20000}`)
			next.awaitCounts(queueCounts{Locked: 2, Delayed: 1, Dead: 1})
			next.wantJob(5, "", "canceled 0")
			next.send("POST /redrive", "").wantFields("1", "redriven")
			next.receive("dead#1", `{"limit":10,"wait_ms":20000}`)
		})
	}
}

func TestOnlyAQueueThatHasRunTheJobsIsSuggested(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produce(t, n, "jobs", "eu", "us", "us")
	q := queueClient{t: t, n: n, name: "late"}
	q.send("PUT", `{"topics":["jobs"],"from":"latest"}`).want(http.StatusCreated)
	q.name = "eu"
	q.send("PUT", `{"topics":["jobs"],"where":"value == 'eu'"}`).want(http.StatusCreated)
	q.ack("ok", `{"accept":[%q]}`, q.receive("eu#1", `{"limit":3,"wait_ms":20000}`).Records[0].Receipt)
	q.send("PATCH", `{"paused":true}`).want(http.StatusOK)
	q.name = "fresh"
	q.send("PUT", `{"topics":["jobs"],"max_age_ms":3600000}`).want(http.StatusCreated)
	q.send("POST /purge", "").want(http.StatusOK)
	q.name = "us"
	const settings = `{"topics":["jobs"],"where":"value == 'us'","validate_only":true%s}`
	q.send("PUT", settings, "").wantWarnings("up to 3 existing records of topic jobs; to start after them")
	q.send("PUT", settings, `,"state_from":"eu"`).wantWarnings("will not deliver the records of topic jobs that it has skipped")
}

func TestCopyDeliversJobsThatOnlyTheDeadLettersHave(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	old, next := queueClient{t: t, n: n, name: "old"}, queueClient{t: t, n: n, name: "new"}
	produce(t, n, "jobs", "a", "b")
	old.send("PUT", `{"topics":["jobs"]}`).want(http.StatusCreated)
	old.rejectJobs(2, "bad")
	old.awaitCounts(queueCounts{Dead: 2})
	call(t, n, "DELETE /v1/topics/jobs/partitions/0/records?before=2", nil).want(http.StatusNoContent)
	old.send("PATCH", `{"paused":true}`).want(http.StatusOK)
	old.send("POST /redrive", "").wantFields("2", "redriven")

	const lost = "has up to 2 dead or redriven jobs"
	old.send("PATCH", `{"dead_letter_topic":"other","validate_only":true}`).wantWarnings(lost)
	next.send("PUT", `{"topics":["jobs"],"state_from":"old","validate_only":true}`).wantWarnings(lost)
	next.send("PUT", `{"topics":["jobs"],"state_from":"old","dead_letter_topic":"old.dead"}`).wantWarnings()
	next.receive("a#1 b#1", `{"limit":2,"wait_ms":20000}`)
}

func TestRedriveIgnoresALetterFromAnEarlierTopicOfTheName(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := queueClient{t: t, n: n}
	for _, q.name = range []string{"first", "second"} {
		produce(t, n, "jobs", q.name)
		q.send("PUT", `{"topics":["jobs"]}`).want(http.StatusCreated)
		q.rejectJobs(1, "bad")
		q.awaitCounts(queueCounts{Dead: 1})
		if q.name == "first" {
			q.send("DELETE", "").want(http.StatusNoContent)
			call(t, n, "DELETE /v1/topics/jobs", nil).want(http.StatusNoContent)
		}
	}
	call(t, n, "DELETE /v1/topics/jobs/partitions/0/records?before=1", nil).want(http.StatusNoContent)
	q.send("PATCH", `{"dead_letter_topic":"first.dead"}`).want(http.StatusOK)
	q.send("POST /redrive", "").wantFields("1", "redriven")
	q.receive("", `{}`)
	q.awaitCounts(queueCounts{Expired: 1})
}

func TestDeadLettersThatHTTPTurnsOnHaveTheirRecords(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produce(t, n, "jobs", "payload")
	_, _, err := n.Node().Queues().Configure(t.Context(), "share", func(*queue.Settings) (queue.Settings, error) {
		s := queue.Defaults("share")
		s.Topics, s.KafkaConfigs = []string{"jobs"}, map[string]string{"errors.deadletterqueue.topic.name": s.DeadLetterTopic}
		return s, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	q := queueClient{t: t, n: n, name: "share"}
	q.send("PATCH", `{"dead_letter_topic":null}`).want(http.StatusOK)
	q.send("PATCH", `{"dead_letter_topic":"mine"}`).want(http.StatusOK)
	q.rejectJobs(1, "bad")
	q.awaitCounts(queueCounts{Dead: 1})
	if got := values(firstPage(t, n, "mine")); !slices.Equal(got, []string{"payload"}) {
		t.Errorf("the letters are %q", got)
	}
}

func TestTurningDeadLettersOffKeepsTheChoiceToCopyRecords(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produce(t, n, "jobs", "payload")
	const copies = "errors.deadletterqueue.copy.record.enable"
	_, _, err := n.Node().Queues().Configure(t.Context(), "share", func(*queue.Settings) (queue.Settings, error) {
		s := queue.Defaults("share")
		s.Topics, s.KafkaConfigs = []string{"jobs"}, map[string]string{"errors.deadletterqueue.topic.name": s.DeadLetterTopic, copies: "true"}
		return s, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	q := queueClient{t: t, n: n, name: "share"}
	q.send("PATCH", `{"dead_letter_topic":null}`).want(http.StatusOK)
	if got := n.Node().Queues().List()[0].Settings.KafkaConfigs; len(got) != 1 || got[copies] != "true" {
		t.Errorf("the Kafka configs are %v", got)
	}
}

func TestStateFromKeepsTheStartOfAnUnusedQueue(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produce(t, n, "jobs", "before")
	_, _, err := n.Node().Queues().Configure(t.Context(), "share", func(*queue.Settings) (queue.Settings, error) {
		s := queue.KafkaDefaults()
		s.Topics = []string{"jobs"}
		return s, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	produce(t, n, "jobs", "after")
	next := queueClient{t: t, n: n, name: "new"}
	next.send("PUT", `{"topics":["jobs"],"state_from":"share"}`).want(http.StatusCreated)
	next.receive("after#1", `{"limit":10,"wait_ms":20000}`)
}

func TestStateFromAndWarningsRespectPermissions(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := queueClient{t: t, n: n, name: "hidden"}.as(n.Administrator())
	alice := queueClient{t: t, n: n, name: "new"}.as(n.Login("alice"))
	admin.writeJobs("", 0, 3)
	admin.send("PUT", `{"topics":["jobs"],"ordering":"key"}`).want(http.StatusCreated)
	admin.rejectJobs(1, "bad")

	grantACL(t, n, "alice", auth.AlterConfigs, auth.Topic, "jobs")
	call(t, n, "PATCH /v1/topics/jobs", []byte(`{"configs":{"retention.ms":"0"},"validate_only":true}`), append(alice.headers, asPatch)...).
		wantWarnings("can delete an unknown number of records")
	grantACL(t, n, "alice", auth.Read, auth.Topic, "jobs")
	grantACL(t, n, "alice", auth.Read, auth.Group, "new")
	const settings = `{"topics":["jobs"],"dead_letter_topic":null,%s}`
	alice.send("PUT", settings, `"validate_only":true`).wantWarnings("3 existing records of topic jobs; to start after them")
	alice.send("PUT", settings, `"state_from":"hidden"`).problem(http.StatusForbidden, "forbidden")

	admin.name = "new"
	for fields, want := range map[string]string{
		`"topics":["jobs"],"state_from":"hiden"`:   `queue "hiden" does not exist`,
		`"topics":["other"],"state_from":"hidden"`: "reads none of the added topics",
		`"topics":["jobs"],"state_from":" "`:       "is empty",
	} {
		if a := admin.send("PUT", "{%s}", fields).want(http.StatusBadRequest); !strings.Contains(a.fields("detail"), strings.ReplaceAll(want, `"`, `\"`)) {
			t.Errorf("%s: %s", fields, a.body)
		}
	}
	admin.send("GET", "").want(http.StatusNotFound)
}
