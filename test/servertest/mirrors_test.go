package servertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

func startMirrorPair(t *testing.T) (source, target *Node) {
	t.Helper()
	return Start(t, withMirrors(t)), Start(t, withMirrors(t))
}

func wantValues(t *testing.T, n *Node, topic string, want ...string) {
	t.Helper()
	if got := values(t, n, topic, 0, ""); !slices.Equal(got, want) {
		t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

func pauseMirror(t *testing.T, n *Node) {
	t.Helper()
	call(t, n, "POST /v1/mirrors/m/pause", "{}", jsonType).want(t, http.StatusOK)
}

func resumeMirror(t *testing.T, n *Node, skipGap bool) {
	t.Helper()
	if _, err := checked(t, n).ResumeMirror(t.Context(), "m", nil, skipGap); err != nil {
		t.Fatal(err)
	}
}

func trimSource(t *testing.T, n *Node, topic string, before int64) {
	t.Helper()
	if _, err := n.Broker.Trim(t.Context(), topic, 0, before); err != nil {
		t.Fatal(err)
	}
}

func logStartOf(t *testing.T, n *Node, topic string) int64 {
	o, _ := n.Broker.Offsets(t.Context(), topic, 0)
	return o.LogStart
}

func TestMirrorKeepsOffsetsTimestampsAndCodecs(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "created", 1, nil)
	createSourceTopic(t, source, "stamped", 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	for i, codec := range codecs {
		cl := kafkaClient(t, []*Node{source}, kgo.ProducerBatchCompression(codec), kgo.ManualFlushing())
		for _, topic := range []string{"created", "stamped"} {
			at := time.Now().Add(-time.Duration(i) * time.Hour)
			cl.Produce(t.Context(), &kgo.Record{Topic: topic, Key: []byte{}, Timestamp: at}, nil)
			cl.Produce(t.Context(), &kgo.Record{Topic: topic, Value: bytes.Repeat([]byte{byte(i)}, 500), Timestamp: at.Add(-time.Second),
				Headers: []kgo.RecordHeader{{Key: "h"}, {Key: "h", Value: []byte{}}}}, nil)
		}
		if err := cl.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	trimSource(t, source, "created", 1) // inside the first batch
	if m := createMirror(t, target, mirrorSettings([]*Node{source}, "*")); m.State != "mirroring" {
		t.Errorf("%+v", m)
	}
	for topic, count := range map[string]int{"created": 9, "stamped": 10} {
		awaitCopied(t, source, target, topic)
		wait.Until(t, "the same log start", func() bool { return logStartOf(t, target, topic) == logStartOf(t, source, topic) })
		if diff := cmp.Diff(describeRecords(t, source, topic, count), describeRecords(t, target, topic, count)); diff != "" {
			t.Errorf("%s: %s", topic, diff)
		}
	}
	wantVerified(t, target)
}

//test:quick
//test:race
func TestMirrorCopiesOnlyCommittedRecords(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	writer, open := kafkaClient(t, []*Node{source}, kgo.TransactionalID("a")), kafkaClient(t, []*Node{source}, kgo.TransactionalID("b"))
	err := errors.Join(transact(t.Context(), writer, "t", "first", 1, kgo.TryCommit), transact(t.Context(), writer, "t", "aborted", 1, kgo.TryAbort))
	settled(t, source, "t", 0)
	err = errors.Join(err, open.BeginTransaction(), open.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("open")}).FirstErr())
	if err = errors.Join(err, transact(t.Context(), writer, "t", "second", 1, kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	awaitMirror(t, target, "the copy waits for the open transaction", func(m client.Mirror) bool {
		return m.LagRecords == 3 && mirroredTopic(m, "t").Partitions[0].LocalEnd == 4
	})
	target.Kill()
	target.Restart()
	if err := open.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	settled(t, source, "t", 0)
	awaitCopied(t, source, target, "t")
	if diff := cmp.Diff(describeRecords(t, source, "t", 2, kgo.FetchIsolationLevel(kgo.ReadCommitted())), describeRecords(t, target, "t", 2)); diff != "" {
		t.Error(diff)
	}
	wantVerified(t, target)
}

//test:race
func TestMirrorFollowsTopicsPartitionsAndConfigs(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	settings := mirrorSettings([]*Node{source}, "o*")
	settings.ExcludeTopics, settings.Configs = []string{"*-tmp"}, map[string]string{"retention.bytes": "1000000000"}
	createSourceTopic(t, target, "old", 1, nil)
	createMirror(t, target, settings)
	call(t, target, "POST /v1/topics/orders/records", "x").want(t, http.StatusNotFound)
	for _, name := range []string{"orders", "orders-tmp", "users", "old"} {
		createSourceTopic(t, source, name, 1, map[string]string{"retention.ms": "-1", "segment.ms": "600000", "min.insync.replicas": "1"})
	}
	if topic := awaitStop(t, target, "old", "topic_exists"); topic.State != "stopped" {
		t.Errorf("%+v", topic)
	}
	_, grown := source.Broker.AddPartitions(t.Context(), "orders", server.Growth{Total: 3})
	_, altered := source.Broker.AlterConfigs(t.Context(), "orders", map[string]*string{"retention.ms": new("86400000"), "segment.ms": nil})
	if err := errors.Join(grown, altered); err != nil {
		t.Fatal(err)
	}
	call(t, source, "POST /v1/topics/orders/partitions/2/records", "x").want(t, http.StatusCreated)
	awaitCopied(t, source, target, "orders")
	wait.UntilState(t, "the configs", func() (bool, any) {
		topic, _ := target.Broker.Topic("orders")
		c := topic.Configs
		return c["retention.ms"] == "86400000" && c["retention.bytes"] == "1000000000" && c["segment.ms"]+c["min.insync.replicas"] == "", c
	})
	m := awaitMirror(t, target, "two topics", func(m client.Mirror) bool { return m.TopicCount == 2 })
	if got := mirroredTopic(m, "orders").SkippedConfigs; !slices.Equal(got, []string{"min.insync.replicas=1", "retention.bytes=-1"}) {
		t.Errorf("skipped configs: %q", got)
	}
	call(t, target, "DELETE /v1/topics/old", "").want(t, http.StatusNoContent)
	awaitMirror(t, target, "the copy of the deleted topic", func(m client.Mirror) bool { return mirroredTopic(m, "old").State == "mirroring" })
}

func TestMirrorStopsAtAGap(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	for _, topic := range []string{"t", "app-x-repartition", "healthy"} {
		createSourceTopic(t, source, topic, 1, map[string]string{"retention.ms": "-1"})
		produceValues(t, source, topic, "a", "b")
	}
	createMirror(t, target, mirrorSettings([]*Node{source}, "*"))
	for _, topic := range []string{"t", "app-x-repartition"} {
		awaitCopied(t, source, target, topic)
		trimSource(t, source, topic, 1)
	}
	wait.Until(t, "the trim of the repartition topic", func() bool { return logStartOf(t, target, "app-x-repartition") == 1 })
	pauseMirror(t, target)
	for _, topic := range []string{"t", "app-x-repartition", "healthy"} {
		if produceValues(t, source, topic, "c", "d", "e"); topic != "healthy" {
			trimSource(t, source, topic, 4)
		}
	}
	resumeMirror(t, target, false)
	awaitStop(t, target, "t", "gap")
	awaitCopied(t, source, target, "healthy")
	call(t, target, "POST /v1/mirrors/m/promote", "{}", jsonType).want(t, http.StatusConflict)
	resumeMirror(t, target, false)
	awaitStop(t, target, "t", "gap")
	wantValues(t, target, "t", "a", "b")

	resumeMirror(t, target, true)
	for _, topic := range []string{"t", "app-x-repartition"} {
		awaitCopied(t, source, target, topic)
		m := awaitMirror(t, target, "no stop", func(m client.Mirror) bool { return m.StoppedPartitions == 0 })
		if lost := mirroredTopic(m, topic).Partitions[0].Lost; !slices.Equal(lost, []client.MirrorRange{{From: 2, To: 4}}) {
			t.Errorf("%s has lost %v", topic, lost)
		}
	}
	wantValues(t, target, "t", "a", "b", "e")
	wait.Until(t, "the second trim", func() bool { return logStartOf(t, target, "app-x-repartition") == 4 })
	wantVerified(t, target)

	pauseMirror(t, target) // the permission was for one gap
	produceValues(t, source, "t", "f")
	trimSource(t, source, "t", 6)
	resumeMirror(t, target, false)
	awaitStop(t, target, "t", "gap")
}

func TestMirrorStopsAtAGapInAnAddedPartition(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, target, "t")
	pauseMirror(t, target)
	if _, err := source.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2}); err != nil {
		t.Fatal(err)
	}
	call(t, source, "POST /v1/topics/t/records?partition=1", "a").want(t, http.StatusCreated)
	call(t, source, "DELETE /v1/topics/t/partitions/1/records?before=1", "").want(t, http.StatusNoContent)
	resumeMirror(t, target, false)
	awaitStop(t, target, "t", "gap")
	if v := verifyMirror(t, target); !slices.ContainsFunc(v, func(v client.MirrorVerification) bool { return v.Partition == 1 && v.Result == "failed" }) {
		t.Errorf("%+v", v)
	}
}

