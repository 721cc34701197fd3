package servertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

// What 0.3.0 was the first to store comes back from its data directory and from its backup.
func TestOpensReleasedQueuesAndSchemas(t *testing.T) {
	eachReleasedSource(t, "4fbd93f2", func(t *testing.T, release, source string) {
		endpoint := newPushEndpoint(t).listen()
		d := openRelease(t, release, source, pushAllow(endpoint.addr))
		checkReleasedLock(t, d, keepsLocks(release, source))
		checkReleasedQueue(t, d.Node)
		checkReleasedSchemas(t, d.Node)
		checkReleasedUpload(t, d.Node)

		call(t, d.Node, "PATCH /v1/queues/hooks", `{"paused":false,"push":{"url":"http://`+endpoint.addr+`/"}}`, jsonType).
			want(t, http.StatusOK)
		produce(t, d.Node, "events", "event")
		if got := endpoint.await(1)[0]; !pushSignedBy(d.file("hooks.secret"), got) {
			t.Errorf("the webhook is not signed with the stored secret: %+v", got)
		}
	})
}

// What 0.4.0 was the first to store comes back from its data directory, its backup and its bucket.
func TestOpensReleasedSchedulesAndTiers(t *testing.T) {
	eachReleasedSource(t, "bd4177f0", func(t *testing.T, release, source string) {
		n := openRelease(t, release, source).Node
		wantTiered(t, n, "tiered", numbers(0, 20))
		for path, parts := range map[string][]string{
			"/v1/schedules/yearly":              {`"cron":"0 6 1 7 *"`, `"timezone":"Europe/Berlin"`, `{\"report\":\"sales\"}`},
			"/v1/queues/sales":                  {`"where":"json.report`, `"deliveries":100`},
			"/v1/queues/sales/jobs/reports/0/0": {`"state":"canceled"`},
		} {
			body := string(call(t, n, "GET "+path, "").want(t, http.StatusOK).body)
			for _, part := range parts {
				if !strings.Contains(body, part) {
					t.Errorf("%s lacks %s: %s", path, part, body)
				}
			}
		}
		for _, key := range []string{"checkpointed", "journaled"} {
			call(t, n, "POST /v1/topics/retried/records", key, "Idempotency-Key: "+key, "Content-Type: application/x-www-form-urlencoded").
				want(t, http.StatusOK)
		}
		wantRecords(t, n, "retried", 0, "checkpointed", "journaled")
	})
}

// checkReleasedLock receives the available jobs. The accepted jobs stay done. The locked job is delivered again if
// its lock is lost, and otherwise its receipt still renews the lock.
func checkReleasedLock(t *testing.T, d securedDir, kept bool) {
	t.Helper()
	if !kept {
		if jobs := storedReceive(t, d.Node, 2); jobs["locked"].Receipt == "" || jobs["waiting"].Delivery != 1 {
			t.Errorf("received %+v", jobs)
		}
		return
	}
	if jobs := storedReceive(t, d.Node, 1); jobs["waiting"].Delivery != 1 {
		t.Errorf("received %+v", jobs)
	}
	renewal := `{"renew":[{"receipt":` + d.file("locked.receipt") + `}]}`
	var acked struct{ Failed int }
	a := call(t, d.Node, "POST /v1/queues/work/ack", renewal, jsonType).want(t, http.StatusOK)
	if a.decode(t, &acked); acked.Failed > 0 {
		t.Errorf("the stored lock was not renewed: %s", a.body)
	}
}

func checkReleasedQueue(t *testing.T, n *Node) {
	t.Helper()
	var q struct {
		Waiting, Locked, Delayed, Dead int
		Ordering                       string
		MaxDeliveries                  int   `json:"max_deliveries"`
		Backoff                        []int `json:"backoff_ms"`
	}
	call(t, n, "GET /v1/queues/work", "").want(t, http.StatusOK).decode(t, &q)
	const want = "{Waiting:0 Locked:2 Delayed:2 Dead:1 Ordering:key MaxDeliveries:7 Backoff:[5000 60000]}"
	if got := fmt.Sprintf("%+v", q); got != want {
		t.Errorf("the queue is %s, want %s", got, want)
	}
	if got := read(t, n, "work.dead", 0, "offset=0").values(); got != "rejected" {
		t.Errorf("dead letters: %q", got)
	}
	call(t, n, "POST /v1/queues/work/redrive", "").want(t, http.StatusOK)
	if jobs := storedReceive(t, n, 1); jobs["rejected"].Delivery != 1 {
		t.Errorf("received %+v after a redrive", jobs)
	}
}

