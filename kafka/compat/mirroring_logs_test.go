package compat

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/client"
)

// testDeletedRecords has the source delete records: uncopied ones, and copied ones of a repartition topic.
func testDeletedRecords(t *testing.T, source *kafkaSource, target *processCluster) {
	gap, repartition := source.create(t, "deleted.gap", recipe{}), source.create(t, "deleted.app-repartition", recipe{})
	both := []*topicLog{gap, repartition}
	for _, l := range both {
		l.append(t, "a=0", "b=1", "c=2")
	}
	target.must(t, "mirror", "create", "deleted", "--source", source.seed, "--topic", "deleted.*", "--group", "")
	target.awaitEnds(t, "deleted", source.ends(t, gap.topic, repartition.topic))
	wantValues := func(topic, want string) {
		t.Helper()
		eventually(t, func() error {
			var got []string
			for _, r := range target.readAll(t, topic)[topic+"/0"] {
				got = append(got, fmt.Sprintf("%d=%s", r.Offset, r.Value))
			}
			if strings.Join(got, " ") != want {
				return fmt.Errorf("%s has %v, want %s", topic, got, want)
			}
			return nil
		})
	}
	for _, l := range both {
		l.trim(t, 2)
	}
	wantValues(repartition.topic, "2=2")

	target.must(t, "mirror", "pause", "deleted")
	target.await(t, "deleted", "the pause", func(m *client.Mirror) bool { return m.State == "paused" })
	for _, l := range both {
		l.append(t, "d=3", "e=4", "f=5")
		l.trim(t, 5)
	}
	target.must(t, "mirror", "resume", "deleted")
	target.awaitStop(t, "deleted", gap.topic, "gap")
	wantValues(gap.topic, "0=0 1=1 2=2")
	wantValues(repartition.topic, "5=5")

	target.must(t, "mirror", "resume", "deleted", "--skip-gap")
	wantValues(gap.topic, "0=0 1=1 2=2 5=5")
	target.await(t, "deleted", "the lost range", func(m *client.Mirror) bool {
		return slices.Equal(topicStatus(m, gap.topic).Partitions[0].Lost, []client.MirrorRange{{From: 3, To: 5}})
	})
	target.verify(t, "deleted", len(both))
}

// testChangedSegments changes segment files while Apache Kafka is down. It cuts two, as a power failure
// does, and replaces one with messages of the formats 0 and 1.
func testChangedSegments(t *testing.T, source *kafkaSource, target *processCluster) {
	shorter, rewritten := source.create(t, "changed.shorter", recipe{}), source.create(t, "changed.rewritten", recipe{})
	intact, old := source.create(t, "changed.intact", recipe{}), source.create(t, "changed.old-formats", recipe{})
	for _, l := range []*topicLog{shorter, rewritten, intact} {
		l.append(t, "kept=0")
		l.append(t, "cut=1", "cut=2")
	}
	topics := []string{shorter.topic, rewritten.topic, intact.topic}
	target.must(t, "mirror", "create", "changed", "--source", source.seed, "--topic", strings.Join(topics, ","), "--group", "")
	target.awaitEnds(t, "changed", source.ends(t, topics...))
	copied := target.readAll(t, shorter.topic, rewritten.topic)
	target.must(t, "mirror", "pause", "changed", "--topic", rewritten.topic) // it must not see the shorter log
	_, err := source.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, old.topic)
	noError(t, err)
	source.ends(t, old.topic)

	source.kill()
	segment := func(l *topicLog) string {
		return filepath.Join(source.dir, "logs", l.topic+"-0", "00000000000000000000.log")
	}
	for _, l := range []*topicLog{shorter, rewritten} {
		content, err := os.ReadFile(segment(l))
		noError(t, err)
		noError(t, os.Truncate(segment(l), 12+int64(binary.BigEndian.Uint32(content[8:])))) // the first batch
	}
	want := command{only: true, limit: 3 * time.Minute}.must(t, "java", append(java(source.lib, "256m"), "testdata/OldSegment.java", segment(old))...)
	source.start()
	source.ends(t, append(topics, old.topic)...)

	producer := source.connect(t, kgo.DisableIdempotentWrite()) // the earlier producer's sequence numbers are lost
	rewritten.produce(t, producer, []string{"new=1", "new=2", "new=3"})
	intact.produce(t, producer, []string{"new=3"})
	target.must(t, "mirror", "resume", "changed", "--topic", rewritten.topic)
	target.awaitStop(t, "changed", shorter.topic, "diverged")
	target.awaitStop(t, "changed", rewritten.topic, "diverged")
	target.awaitEnds(t, "changed", source.ends(t, intact.topic))
	wantSameLogs(t, copied, target.readAll(t, shorter.topic, rewritten.topic))

	last := old.produce(t, producer, []string{"new=format2"})[0]
	want += fmt.Sprintln(last.offset, old.timestamp.UnixMilli(), last.key, last.value)
	target.must(t, "mirror", "create", "formats", "--source", source.seed, "--topic", old.topic, "--group", "")
	target.awaitEnds(t, "formats", source.ends(t, old.topic))
	var got strings.Builder
	for _, r := range target.readAll(t, old.topic)[old.topic+"/0"] {
		fmt.Fprintln(&got, r.Offset, r.Timestamp, r.Key, r.Value)
	}
	if got.String() != want {
		t.Errorf("the copy has:\n%s\nwant:\n%s", &got, want)
	}
	target.verify(t, "formats", 1)
}

// mirroredShapes have gaps at the start, in the middle and at the end, and a start inside a batch.
func mirroredShapes() []shape {
	return []shape{{name: "mirrored", recipes: []recipe{largeAbort, abortsAtEnd, endsInTombstone, endsInMarker, trimmedInBatch, trimmedToEnd}}}
}

// testClientsReadCopy runs the client matrix on logs that a mirror has copied.
func testClientsReadCopy(t *testing.T, source *kafkaSource, m *matrix) {
	written := m.write(t, source.brokers, func(shape) bool { return true })
	source.compact(t, written)
	b := chronikBrokers(t, 1)
	o := operator{buildChronik(t), []string{"CHRONIK_SERVER=" + b.chronik.Nodes[0].URL}}
	o.must(t, "mirror", "create", "matrix", "--source", source.seed, "--topic", "*.mirrored.*", "--config", "delete.retention.ms=86400000")
	var topics []string
	for _, l := range written {
		topics = append(topics, l.topic)
		l.brokers, l.transactional = b, false // the copy has no markers
	}
	o.awaitEnds(t, "matrix", source.ends(t, topics...))
	o.verify(t, "matrix", len(written))

	for _, l := range m.logs[[2]string{m.libraries[0].name, "mirrored"}] {
		var want strings.Builder
		for _, r := range l.visible() {
			fmt.Fprintln(&want, r.offset, r.key, r.value)
		}
		if got := (kcat{t, b.seed}).do("", "-C", "-t", l.topic, "-o", "beginning", "-e", "-q", "-f", `%o %k %s\n`); got != want.String() {
			t.Errorf("kcat has read from %s:\n%s\nwant:\n%s", l.topic, got, &want)
		}
	}
	o.promote(t, "matrix") // the checks also append
	m.run(t, b)
}