// A source that is restored from a copy of its disk issues the same leader epoch again.
func TestMirrorStopsWhenTheSourceRepeatsAnEpoch(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t), WithFS(vfs.NewMem())), Start(t, withMirrors(t))
	cl := kafkaClient(t, []*Node{source}, kgo.ProducerLinger(0), kgo.DisableIdempotentWrite())
	write := func(topic string, values ...string) {
		for _, v := range values {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(v), Timestamp: time.Unix(1, 0)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, topic := range []string{"t", "same-tail", "hole"} {
		createSourceTopic(t, source, topic, 1, map[string]string{"retention.ms": "-1"})
	}
	write("hole", "a")
	source.stop()
	rollBack := source.SaveDataDir()
	source.Restart()
	createMirror(t, target, mirrorSettings([]*Node{source}, "*"))
	writer := kafkaClient(t, []*Node{source}, kgo.TransactionalID("w"))
	err := errors.Join(writer.BeginTransaction(), writer.ProduceSync(t.Context(), &kgo.Record{Topic: "hole"}).FirstErr(),
		writer.EndTransaction(t.Context(), kgo.TryAbort))
	if err != nil {
		t.Fatal(err)
	}
	settled(t, source, "hole", 0)
	awaitCopied(t, source, target, "hole")
	for _, topic := range []string{"t", "same-tail"} {
		write(topic, "a", "b")
		awaitCopied(t, source, target, topic)
	}
	pauseMirror(t, target)
	source.stop()
	rollBack()
	source.Restart()
	write("t", "a", "x", "y")
	write("same-tail", "x", "b", "c")
	write("hole", "x", "y", "z")
	resumeMirror(t, target, false)
	awaitStop(t, target, "hole", "diverged")
	awaitStop(t, target, "t", "diverged")
	wantValues(t, target, "t", "a", "b")
	verifyMirror(t, target, "same-tail") // only this finds the difference
	awaitStop(t, target, "same-tail", "diverged")
}

// A deposed leader has the epoch of the copied records, but not their high watermark. An older disk plays its part.
func TestMirrorIgnoresADeposedLeader(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t), WithFS(vfs.NewMem())), Start(t, withMirrors(t))
	createSourceTopic(t, source, "t", 1, nil)
	source.stop()
	deposed := source.SaveDataDir()
	source.Restart()
	produceValues(t, source, "t", "a")
	source.Restart()
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, target, "t")
	source.stop()
	current := source.SaveDataDir()
	deposed()
	source.Restart()
	m := awaitMirror(t, target, "the check", func(m client.Mirror) bool {
		return m.StoppedPartitions > 0 || strings.Contains(mirroredTopic(m, "t").Detail, "records were copied in epoch")
	})
	if m.StoppedPartitions > 0 {
		t.Fatalf("%+v", m)
	}
	source.stop()
	current()
	source.Restart()
	produceValues(t, source, "t", "b")
	awaitCopied(t, source, target, "t")
}

