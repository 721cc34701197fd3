package compat

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/servertest"
)

// TestMirroringFromKafka runs everything that needs Apache Kafka as a mirror's source, on one broker.
func TestMirroringFromKafka(t *testing.T) {
	full := wanted(t)
	lib, bin := jars(t), buildChronik(t)
	groups := []*consumers{{library: "java", command: javaDriver(t)}, {library: "librdkafka", command: pythonDriver("librdkafka")(t)}}
	serializers := schemaDriver{pythonWith(t, "schemas-python", "drivers/python/schemas-requirements.txt"), "-B", "drivers/python/schemas_driver.py"}
	var readers *matrix
	if full {
		need(t, "kcat", "kcat (Debian's package of that name)")
		readers = newMatrix(t, libraries, mirroredShapes())
	}
	t.Parallel()
	source, target := startKafkaSource(t, lib), startProcessCluster(t, bin)

	t.Run("migration", func(t *testing.T) { testMigration(t, source, target, groups, serializers) })
	t.Run("deleted records", func(t *testing.T) { testDeletedRecords(t, source, target) })
	t.Run("share groups", func(t *testing.T) { testShareGroupMigration(t, source.brokers, target) })
	t.Run("security", func(t *testing.T) { testSourceSecurity(t, source, bin) })
	if full {
		t.Run("changed segments", func(t *testing.T) { testChangedSegments(t, source, target) })
		t.Run("clients", func(t *testing.T) { testClientsReadCopy(t, source, readers) })
	}
}

// testMigration moves producers, consumers and schemas from Apache Kafka, while brokers on both sides are killed.
func testMigration(t *testing.T, source *kafkaSource, target *processCluster, groups []*consumers, serializers schemaDriver) {
	topics := workloadTopics()
	source.createWorkloadTopics(t)
	load := startWorkload(t, source.brokers)
	for _, c := range groups {
		c.join(t, source.brokers)
	}

	// Apache Kafka has no registry. This one starts with a schema that is then deleted, so its ids are not those of a new one.
	registry := servertest.Start(t, servertest.Unchecked())
	api, err := client.New(registry.URL)
	noError(t, err)
	defer api.Close()
	unused := client.SchemaVersion{Subject: "unused", Schema: client.Schema{Type: "AVRO", Text: `"long"`}}
	_, err = api.Registry().Register(t.Context(), unused, false)
	noError(t, err)
	for _, query := range []string{"", "?permanent=true"} {
		command{}.must(t, "curl", "-sS", "--fail-with-body", "-X", "DELETE", registry.URL+"/registry/subjects/unused"+query)
	}
	orders := schemaJob{
		Client: "python", URL: registry.URL, Broker: source.seed, Descriptors: descriptorSet(t, orderFile(t)), Topics: schemaTopics(t)[:1], Records: 2,
	}
	avroTopic := orders.Topics[0].Name
	source.createTopic(t, avroTopic, 1)
	serializers.write(t, orders)

	eventually(t, func() error {
		records, _, err := source.fetchAll(t, compactedTopic, 0, 0, true)
		if err != nil || len(records) == 0 || records[0].Offset == 0 {
			return fmt.Errorf("Kafka has not compacted %s: %v", compactedTopic, err)
		}
		return nil
	})
	target.must(t, "mirror", "create", "old", "--source", source.seed, "--topic", "shop.*,orders*", "--schemas", registry.URL+"/registry")
	copiesMore := func() {
		t.Helper()
		load.advance(t)
		target.awaitEnds(t, "old", source.ends(t, topics...))
	}
	copiesMore()
	awaitProgress(t, source.brokers, groups...)
	target.recover(t, topics...)

	controller, err := target.Controller(t.Context())
	noError(t, err)
	target.Kill(controller)
	copiesMore()
	target.recover(t, topics...)

	leader, err := target.Leader(t.Context(), transactionalTopic, 0)
	noError(t, err)
	source.kill()
	target.Kill(leader)
	source.start()
	copiesMore()
	target.recover(t, topics...)
	awaitProgress(t, source.brokers, groups...)

	blockers := strings.Join(target.promote(t, "old", "--dry-run").Blockers, "\n")
	for _, c := range groups {
		for _, group := range c.groups() {
			if !strings.Contains(blockers, group) {
				t.Errorf("the members of %s do not block the promotion:\n%s", group, blockers)
			}
		}
		c.leave(t, true)
	}
	load.advance(t) // the consumers will find these records only on Chronik
	load.stop()
	if p := target.promote(t, "old"); p.State != "complete" || len(p.ClampedGroups) > 0 {
		t.Fatalf("promotion: %+v", p)
	}
	target.verify(t, "old", len(topics)*workloadPartitions+1)
	original := source.readAll(t, append(topics, avroTopic)...)
	checkWorkload(t, source, original)
	wantSameLogs(t, original, target.readAll(t, append(topics, avroTopic)...))

	for _, c := range groups {
		c.join(t, target.brokers)
	}
	load = startWorkload(t, target.brokers)
	load.advance(t)
	load.stop()

	want := listSchemas(t, registry.URL)
	registry.Kill()
	if diff := cmp.Diff(want, listSchemas(t, target.Members[0].URL)); diff != "" || len(want) != 2 {
		t.Errorf("the source has the schemas %v; the copy differs by:\n%s", want, diff)
	}
	orders.URL, orders.Broker = target.Members[0].URL, target.seed
	if got := serializers.read(t, orders); !slices.Equal(got, []string{avroTopic + " python", avroTopic + " python" + guidSuffix}) {
		t.Errorf("decoded the Avro records %q", got)
	}

	final := target.readAll(t, topics...)
	for _, c := range groups {
		c.finish(t, final)
	}
}

