package servertest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

func withLoopbackSources() Option {
	return WithConfig(func(c *config.Config) { c.MirrorAllow = []string{"127.0.0.1"} })
}

// readOnlyTopic is the compacted topic t, which the mirror m copies to a node.
type readOnlyTopic struct {
	t              *testing.T
	source, target *Node
	copied         []string
}

func startReadOnlyTopic(t *testing.T) *readOnlyTopic {
	t.Helper()
	r := &readOnlyTopic{t: t, source: Start(t), target: Start(t, withLoopbackSources())}
	create(t, r.source, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	call(t, r.target, "PUT /v1/mirrors/m", fmt.Sprintf(`{"source":[%q],"topics":["t"]}`, r.source.Kafka), jsonType).want(t, http.StatusCreated)
	r.checkCopying()
	return r
}

// checkCopying fails if anything but the source's records has taken an offset.
func (r *readOnlyTopic) checkCopying() {
	r.t.Helper()
	value := fmt.Sprint("v", len(r.copied))
	r.copied = append(r.copied, value)
	produce(r.t, r.source, "t?key="+value, value)
	wait.Until(r.t, "the copy of "+value, func() bool {
		return call(r.t, r.target, "GET /v1/topics/t/keys/"+value, "").StatusCode == http.StatusOK
	})
	if page := read(r.t, r.target, "t", 0, "offset=0"); page.values() != strings.Join(r.copied, " ") || page.HighWatermark != int64(len(r.copied)) {
		r.t.Errorf("the copy has %+v, want %v", page, r.copied)
	}
}

func TestMirroredTopicRejectsHTTPChanges(t *testing.T) {
	parallel(t)
	r := startReadOnlyTopic(t)
	n := r.target
	create(t, n, `{"name":"local"}`)
	batch := batchOfValues(record.CodecNone, "x")
	const text, lines, patch = "Content-Type: text/plain", "Content-Type: application/x-ndjson", "Content-Type: application/merge-patch+json"
	for _, c := range []struct{ request, body, contentType string }{
		{"POST /v1/topics/t/records?key=k", "x", text},
		{"POST /v1/topics/t/records?key=k&acks=none", "x", text},
		{"POST /v1/topics/t/partitions/0/records?key=k", "x", text},
		{"POST /v1/topics/t/batches", `{"records":[{"key":"k","value":"x"}]}`, jsonType},
		{"POST /v1/topics/t/batches", `{"key":"k","value":"x"}` + "\n", lines},
		{"POST /v1/topics/t/batches?key=k", "x\ny\n", text},
		{"POST /v1/topics/t/batches?key=k&format=value", `{"a":1}`, lines},
		{"POST /v1/topics/t/batches?partition=0", string(batch), "Content-Type: application/vnd.kafka.recordbatch.v2"},
		{"PUT /v1/topics/t/keys/k", "x", text},
		{"DELETE /v1/topics/t/keys/v0", "", text},
		{"PUT /v1/topics/t/partitions/0/fence", `{"token":"mine"}`, jsonType},
		{"POST /v1/transactions", `{"produce":[{"topic":"local","value":"x"},{"topic":"t","key":"k","value":"x"}]}`, jsonType},
		{"POST /v1/topics/t/partitions", `{"count":2,"force":true}`, jsonType},
		{"PATCH /v1/topics/t", `{"configs":{"retention.ms":"1000"}}`, patch},
		{"PATCH /v1/topics/t", `{"configs":{"chronik.mirror":null}}`, patch},
	} {
		a := call(t, n, c.request, c.body, c.contentType)
		for _, want := range []string{`"code":"mirrored_topic"`, `"retryable":false`, `"outcome":"not_applied"`} {
			if a.StatusCode != http.StatusConflict || !strings.Contains(string(a.body), want) {
				t.Errorf("%s with %s: want 409 and %s, got %s: %s", c.request, c.contentType, want, a.Status, a.body)
				break
			}
		}
	}
	if page := read(t, n, "local", 0, "offset=0"); page.HighWatermark != 0 {
		t.Errorf("the rejected transaction wrote to its other topic: %+v", page)
	}
	r.checkCopying()
}

func TestMirroredTopicRejectsKafkaChanges(t *testing.T) {
	parallel(t)
	r := startReadOnlyTopic(t)
	ctx, nodes := t.Context(), []*Node{r.target}
	cl := kafkaClient(t, nodes)
	rejected := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("%s: %v", what, err)
		}
	}
	rejected("Produce", cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte("k")}).FirstErr())
	const topic = kmsg.ConfigResourceTypeTopic
	for _, validate := range []bool{true, false} {
		grown, err := (&kmsg.CreatePartitionsRequest{
			ValidateOnly: validate, TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}},
		}).RequestWith(ctx, cl)
		r.target.must(err)
		rejected(fmt.Sprint("CreatePartitions, validate_only=", validate), kerr.ErrorForCode(grown.Topics[0].ErrorCode))
		reset, err := (&kmsg.AlterConfigsRequest{
			ValidateOnly: validate, Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t"}},
		}).RequestWith(ctx, cl)
		r.target.must(err)
		rejected(fmt.Sprint("AlterConfigs, validate_only=", validate), kerr.ErrorForCode(reset.Resources[0].ErrorCode))
		altered, err := (&kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validate, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: topic, ResourceName: "t",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1000")}},
		}}}).RequestWith(ctx, cl)
		r.target.must(err)
		rejected(fmt.Sprint("IncrementalAlterConfigs, validate_only=", validate), kerr.ErrorForCode(altered.Resources[0].ErrorCode))
	}
	described, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: topic, ResourceName: "t", ConfigNames: []string{topicconfig.Mirror}},
	}}).RequestWith(ctx, cl)
	r.target.must(err)
	if c := described.Resources[0].Configs; len(c) != 1 || *c[0].Value != "m" || !c[0].ReadOnly {
		t.Errorf("DescribeConfigs: %+v", c)
	}

	create(t, r.target, `{"name":"local"}`)
	tx := kafkaClient(t, nodes, kgo.TransactionalID("tx"))
	r.target.must(tx.BeginTransaction())
	r.target.must(tx.ProduceSync(ctx, &kgo.Record{Topic: "local", Value: []byte("aborted")}).FirstErr())
	rejected("Produce in a transaction", tx.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte("k")}).FirstErr())
	r.target.must(tx.EndTransaction(ctx, kgo.TryAbort))
	// The next transaction can start only after all markers of the abort.
	r.target.must(transactRecords(ctx, tx, kgo.TryCommit, &kgo.Record{Topic: "local", Value: []byte("committed")}))
	wait.Until(t, "only the second transaction is visible", func() bool {
		return read(t, r.target, "local", 0, "offset=0&isolation=read_committed").values() == "committed"
	})
	r.checkCopying()
}