func TestMirrorIgnoresABrokerWithOldMetadata(t *testing.T) {
	parallel(t)
	var network Network
	source := StartCluster(t, 3, WithNetwork(&network), withMirrors(t), NoSync())
	target := Start(t, withMirrors(t), WithTuning(node.Tuning{MirrorInterval: time.Hour}))
	id := source.Nodes[0].Broker.Cluster().Controller
	current, stale := source.Nodes[id-1], source.Nodes[id%3]
	create := func(topic string) {
		if _, err := current.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: topic, Assignment: [][]server.NodeID{{id}}}); err != nil {
			t.Fatal(err)
		}
	}
	create("replaced")
	network.CutOff(stale)
	defer network.Mend()
	call(t, current, "DELETE /v1/topics/replaced", "").want(t, http.StatusNoContent)
	create("replaced")
	create("new")
	createMirror(t, target, mirrorSettings([]*Node{current}, "*"))
	awaitMirror(t, target, "both topics", func(m client.Mirror) bool { return m.TopicCount == 2 && !m.Sync[0].SyncedAt.IsZero() })
	if _, err := checked(t, target).PutMirror(t.Context(), "m", mirrorSettings([]*Node{stale}, "*")); err != nil {
		t.Fatal(err)
	}
	m := awaitMirror(t, target, "the next round", func(m client.Mirror) bool { return m.StoppedPartitions > 0 || m.Sync[0].Error != "" })
	if m.StoppedPartitions > 0 || !strings.Contains(m.Sync[0].Error, "not every other one confirms") {
		t.Errorf("%+v", m)
	}
}