// checkWorkload fails if the logs lack a case that the workload is meant to cover.
func checkWorkload(t *testing.T, source *kafkaSource, l logs) {
	t.Helper()
	has := func(topic string, match func(fullRecord) bool) bool { return slices.ContainsFunc(l[topic+"/0"], match) }
	for codec := range uint8(5) {
		if !has(appendTimeTopic, func(r fullRecord) bool { return r.Codec == codec && r.AppendTime }) {
			t.Errorf("no record has LogAppendTime and the codec %d", codec)
		}
	}
	if !has(compactedTopic, func(r fullRecord) bool { return r.Tombstone }) {
		t.Error("the compacted topic has no tombstone")
	}
	// The copy must match what Kafka shows. After its SIGKILL, that can include records whose producer asked for an abort.
	stored, _, err := source.fetchAll(t, transactionalTopic, 0, 0, false)
	noError(t, err)
	if !slices.ContainsFunc(stored, func(s *kgo.Record) bool {
		return strings.HasPrefix(string(s.Value), abortedValue) && !has(transactionalTopic, func(r fullRecord) bool { return r.Offset == s.Offset })
	}) {
		t.Error("the source hides no aborted record")
	}
}

func listSchemas(t *testing.T, url string) (versions []string) {
	t.Helper()
	api, err := client.New(url)
	noError(t, err)
	defer api.Close()
	eventually(t, func() error {
		versions = nil
		return api.Registry().Schemas(t.Context(), client.SchemaFilter{}, func(v client.SchemaVersion) error {
			versions = append(versions, fmt.Sprintf("%s version %d has id %d: %s", v.Subject, v.Version, v.ID, v.Text))
			return nil
		})
	})
	return versions
}