func checkReleasedSchemas(t *testing.T, n *Node) {
	t.Helper()
	const decoded = "/partitions/0/records?offset=0&value=decoded"
	for path, parts := range map[string][]string{
		"/registry/subjects":                           {`["avro-value","invoices-value","money.proto","protobuf-value"]`},
		"/registry/subjects?deleted=true":              {`"protobuf-value","retired-value"]`},
		"/registry/subjects/avro-value/versions":       {`[1,2]`},
		"/registry/config/avro-value":                  {`"FULL"`},
		"/registry/subjects/invoices-value/versions/1": {`"id":6`, `"JSON"`},
		"/v1/topics/avro" + decoded:                    {`{"id":1}`, `{"id":2,"note":"gift"}`},
		"/v1/topics/protobuf" + decoded:                {`{"net":{"cents":250}}`},
		"/v1/topics/retired" + decoded:                 {`"json":"old"`},
	} {
		body := string(call(t, n, "GET "+path, "").want(t, http.StatusOK).body)
		for _, part := range parts {
			if !strings.Contains(body, part) {
				t.Errorf("%s lacks %s: %s", path, part, body)
			}
		}
	}
	// A stored schema keeps its id, and the id of a permanently deleted one is not used again.
	for schema, want := range map[string]int{`{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`: 1, `"boolean"`: 8} {
		var registered struct{ ID int }
		call(t, n, fmt.Sprintf("POST /registry/subjects/new-%d/versions", want), fmt.Sprintf(`{"schema":%q}`, schema), jsonType).
			want(t, http.StatusOK).decode(t, &registered)
		if registered.ID != want {
			t.Errorf("%s has id %d, want %d", schema, registered.ID, want)
		}
	}
	call(t, n, "POST /v1/topics/invoices/records", `{"total":1}`, jsonType).want(t, http.StatusCreated)
	call(t, n, "POST /v1/topics/invoices/records", `{}`, jsonType).want(t, http.StatusUnprocessableEntity)
}

func checkReleasedUpload(t *testing.T, n *Node) {
	t.Helper()
	call(t, n, "POST /v1/topics/uploaded/batches", `{"value":"a"}`+"\n"+`{"value":"b"}`+"\n",
		"Content-Type: application/x-ndjson", "Idempotency-Key: upload-1").want(t, http.StatusOK)
	if got := read(t, n, "uploaded", 0, "offset=0").values(); got != "a b" {
		t.Errorf("after a retry of the upload, the topic has %q", got)
	}
	if got := effectiveConfig(t, n, "uploaded", "chronik.partitioner"); got != "crc32" {
		t.Errorf("the partitioner is %q", got)
	}
}

// releasedCluster prepares the nodes of an archive from testdata/three-nodes.bash. They advertise
// the peer addresses in their metadata, which are translated to the ones that they listen on now.
func releasedCluster(t *testing.T, archive string, racks ...string) []*Node {
	t.Helper()
	d := securedDir{t: t, files: TempDir(t)}
	unpack(t, "testdata/"+archive+".tar.gz", d.files)
	made, err := time.Parse(time.RFC3339, d.file("made"))
	if err != nil {
		t.Fatal(err)
	}
	addrs, err := loopback.New().Addresses(len(racks))
	if err != nil {
		t.Fatal(err)
	}
	current := map[string]string{}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", current[addr])
	}
	clock := WithClock(clockFrom(made.Add(2 * time.Second)))
	var nodes []*Node
	for i, rack := range racks {
		name := fmt.Sprint("node", i+1)
		stored := d.file(name + ".peer")
		current[stored] = addrs[i]
		nodes = append(nodes, prepare(t, clock, func(o *options) { o.dial = dial }, WithConfig(func(c *config.Config) {
			c.NodeID, c.Rack, c.DataDir = int32(i+1), rack, filepath.Join(d.files, name)
			c.Peer, c.PeerAdvertise = addrs[i], stored
		})))
	}
	return nodes
}

// Node 3 stays down at first, so its rack can come only from the stored metadata.
func TestOpensReleasedRacks(t *testing.T) {
	parallel(t)
	racks := []string{"eu-1a", "eu-1a", "eu-1b"}
	nodes := releasedCluster(t, "racks-4fbd93f2", racks...)
	c := &Cluster{t: t, Nodes: nodes[:2]}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	status, err := checked(t, nodes[0]).Cluster(t.Context())
	if got := fmt.Sprint(status.Racks); err != nil || got != "[{eu-1a [1 2] [1 2] true} {eu-1b [3] [3] false}]" {
		t.Errorf("the racks are %s, %v", got, err)
	}

	c.Nodes = nodes
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all nodes are alive and in sync", func() bool {
		status, err := checked(t, nodes[0]).Cluster(t.Context())
		return err == nil && status.Nodes[2].Alive && status.OfflinePartitions+status.UnderReplicatedPartitions == 0
	})
	create(t, nodes[0], `{"name":"new","partitions":4,"replication_factor":2}`)
	for p := range 4 {
		for _, topic := range []string{"spread", "new"} {
			if replicas := partitions(t, nodes[0], topic)[p].Replicas; len(replicas) != 2 || !slices.Contains(replicas, 3) {
				t.Errorf("%s/%d is not in both racks: %v", topic, p, replicas)
			}
		}
		if got := read(t, nodes[0], "spread", int32(p), "offset=0&linearizable=true").values(); got != fmt.Sprint("record ", p) {
			t.Errorf("spread/%d has %q", p, got)
		}
	}
}