func TestMirrorContinuesAfterTheSourceBeganToCompact(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	produceValues(t, source, "t", "a", "b")
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, target, "t")
	pauseMirror(t, target)
	compact := map[string]*string{"cleanup.policy": new("compact"), "max.compaction.lag.ms": new("1"), "min.cleanable.dirty.ratio": new("0")}
	if _, err := source.Broker.AlterConfigs(t.Context(), "t", compact); err != nil {
		t.Fatal(err)
	}
	produceValues(t, source, "t", "b", "c")
	wait.Until(t, "the compaction of the source", func() bool {
		return source.Node().Maintain(t.Context()) == nil && len(values(t, source, "t", 0, "")) == 3
	})
	wantVerified(t, target)
	resumeMirror(t, target, false)
	awaitCopied(t, source, target, "t")
}

func TestMirrorStopsWhenTheSourceTruncates(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t), WithFS(vfs.NewMem())), Start(t, withMirrors(t))
	rewritten := map[string][]string{"shorter": {"x"}, "equally-long": {"x", "y"}, "longer": {"x", "y", "z"}, "same-records": nil}
	for topic := range rewritten {
		createSourceTopic(t, source, topic, 1, nil)
		produceValues(t, source, topic, "a")
	}
	source.stop()
	rollBack := source.SaveDataDir()
	source.Restart()
	createMirror(t, target, mirrorSettings([]*Node{source}, "*"))
	same := func() {
		r := &kgo.Record{Topic: "same-records", Value: []byte("b"), Timestamp: time.Now().Truncate(1000 * time.Hour)}
		if err := kafkaClient(t, []*Node{source}).ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	same()
	for topic, values := range rewritten {
		if values != nil {
			produceValues(t, source, topic, "b", "c")
		}
		awaitCopied(t, source, target, topic)
	}
	pauseMirror(t, target)
	source.stop()
	rollBack()
	source.Restart()
	source.Restart() // a later epoch than that of the lost records
	same()
	for topic, values := range rewritten {
		produceValues(t, source, topic, values...)
	}
	produceValues(t, source, "same-records", "c")
	target.Restart()
	for range 2 { // a resume must not skip the check
		resumeMirror(t, target, true)
		for _, topic := range []string{"shorter", "equally-long", "longer"} {
			awaitStop(t, target, topic, "diverged")
			wantValues(t, target, topic, "a", "b", "c")
		}
	}
	awaitCopied(t, source, target, "same-records")
	if v := verifyMirror(t, target, "longer")[0]; v.Result != "different" || *v.Offset != 1 {
		t.Errorf("%+v", v)
	}
}

