package endurance

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/txn"
)

// workload repeats one operation, each time with a new id.
type workload struct {
	name string
	// scaled and real are the operations per round. The first third of the rounds reaches
	// the workload's limit, and the others pass it twice.
	scaled, real int
	// fills is set if the workload must be rejected with errFull at its limit. All others must succeed.
	fills bool
	// serial is set if concurrent operations would conflict.
	serial bool
	run    func(c *client, id string) error
}

func workloads() []workload {
	return []workload{
		{name: "producer names", scaled: 700, real: 45_000, fills: true, run: writeAsProducer},
		{name: "groups", scaled: 150, real: 11_000, fills: true, run: commitOffsets},
		{name: "transactional ids", scaled: 750, real: 18_000, fills: true, run: initTransactions},
		{name: "HTTP transaction ids", scaled: 2 * scaledWindow, real: 5_500, run: transact},
		{name: "idempotency keys", scaled: 2 * scaledWindow, real: 27_000, run: writeWithKey},
		{name: "batch keys", scaled: 2 * scaledWindow, real: 1_500, run: writeBatchWithKey},
		{name: "record keys", scaled: 1, real: 550, run: writeRecordKeys},
		{name: "delayed jobs", scaled: 12, real: 30, serial: true, run: passDelayedJobs},
		{name: "fetch sessions", scaled: 350, real: 350, run: openFetchSession},
		{name: "tokens", scaled: 4, real: 400, serial: true, run: createToken},
		{name: "administrative keys", scaled: 10, real: 1_100, serial: true, run: func(c *client, id string) error {
			return c.do("POST /v1/cluster/elections", `{"topic":"events"}`, "Idempotency-Key", id)
		}},
		{name: "large metadata changes", scaled: 2, real: 2_000, serial: true, run: replaceSchedule},
		{name: "no-op requests", scaled: 30, real: 17_000, run: func(c *client, _ string) error {
			return c.do("POST /v1/cluster/elections", `{"topic":"events"}`)
		}},
		{name: "deleted resources", scaled: 3, real: 100, run: createAndDelete},
	}
}

const (
	eventPartitions = 3
	// scaledWindow replaces the limits of the windows that evict their oldest entry.
	scaledWindow = 16
)

func createResources(c *client) error {
	const retention = `"configs":{"retention.bytes":"2097152","segment.bytes":"1048576"}`
	return c.doAll(
		"PUT /v1/topics/events", fmt.Sprintf(`{"partitions":%d,%s}`, eventPartitions, retention),
		"PUT /v1/topics/state", `{"configs":{"cleanup.policy":"compact"}}`,
		"PUT /v1/topics/jobs", `{"configs":{"retention.ms":"-1"}}`,
		"PUT /v1/queues/workers", `{"topics":["jobs"]}`,
	)
}

func writeAsProducer(c *client, id string) error {
	return c.do("POST /v1/topics/events/records?partition=0", "v", "Producer-Id", id, "Producer-Epoch", "0", "Producer-Seq", "0")
}

func commitOffsets(c *client, id string) error {
	return c.do("PUT /v1/groups/"+id+"/offsets", `{"topic":"events","to":"latest"}`)
}

func initTransactions(c *client, id string) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = new(id+c.padding), 10_000
	resp, err := req.RequestWith(c.ctx, c.kafka)
	switch {
	case err != nil:
		return err
	case resp.ErrorCode == kerr.PolicyViolation.Code:
		return errFull
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// transact uses ids of one coordinator partition, because the limit applies to each.
func transact(c *client, id string) error {
	name := id
	for i := 0; txn.PartitionOf(name, 50) != 0; i++ {
		name = fmt.Sprint(id, "-", i)
	}
	return c.do("POST /v1/transactions", `{"id":"`+name+`","produce":[{"topic":"events","value":"v"}]}`)
}

func writeWithKey(c *client, id string) error {
	return c.do("POST /v1/topics/events/records?partition=1", "v", "Idempotency-Key", id)
}

func writeBatchWithKey(c *client, id string) error {
	return c.do("POST /v1/topics/events/batches?partition=2", strings.Repeat("v\n", 1000), "Idempotency-Key", id, "Prefer", "return=minimal")
}

func writeRecordKeys(c *client, id string) error {
	var records []string
	for i := range 100 {
		records = append(records, fmt.Sprintf(`{"key":"%s-%d","value":"v"}`, id, i))
	}
	return c.doAll("POST /v1/topics/state/batches", `{"records":[`+strings.Join(records, ",")+`]}`, "GET /v1/topics/state/keys/"+id+"-0", "")
}

// passDelayedJobs adds jobs that never become due in the test, and then one that must be delivered.
func passDelayedJobs(c *client, id string) error {
	var page struct {
		Records []struct{ Value, Receipt string }
	}
	err := errors.Join(
		c.doAll("POST /v1/topics/jobs/batches?delay=300d", strings.Repeat("later\n", 1000), "POST /v1/topics/jobs/records", id),
		c.decode(&page, "POST /v1/queues/workers/receive", `{"wait_ms":20000}`),
	)
	if err != nil {
		return err
	}
	if len(page.Records) != 1 || page.Records[0].Value != id {
		return fmt.Errorf("received %v, want job %s", page.Records, id)
	}
	return c.do("POST /v1/queues/workers/ack", `{"accept":["`+page.Records[0].Receipt+`"]}`)
}

// openFetchSession abandons the session, as a consumer that crashes does.
func openFetchSession(c *client, _ string) error {
	req := kmsg.NewPtrFetchRequest()
	req.SessionEpoch = 0
	resp, err := req.RequestWith(c.ctx, c.kafka.Broker(1))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func createToken(c *client, id string) error {
	return c.do("POST /v1/tokens", `{"note":"`+id+`","expires_in_seconds":1}`)
}

// replaceSchedule fills the Raft log and Badger's tables, but does not add to the metadata.
func replaceSchedule(c *client, id string) error {
	return c.do("PUT /v1/schedules/large", `{"cron":"0 6 29 2 *","topic":"events","record":{"value":"`+id+strings.Repeat("x", 15_000)+`"}}`)
}

func createAndDelete(c *client, id string) error {
	topic, queue, schedule := " /v1/topics/"+id, " /v1/queues/q"+id, " /v1/schedules/"+id
	return c.doAll(
		"PUT"+topic, `{"partitions":2}`,
		"POST"+topic+"/records", "v",
		"PUT"+queue, `{"topics":["`+id+`"]}`,
		"POST"+queue+"/receive", `{}`,
		"PUT"+schedule, `{"cron":"0 6 * * *","topic":"`+id+`","record":{"value":"v"}}`,
		"DELETE"+schedule, "", "DELETE"+queue, "", "DELETE"+topic, "",
		"DELETE /v1/topics/q"+id+".dead", "", // a dead-letter topic outlives its queue
	)
}