// TestMirroringFailback loses a Chronik cluster, promotes its standby by force, and moves back when the cluster returns.
func TestMirroringFailback(t *testing.T) {
	wanted(t)
	bin, group := buildChronik(t), &consumers{library: "librdkafka", command: pythonDriver("librdkafka")(t)}
	t.Parallel()
	primary, standby := startProcessCluster(t, bin), startProcessCluster(t, bin)
	topics := workloadTopics()
	primary.createWorkloadTopics(t)
	standby.must(t, "mirror", "create", "dr", "--source", primary.seed, "--topic", "shop.*")
	load := startWorkload(t, primary.brokers)
	group.join(t, primary.brokers)
	awaitProgress(t, primary.brokers, group)
	group.leave(t, false)
	load.advance(t)
	load.stop()
	copied := primary.readAll(t, topics...)
	ends := primary.ends(t, topics...)
	standby.awaitEnds(t, "dr", ends)
	for _, name := range group.groups() {
		want := primary.committed(t, name)
		eventually(t, func() error {
			if got := standby.committed(t, name); !maps.Equal(got, want) {
				return fmt.Errorf("the standby has the offsets %v of %s, want %v", got, name, want)
			}
			return nil
		})
	}

	// The standby learns of the last records of one partition, but cannot copy them behind an open transaction.
	ahead := &topicLog{topic: plainTopic, brokers: primary.brokers}
	ahead.producer = primary.connect(t, kgo.TransactionalID("open"), kgo.TransactionTimeout(15*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ahead.begin(t, "lost=1", "lost=2", "lost=3")
	standby.await(t, "dr", "the lag", func(m *client.Mirror) bool { return topicStatus(m, plainTopic).LagRecords == 3 })
	for _, m := range primary.Members {
		primary.Kill(m)
	}

	if out, err := standby.run(t, "mirror", "promote", "dr"); err == nil || !strings.Contains(out, "source_unavailable") {
		t.Fatalf("a planned promotion without its source: %v\n%s", err, out)
	}
	report := standby.promote(t, "dr", "--force")
	if len(report.Partitions) != len(topics)*workloadPartitions || len(report.Warnings) == 0 {
		t.Errorf("the report is incomplete: %+v", report)
	}
	for _, p := range report.Partitions {
		missing := int64(0)
		if p.Topic == plainTopic && p.Partition == 0 {
			missing = 3
		}
		if end, _ := ends.Lookup(p.Topic, p.Partition); p.LocalEnd != end.Offset || p.Missing != missing {
			t.Errorf("the report has %+v, want the end %d and %d missing", p, end.Offset, missing)
		}
	}
	wantSameLogs(t, copied, standby.readAll(t, topics...))
	standby.must(t, "mirror", "delete", "dr")
	load = startWorkload(t, standby.brokers)
	group.join(t, standby.brokers)
	awaitProgress(t, standby.brokers, group)

	// The primary returns and commits those records, at offsets that the standby has used for others.
	primary.recover(t, topics...)
	ahead.end(t, kgo.TryCommit)
	primary.must(t, "mirror", "create", "back", "--source", standby.seed, "--topic", "shop.*", "--adopt")
	primary.awaitStop(t, "back", plainTopic, "diverged")
	if out, err := primary.run(t, "mirror", "promote", "back"); err == nil || !strings.Contains(out, "promotion_blocked") {
		t.Fatalf("a planned promotion with a diverged topic: %v\n%s", err, out)
	}
	if saved := primary.must(t, "consume", plainTopic, "--partition", "0", "--from", fmt.Sprint(ahead.committed[0].offset)); saved != "1\n2\n3\n" {
		t.Errorf("saved %q of the diverged topic", saved)
	}
	primary.must(t, "topic", "delete", plainTopic)
	primary.await(t, "back", "a new copy", func(m *client.Mirror) bool { return topicStatus(m, plainTopic).State == "mirroring" })
	load.advance(t)
	primary.awaitEnds(t, "back", standby.ends(t, topics...))

	group.leave(t, false)
	load.advance(t)
	load.stop()
	primary.promote(t, "back")
	primary.verify(t, "back", len(topics)*workloadPartitions)
	wantSameLogs(t, standby.readAll(t, topics...), primary.readAll(t, topics...))
	group.join(t, primary.brokers)
	load = startWorkload(t, primary.brokers)
	load.advance(t)
	load.stop()
	group.finish(t, primary.readAll(t, topics...))
}