func TestDeadLettersWaitForThePromotionOfTheirTopic(t *testing.T) {
	parallel(t)
	source, n := Start(t), Start(t, withLoopbackSources())
	create(t, source, `{"name":"dead"}`)
	produce(t, n, "jobs", "job")
	const settings = `{"topics":["jobs"],"dead_letter_topic":"dead"}`
	call(t, n, "PUT /v1/queues/q", settings, jsonType).want(t, http.StatusCreated)
	call(t, n, "PUT /v1/mirrors/m", fmt.Sprintf(`{"source":[%q],"topics":["dead"],"adopt":true}`, source.Kafka), jsonType).want(t, http.StatusCreated)
	wait.Until(t, "the adoption", func() bool {
		topic, err := n.Broker.Topic("dead")
		return err == nil && topic.CheckNotMirrored() != nil
	})
	if a := call(t, n, "PUT /v1/queues/other", settings, jsonType); a.code(t) != "invalid_queue" || !strings.Contains(string(a.body), "mirror m") {
		t.Errorf("a new queue: %s", a.body)
	}

	var page struct{ Records []struct{ Receipt string } }
	call(t, n, "POST /v1/queues/q/receive", `{"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &page)
	call(t, n, "POST /v1/queues/q/ack", fmt.Sprintf(`{"reject":[{"receipt":%q}]}`, page.Records[0].Receipt), jsonType).want(t, http.StatusOK)
	wait.Until(t, "the queue reports the held letter", func() bool {
		return strings.Contains(string(call(t, n, "GET /v1/queues/q", "").body), "read-only mirror")
	})
	call(t, n, "POST /v1/mirrors/m/promote", `{"force":true}`, jsonType).want(t, http.StatusAccepted)
	wait.Until(t, "the dead letter", func() bool { return read(t, n, "dead", 0, "offset=0").values() == "job" })
}

func TestMirrorRequestsAreAuthorizedAndAudited(t *testing.T) {
	parallel(t)
	source, n := Start(t), Start(t, withLoopbackSources(), WithSecret(t))
	admin, reader := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("reader")
	s, root := n.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}
	n.must(s.Enforce(t.Context(), root, true))
	produce(t, source, "t", "v")
	settings := fmt.Sprintf(`{"source":[%q],"topics":["t"],"schemas":%q,"schemas_user":"u","schemas_password":"hunter2","allow_plaintext":true}`,
		source.Kafka, source.URL+"/registry")
	call(t, n, "GET /v1/mirrors", "", reader).want(t, http.StatusForbidden)
	cluster := auth.Pattern{Type: auth.Cluster, Name: auth.TheCluster().Name, Kind: auth.Literal}
	n.must(s.AddACL(t.Context(), root, auth.ACL{Pattern: cluster, Principal: "User:reader", Host: "*", Operation: auth.All}))
	await := func(path, who, want string) {
		t.Helper()
		wait.Until(t, path+" has "+want, func() bool {
			body := string(call(t, n, "GET "+path, "", who).body)
			if strings.Contains(body, "hunter2") {
				t.Fatalf("%s has the password: %s", path, body)
			}
			return strings.Contains(body, want)
		})
	}
	for _, c := range []struct{ request, body, audit, then string }{
		{"PUT /v1/mirrors/m", settings, "create mirror", `"local_end":1`},
		{"PUT /v1/mirrors/m", settings, "schemas_password=(set)", `"schemas_user":"u"`},
		{"POST /v1/mirrors/m/pause", `{}`, "pause mirror", `"state":"paused"`},
		{"POST /v1/mirrors/m/resume", `{"skip_gap":true}`, "skip_gap=true", `"state":"mirroring"`},
		{"POST /v1/mirrors/m/verify", `{"topics":["t"]}`, "verify mirror", `"state":"mirroring"`},
		{"POST /v1/mirrors/m/promote", `{"force":true}`, "force=true", `"state":"complete"`},
		{"DELETE /v1/mirrors/m", "", "delete mirror", "unknown_mirror"},
	} {
		call(t, n, c.request, c.body, jsonType, reader).want(t, http.StatusForbidden)
		if a := call(t, n, c.request, c.body, jsonType, admin); a.StatusCode >= http.StatusBadRequest {
			t.Fatalf("%s: %s", c.request, a.body)
		}
		await("/v1/mirrors/m", reader, c.then)
		await("/v1/topics/"+server.AuditTopic+"/records?from=earliest&limit=1000", admin, c.audit)
	}
}
