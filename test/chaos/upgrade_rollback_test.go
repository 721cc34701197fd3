package chaos

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// await fails the test unless done returns nil in time.
func (o *oldCluster) await(done func() error) {
	o.t.Helper()
	if err := Await(o.ctx, done); err != nil {
		o.t.Fatalf("%v\n%s", err, o.cluster.Logs())
	}
}

// expectRetention waits until the nodes report a topic's effective retention.ms.
func (o *oldCluster) expectRetention(topic, want string, nodes ...*Member) {
	o.t.Helper()
	for _, m := range nodes {
		o.await(func() error {
			var described struct {
				Configs []struct{ Name, Value string } `json:"effective_configs"`
			}
			err := o.cluster.Get(o.ctx, m, "/v1/topics/"+topic, &described)
			for _, c := range described.Configs {
				if c.Name == "retention.ms" && c.Value == want {
					return nil
				}
			}
			return fmt.Errorf("node %d: %s should have retention.ms=%s: %v %v", m.ID, topic, want, described, err)
		})
	}
}

// expectLogStart waits until a topic's first partition starts at an offset.
func (o *oldCluster) expectLogStart(topic string, want int64) {
	o.t.Helper()
	o.await(func() error {
		parts, err := o.cluster.Partitions(o.ctx, o.cluster.Members[0], topic)
		if err == nil && parts[0].LogStart != want {
			err = fmt.Errorf("%s starts at %d, want %d", topic, parts[0].LogStart, want)
		}
		return err
	})
}

// queueWithSchemas creates a queue. Each call of the result registers a schema through a node and
// passes a job through the queue, and fails if an earlier schema or acknowledgement was lost.
func (o *oldCluster) queueWithSchemas() func(*Member) {
	t, first := o.t, o.cluster.Members[0]
	createTopic(t, first.URL, `{"name":"jobs","partitions":1,"replication_factor":3}`)
	talk(t, first, "PUT /v1/queues/work", `{"topics":["jobs"]}`, nil)
	round := 0
	return func(m *Member) {
		t.Helper()
		round++
		var registered struct{ ID int }
		schema := fmt.Sprintf(`{"type":"fixed","name":"f","size":%d}`, round)
		talk(t, m, fmt.Sprintf("POST /registry/subjects/s%d/versions", round), fmt.Sprintf(`{"schema":%q}`, schema), &registered)
		talk(t, m, "POST /v1/topics/jobs/records", fmt.Sprint(round), nil)
		if job := acceptOne(t, m); registered.ID != round || job != fmt.Sprint(round) {
			t.Errorf("round %d, node %d: schema id %d, job %s", round, m.ID, registered.ID, job)
		}
	}
}

// Under load, two of three nodes are upgraded and rolled back, one after a crash and
// one after a clean stop; then all are upgraded. No acknowledged record is lost, and
// zero retention keeps the meaning it had in the earlier release. Queues and schemas keep
// working if that release has them.
func TestUpgradeWithRollback(t *testing.T) {
	prepareUpgrade(t)
	for _, release := range []string{firstRelease, secondRelease, thirdRelease, fourthRelease, fifthRelease} {
		t.Run(release, func(t *testing.T) { upgradeWithRollback(t, release) })
	}
}

func upgradeWithRollback(t *testing.T, release string) {
	o := startOld(t, release, "--retention-check-interval", "200ms")
	c := o.cluster
	one, two, three := c.Members[0], c.Members[1], c.Members[2]
	zeroTopic := func(m *Member, name string) {
		createTopic(t, m.URL, `{"name":"`+name+`","replication_factor":3,"configs":{"retention.ms":"0"}}`)
		talk(t, m, "POST /v1/topics/"+name+"/records", "1", nil)
	}
	topics := []string{"t", "backfilled", "ledger"}
	for _, name := range topics {
		createTopic(t, one.URL, `{"name":"`+name+`","partitions":3,"replication_factor":3}`)
	}
	// write stores retry state, and a transaction if the release has them. Called
	// again with the same id, it must store nothing.
	write := func(m *Member, id string) {
		if release == firstRelease {
			talk(t, m, "POST /v1/topics/ledger/records?partition=0", "1", nil, "Idempotency-Key: "+id)
			return
		}
		talk(t, m, "POST /v1/transactions", `{"id":"`+id+`","produce":[{"topic":"ledger","partition":0,"value":"1"}]}`, nil)
	}
	write(one, "before") // a transaction also waits until the version is agreed
	zeroTopic(one, "zero")
	useFeatures := func(*Member) {}
	if release != firstRelease && release != secondRelease {
		useFeatures = o.queueWithSchemas()
		topics = append(topics, "jobs")
	}
	useFeatures(one)
	zeroMeans, zeroStart := "0", int64(1)
	if release == firstRelease {
		zeroMeans, zeroStart = "-1", 0
	}
	load := &Polite{Load: NewLoad("t", 3, 2)}
	load.Load.Target(c.URLs()...)
	defer load.Load.client.CloseIdleConnections()
	stopLoad := begin(t, load.Run)

	o.renew(one, topics...)
	o.renew(two, topics...)
	zeroTopic(one, "zero-via-new")
	zeroTopic(three, "zero-via-old")
	zeros := []string{"zero", "zero-via-new", "zero-via-old"}
	for _, name := range zeros {
		o.expectRetention(name, zeroMeans, one, two)
	}
	write(one, "mixed")
	useFeatures(one)
	useFeatures(three)
	// A record older than its topic's retention is what needs checkpoint version 2.
	old := time.Now().AddDate(0, -1, 0).UnixMilli()
	talk(t, one, "POST /v1/topics/backfilled/records?partition=0", "1", nil)
	talk(t, one, fmt.Sprintf("POST /v1/topics/backfilled/records?partition=0&timestamp=%d", old), "2", nil)

	o.restart(one, c.bin, topics...)
	c.Kill(two)
	o.restart(two, c.bin, topics...)
	write(one, "mixed")
	useFeatures(two)
	talk(t, one, "PATCH /v1/topics/zero-via-new", `{"configs":{"segment.ms":"3600000"}}`, nil,
		"Content-Type: application/merge-patch+json")

	for _, m := range c.Members {
		o.renew(m, topics...)
	}
	stopLoad()
	write(two, "before")
	useFeatures(three)
	zeroTopic(three, "zero-after")
	o.expectRetention("zero-after", "0", c.Members...)
	o.expectLogStart("zero-after", 1)
	for _, name := range zeros {
		o.expectRetention(name, zeroMeans, c.Members...)
		o.expectLogStart(name, zeroStart)
	}
	for _, name := range []string{"ledger", "backfilled"} {
		var page struct{ Records []struct{ Offset int64 } }
		talk(t, one, "GET /v1/topics/"+name+"/partitions/0/records?offset=0", "", &page)
		if len(page.Records) != 2 {
			t.Errorf("%s has records at %v, want two", name, page.Records)
		}
	}
	if records, faults := Check(load.Load, one.URL); records == 0 || len(faults) > 0 {
		t.Errorf("%d records:\n%s\n%s", records, strings.Join(faults, "\n"), c.Logs())
	}
}
