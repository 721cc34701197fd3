package servertest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
)

func TestQueueFilterReportsFailuresAfterItHasWorked(t *testing.T) {
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`json.type == "paid"`))
	write := func(line string, count int) queue.PartitionStatus {
		call(t, n, "POST /v1/topics/jobs/batches", strings.Repeat(line+"\n", count), "Content-Type: text/plain").want(t, http.StatusOK)
		return q.await(queue.Counts{})
	}
	write(`{"type":"open","note":"`+strings.Repeat("x", 1000)+`"}`, 1100) // enough to start the prefilter
	if s := write(`{"kind":"open"}`, 1000); !strings.Contains(s.FilterError, "json has no type") {
		t.Errorf("after the field was renamed: %+v", s)
	}
	if s := write(`{"type":"open"}`, 1); s.FilterError != "" {
		t.Errorf("after it was restored: %+v", s)
	}
}

const schemaWithA = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`

func TestJobsWhoseSchemaIsDeleted(t *testing.T) {
	for name, c := range map[string]struct{ where, want string }{
		"selected": {`json.a == 1`, "waiting 0"},
		"skipped":  {`!value.contains('a')`, "done 0"},
	} {
		t.Run(name, func(t *testing.T) {
			n := startJobQueue(t, `,"where":"`+c.where+`"`)
			produce(t, n, "jobs", withSchemaID(addVersion(t, n, "jobs-value", schema.Avro, schemaWithA), "\x02"))
			call(t, n, "GET /v1/queues/work", "").want(t, http.StatusOK) // examines the record
			call(t, n, "DELETE /registry/subjects/jobs-value", "").want(t, http.StatusOK)
			call(t, n, "DELETE /registry/subjects/jobs-value?permanent=true", "").want(t, http.StatusOK)
			produce(t, n, "jobs", "\x00\x00\x00\x00\x01a") // makes the filter notice the deletion
			call(t, n, "GET /v1/queues/work", "").want(t, http.StatusOK)
			wantJobs(t, n, map[string]string{"0/0": c.want})
		})
	}
}

func TestAcceptedJobStaysAcceptedWhenItsSchemaIsRegistered(t *testing.T) {
	n := startJobQueue(t, `,"where":"!value.contains('a')"`)
	produce(t, n, "jobs", "\x00\x00\x00\x00\x01\x02")
	acceptJobs(t, n, storedReceive(t, n, 1))
	addVersion(t, n, "jobs-value", schema.Avro, schemaWithA)
	produce(t, n, "jobs", "next")
	storedReceive(t, n, 1)
	wantJobs(t, n, map[string]string{"0/0": "accepted 1"})
}

func TestLateAcceptInAPausedQueueKeepsOutcomes(t *testing.T) {
	n := startJobQueue(t, `,"where":"value == 'yes'"`)
	produce(t, n, "jobs", "no")
	produce(t, n, "jobs", "yes")
	acceptJobs(t, n, storedReceive(t, n, 1))
	call(t, n, "POST /v1/topics/jobs/batches", "yes\nno\n", "Content-Type: text/plain").want(t, http.StatusOK)
	held := storedReceive(t, n, 1)
	call(t, n, "PATCH /v1/queues/work", `{"paused":true}`, jsonType).want(t, http.StatusOK)
	n.Restart()
	acceptJobs(t, n, held)
	wantJobs(t, n, map[string]string{"0/0": "skipped 0", "0/1": "accepted 1", "0/2": "accepted 1"})
}

func acceptJobs(t *testing.T, n *Node, jobs map[string]storedJob) {
	t.Helper()
	for _, job := range jobs {
		storedAck(t, n, `{"accept":[%q]}`, job.Receipt)
	}
}