func TestMirrorNeverDeletesATopic(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	produceValues(t, source, "t", "old")
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, target, "t")
	call(t, source, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	awaitStop(t, target, "t", "source_deleted")
	createSourceTopic(t, source, "t", 1, nil)
	produceValues(t, source, "t", "new", "newer")
	awaitStop(t, target, "t", "source_replaced")
	resumeMirror(t, target, true)
	wantValues(t, target, "t", "old")
	call(t, target, "DELETE /v1/mirrors/m", "").want(t, http.StatusConflict)

	call(t, target, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	awaitCopied(t, source, target, "t")
	wantValues(t, target, "t", "new", "newer")
	pauseMirror(t, target)
	call(t, target, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	call(t, target, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)
	call(t, target, "POST /v1/topics/t/records", "x").want(t, http.StatusCreated)
}

func TestReplacedSourceChangesNoOffsetOrSchema(t *testing.T) {
	parallel(t)
	// Offsets are copied twice as often as topics, so they see a replacement first.
	source, target := Start(t, withMirrors(t), WithFS(vfs.NewMem())), Start(t, withMirrors(t), WithTuning(node.Tuning{MirrorInterval: time.Second}))
	for _, topic := range []string{"t", "kept"} {
		createSourceTopic(t, source, topic, 1, nil)
		produceValues(t, source, topic, "a", "b", "c")
	}
	commitOffset(t, source, "g", "t", 1)
	call(t, source, "PUT /registry/config", `{"compatibility":"FULL"}`, jsonType).want(t, http.StatusOK)
	settings := mirrorSettings([]*Node{source}, "*")
	settings.Schemas = source.URL + "/registry"
	createMirror(t, target, settings)
	wait.Until(t, "the offset", func() bool { return committedOffset(t, target, "g", "t") == 1 })
	awaitCopied(t, source, target, "t")
	syncedAt := func(m client.Mirror) time.Time { return m.Sync[0].SyncedAt }
	before := awaitMirror(t, target, "the status", func(client.Mirror) bool { return true })
	awaitMirror(t, target, "the next round of topics", func(m client.Mirror) bool { return syncedAt(m).After(syncedAt(before)) })
	call(t, source, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	createSourceTopic(t, source, "t", 1, nil)
	commitOffset(t, source, "g", "t", 3)
	awaitStop(t, target, "t", "source_replaced")
	if at := committedOffset(t, target, "g", "t"); at != 1 {
		t.Errorf("the group continues at %d", at)
	}

	source.stop()
	source.RemoveDataDir()
	source.Restart()
	awaitMirror(t, target, "the end of the import", func(m client.Mirror) bool { return strings.Contains(m.Sync[2].Error, "replaced") })
	if a := call(t, target, "GET /registry/config", "").want(t, http.StatusOK); !strings.Contains(string(a.body), "FULL") {
		t.Errorf("%s", a.body)
	}
}

func TestMirrorSurvivesKillsOnBothSides(t *testing.T) {
	parallel(t)
	source, target := StartCluster(t, 3, withMirrors(t)), StartCluster(t, 3, withMirrors(t))
	createSourceTopic(t, source.Nodes[0], "t", 3, nil)
	createMirror(t, target.Nodes[0], mirrorSettings(source.Nodes, "t"))
	cl := kafkaClient(t, source.Nodes, kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	// franz-go fails a record if its broker dies during the request for a producer id, so that must precede the first kill.
	if _, _, err := cl.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var written int64
	wg.Go(func() {
		for ; ctx.Err() == nil; written++ {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: int32(written % 3), Value: fmt.Append(nil, written)}).FirstErr(); err != nil {
				t.Error(err)
			}
		}
	})
	for _, victim := range []*Node{source.Nodes[1], target.Nodes[1], target.Nodes[2], source.Nodes[0]} {
		before := mirroredTopic(awaitMirror(t, target.Nodes[0], "a status", func(m client.Mirror) bool { return m.TopicCount == 1 }), "t")
		victim.Kill()
		awaitMirror(t, target.Nodes[0], "progress in every partition", func(m client.Mirror) bool {
			return !slices.ContainsFunc(mirroredTopic(m, "t").Partitions, func(p client.MirrorPartition) bool {
				return p.LocalEnd < before.Partitions[p.Partition].LocalEnd+20
			})
		})
		victim.Restart()
	}
	stop()
	wg.Wait()
	beginPromotion(t, target.Nodes[0], client.MirrorPromoteOptions{})
	awaitPromotion(t, target.Nodes[0], "complete")
	for _, v := range verifyMirror(t, target.Nodes[1]) {
		if written -= v.Records; v.Result != "equal" {
			t.Errorf("%+v", v)
		}
	}
	if written != 0 {
		t.Errorf("%d records are missing", written)
	}
}

func TestMirrorNeedsAVerificationAfterMissingATombstone(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	for _, topic := range []string{"missed", "complete"} {
		createSourceTopic(t, source, topic, 1, map[string]string{
			"cleanup.policy": "compact", "delete.retention.ms": map[string]string{"missed": "86400000", "complete": "1"}[topic],
			"max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0",
		})
		produceValues(t, source, topic, "a", "b")
	}
	createMirror(t, target, mirrorSettings([]*Node{source}, "*"))
	awaitCopied(t, source, target, "missed")
	awaitCopied(t, source, target, "complete")
	pauseMirror(t, target)
	if _, err := source.Broker.AlterConfigs(t.Context(), "missed", map[string]*string{"delete.retention.ms": new("1")}); err != nil {
		t.Fatal(err)
	}
	call(t, source, "DELETE /v1/topics/missed/keys/a", "").want(t, http.StatusNoContent)
	produceValues(t, source, "missed", "c")
	produceValues(t, source, "complete", "b", "b", "c")
	wait.UntilState(t, "the compaction of the source", func() (bool, any) {
		err := source.Node().Maintain(t.Context())
		missed, complete := values(t, source, "missed", 0, ""), values(t, source, "complete", 0, "")
		return len(missed) == 2 && len(complete) == 3, fmt.Sprint(missed, complete, err)
	})
	resumeMirror(t, target, false)
	for _, c := range [][2]string{{"missed", "different"}, {"complete", "equal"}} { // the last one begins a promotion
		topic, result := c[0], c[1]
		awaitCopied(t, source, target, topic)
		promote := fmt.Sprintf(`{"topics":[%q],"quiet_for_ms":0}`, topic)
		if a := call(t, target, "POST /v1/mirrors/m/promote", promote, jsonType).want(t, http.StatusConflict); !strings.Contains(string(a.body), "verify") {
			t.Errorf("%s", a.body)
		}
		if v := verifyMirror(t, target, topic)[0]; v.Result != result || result == "different" && *v.Offset != 0 {
			t.Errorf("%+v", v)
		}
		call(t, target, "POST /v1/mirrors/m/promote", promote, jsonType).want(t, map[string]int{"different": http.StatusConflict, "equal": http.StatusAccepted}[result])
	}
}
