package servertest

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func documentedSchema(subject, doc string) schema.Request {
	text := fmt.Sprintf(`{"type":"record","name":"R","doc":%q,"fields":[{"name":"n","type":"long"}]}`, doc)
	return schema.Request{Subject: subject, Definition: schema.Definition{Text: text}}
}

func storeSchema(t *testing.T, n *Node, q schema.Request) int32 {
	t.Helper()
	result, err := n.Node().Schemas().Register(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return result.Schema.ID
}

// In each round, 50 clients register at all nodes, and the controller is killed after the tenth has succeeded.
//
//test:race
func TestSchemaIDsThroughKills(t *testing.T) {
	parallel(t)
	const rounds, clients = 2, 50
	c := startSchemaCluster(t, WithNetwork(new(Network)), PerNode(func(int32) []Option { return []Option{WithFS(vfs.NewMem())} }))
	confirmed := make([]schema.Version, rounds*clients)
	for round := range rounds {
		var registries []*schema.Registry
		for _, n := range c.Nodes {
			registries = append(registries, n.Node().Schemas())
		}
		var wg sync.WaitGroup
		finished := make(chan struct{}, clients)
		for i := round * clients; i < (round+1)*clients; i++ {
			wg.Go(func() {
				defer func() { finished <- struct{}{} }()
				var failures error
				for attempt := range 6 { // as a client with several URLs does
					result, err := registries[(i+attempt)%3].Register(t.Context(), documentedSchema("s", fmt.Sprint(i)))
					if failures = errors.Join(failures, err); err == nil {
						confirmed[i] = result.Version
						return
					}
				}
				t.Error(failures)
			})
		}
		for range 10 {
			<-finished
		}
		c.Crash(uint64(round), knownController(t, c))
		wg.Wait()
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
	}
	ids := map[int32]bool{}
	for i, v := range confirmed {
		if ids[v.ID] || v.ID != v.Number || v.ID > rounds*clients {
			t.Errorf("schema %d has a repeated id, or follows a gap: %+v", i, v)
		}
		ids[v.ID] = true
		for _, n := range c.Nodes {
			if got, err := n.Node().Schemas().Lookup(t.Context(), documentedSchema("s", fmt.Sprint(i)), false); err != nil || got.Version != v {
				t.Fatalf("schema %d was confirmed as %+v, and is %+v: %v", i, v, got.Version, err)
			}
		}
	}
}

func TestRecordsDecodeAfterRestore(t *testing.T) {
	parallel(t)
	n, noise := Start(t), make([]byte, 700<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	definitions := []schema.Definition{
		documentedSchema("", base64.StdEncoding.EncodeToString(noise)).Definition, // one entry of 700 KiB
		{Type: schema.Protobuf, Text: `syntax = "proto3"; message R { int64 n = 1; }`},
		{Type: schema.JSON, Text: `{"required":["n"]}`},
	}
	const document = `{"n":9007199254740993}`
	for i, d := range definitions {
		create(t, n, fmt.Sprintf(`{"name":"t%d","partitions":1,"configs":{"chronik.value.schema":"t%[1]d-value"}}`, i))
		storeSchema(t, n, schema.Request{Subject: fmt.Sprintf("t%d-value", i), Definition: d})
		produce(t, n, fmt.Sprintf("t%d?schema=latest", i), document)
	}
	storeSchema(t, n, documentedSchema("deleted", ""))
	for _, path := range []string{"t1-value", "deleted", "deleted?permanent=true"} {
		call(t, n, "DELETE /registry/subjects/"+path, "").want(t, http.StatusOK)
	}
	dir := TempDir(t)
	if m, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil || m.Schemas() != 3 {
		t.Fatalf("the backup does not have three schemas: %v", err)
	}

	restored := Start(t)
	storedRestore(t, dir, restored)
	for i := range definitions {
		var page struct {
			Records []struct{ JSON struct{ N int64 } }
		}
		call(t, restored, fmt.Sprintf("GET /v1/topics/t%d/records?from=earliest&value=decoded", i), "").want(t, http.StatusOK).decode(t, &page)
		if len(page.Records) != 1 || page.Records[0].JSON.N != 1<<53+1 {
			t.Errorf("topic %d: %+v", i, page)
		}
	}
	call(t, restored, "POST /v1/topics/t2/records", "{}").want(t, http.StatusUnprocessableEntity)
	if id := storeSchema(t, restored, documentedSchema("new", "new")); id != 5 {
		t.Errorf("the next id is %d, want 5", id)
	}

	used := Start(t)
	storeSchema(t, used, documentedSchema("own", ""))
	if _, err := backup.Restore(t.Context(), checked(t, used), dir, backupOptions()); err == nil || !strings.Contains(err.Error(), "registry") {
		t.Errorf("restore over other schemas: %v", err)
	}
}

// fullRegistry returns the entries of 100,000 schemas in ten subjects. They differ only in their GUIDs and hashes.
func fullRegistry(t *testing.T) (m server.BackupMetadata) {
	n := Start(t)
	storeSchema(t, n, documentedSchema("s", ""))
	entries := n.Broker.KnownMetadata().Entries
	model := entries[slices.IndexFunc(entries, func(e server.Entry) bool { return e.Key == "id/1" })].Value
	add := func(key string, value []byte) {
		m.Entries = append(m.Entries, server.Entry{Space: server.SchemaSpace, Key: key, Value: value})
	}
	var versions []string
	for id := uint32(1); id <= 100_000; id++ {
		value := slices.Clone(model)
		binary.BigEndian.PutUint32(value[1:], id)
		binary.BigEndian.PutUint32(value[17:], id)
		add(fmt.Sprint("id/", id), value)
		if versions = append(versions, fmt.Sprintf(`{"v":%d,"id":%[1]d}`, id)); len(versions) == 10_000 {
			add(fmt.Sprint("subject/s", id), []byte(`{"versions":[`+strings.Join(versions, ",")+`]}`))
			versions = nil
		}
	}
	add("state", []byte(`{"last_id":100000}`))
	return m
}

func TestFullRegistryReachesNewNodeBySnapshot(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 1, WithCompaction(20, 5), Unchecked(), WithLargeMetadata())
	first := c.Nodes[0]
	if _, err := first.Broker.BeginRestore(t.Context(), "full", fullRegistry(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Node().Schemas().DeleteSubject(t.Context(), "s10000", false); !errors.Is(err, server.ErrUnavailable) {
		t.Errorf("a change during the restore: %v", err)
	}
	if err := first.Broker.EndRestore(t.Context()); err != nil {
		t.Fatal(err)
	}
	var log logBuffer
	added := c.Prepare(WithLog(&log), WithLargeMetadata())
	added.o.cfg.LogLevel = "info"
	if err := c.Start(); err != nil || !strings.Contains(log.String(), "installed metadata snapshot") {
		t.Fatalf("the node did not join by a snapshot: %v", err)
	}
	call(t, added, "GET /registry/schemas/ids/100000", "").want(t, http.StatusOK)
	q := documentedSchema("new", "new")
	if _, err := added.Node().Schemas().Register(t.Context(), q); err == nil || !strings.Contains(err.Error(), "100000 schemas") {
		t.Errorf("one schema too many: %v", err)
	}
	for _, path := range []string{"s10000", "s10000?permanent=true"} {
		call(t, first, "DELETE /registry/subjects/"+path, "").want(t, http.StatusOK)
	}
	if id := storeSchema(t, added, q); id != 100_001 {
		t.Errorf("id %d", id)
	}
}

// A controller that is cut off still takes itself for the controller, while its successor could register schemas.
func TestIsolatedControllerReportsNoSchemaAsMissing(t *testing.T) {
	parallel(t)
	network := new(Network)
	c := startSchemaCluster(t, WithNetwork(network))
	defer network.Mend()
	storeSchema(t, c.Nodes[0], documentedSchema("s", ""))
	for _, n := range c.Nodes {
		call(t, n, "GET /registry/schemas/ids/2", "").want(t, http.StatusNotFound)
	}
	isolated := knownController(t, c)
	network.CutOff(isolated)
	isolated.Node().Schemas().SetSyncTimeout(100 * time.Millisecond)
	call(t, isolated, "GET /registry/schemas/ids/2", "").want(t, http.StatusServiceUnavailable)
	call(t, isolated, "GET /registry/schemas/ids/1", "").want(t, http.StatusOK)
}

func knownController(t *testing.T, c *Cluster) *Node {
	t.Helper()
	var id server.NodeID
	wait.Until(t, "a controller is known", func() bool { id = c.Nodes[0].Node().MetadataStatus().Leader; return id > 0 })
	return c.Nodes[id-1]
}

// startSchemaCluster returns three nodes that have agreed on their version. A request waits only briefly for that.
func startSchemaCluster(t *testing.T, opts ...Option) *Cluster {
	t.Helper()
	c := StartCluster(t, 3, opts...)
	for _, n := range c.Nodes {
		wait.Until(t, "the agreed version", n.Broker.Upgraded)
	}
	return c
}
