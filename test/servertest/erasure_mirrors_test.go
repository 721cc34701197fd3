package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

func wantKeyValues(t *testing.T, n *Node, topic, key, want string) {
	t.Helper()
	var page readPage
	call(t, n, "GET /v1/topics/"+topic+"/records?from=earliest&key="+key, "").want(t, http.StatusOK).decode(t, &page)
	if page.values() != want {
		t.Errorf("key %s of %s has %q, want %q", key, topic, page.values(), want)
	}
}

func TestMirrorCarriesErasuresAndClosedStreams(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, source, "t", 1, nil)
	createSourceTopic(t, source, "table", 1, map[string]string{"cleanup.policy": "compact"})
	for _, topic := range []string{"t", "table"} {
		produce(t, source, topic+"?key=ada", "SECRET")
		produce(t, source, topic+"?key=bob", "kept")
	}
	produce(t, source, "t?key=chat&close=true", "bye")
	createMirror(t, n, mirrorSettings([]*Node{source}, "t*"))
	awaitCopied(t, source, n, "t")
	awaitCopied(t, source, n, "table")
	pauseMirror(t, n)
	for _, topic := range []string{"t", "table"} {
		awaitProgress(t, source, requestErasure(t, source, topic+"/records?key=ada&purge=true"), erasureDone)
	}
	wantVerified(t, n) // Only the source has purged.
	resumeMirror(t, n, false)
	awaitCopied(t, source, n, "t")
	wantKeyValues(t, n, "t", "ada", "")
	awaitNoFileWith(t, "SECRET", n)
	wantVerified(t, n)

	produce(t, source, "t?key=timed&ttl=1s", "expires")
	awaitCopied(t, source, n, "t")
	source.Kill()
	beginPromotion(t, n, client.MirrorPromoteOptions{Force: true})
	awaitPromotion(t, n, "complete")
	wantProblem(t, call(t, n, "POST /v1/topics/t/records?key=chat", "more"), http.StatusConflict, "stream_closed")
	wait.Until(t, "the expiry", func() bool {
		return !strings.Contains(string(call(t, n, "GET /v1/topics/t/records?from=earliest&key=timed", "").body), `"expires"`)
	})
	wantKeyValues(t, n, "t", "bob", "kept")
}

// Release 0.5.0 would turn a marker into a hole.
func TestOlderMirrorCannotFetchErasures(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	createSourceTopic(t, n, "t", 1, nil)
	produce(t, n, "t?key=ada", "first")
	old := kafkaClient(t, []*Node{n}, kgo.ClientID("chronik-mirror"), kgo.ConsumeTopics("t"))
	if fetches := old.PollFetches(t.Context()); fetches.NumRecords() != 1 {
		t.Fatalf("before the erasure: %v", fetches.Errors())
	}
	requestErasure(t, n, "t/records?key=ada")
	produce(t, n, "t?key=ada", "second")
	if fetches := old.PollFetches(t.Context()); fetches.NumRecords() != 0 || fetches.Err() != kerr.UnsupportedVersion {
		t.Errorf("after the erasure: %d records, %v", fetches.NumRecords(), fetches.Errors())
	}
}

//test:quick
//test:race
func TestErasureWaitsForAStandby(t *testing.T) {
	source, n := startStandby(t)
	id := n.Broker.Cluster().ClusterID
	produce(t, source, "t?key=ada", "SECRET")
	produce(t, source, "t?key=bob", "other")
	awaitStandby(t, n)
	n.Kill()
	progress := requestErasure(t, source, "t/records?key=ada&purge=true")
	awaitNoFileWith(t, "SECRET", source)
	source.Restart()
	awaitProgress(t, source, progress, "chronik cluster forget-standby "+id)
	n.Restart()
	awaitErased(t, source, progress, n)
	wantVerified(t, n)

	n.Kill()
	progress = requestErasure(t, source, "t/records?key=bob&purge=true")
	awaitProgress(t, source, progress, id)
	if err := checked(t, source).ForgetStandby(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	awaitProgress(t, source, progress, erasureDone)
}

func TestErasureAfterAFailoverReachesTheFormerSource(t *testing.T) {
	// Maintenance removes the files of the deleted topic with the uncopied records.
	old, n := startStandby(t, WithConfig(func(c *config.Config) { c.RetentionCheckInterval = shortest }))
	createSourceTopic(t, old, "lost", 1, nil)
	produce(t, old, "t?key=ada", "SECRET-copied")
	produce(t, old, "lost?key=bob", "copied")
	pauseStandby(t, n)
	produce(t, old, "t?key=ada", "SECRET-uncopied")
	requestErasure(t, old, "lost/records?key=bob&purge=true")
	wait.Until(t, "the purge", func() bool { return len(values(t, old, "lost", 0, "")) == 0 })

	promoteStandby(t, n, true)
	progress := requestErasure(t, n, "t/records?key=ada&purge=true")
	awaitProgress(t, n, progress, old.Broker.Cluster().ClusterID)
	createMirror(t, old, standbySettings(true, n))
	m := awaitStandby(t, old)
	if !slices.Contains(m.SetAside, "the source may lack the last erasures of topic lost; repeat them there") {
		t.Errorf("the failback reports %q", m.SetAside)
	}
	wantVerified(t, old)
	wantKeyValues(t, old, "t", "ada", "")
	awaitStandby(t, old)
	awaitProgress(t, n, progress, "without uncopied.* topics")
	if got := setAside(t, old, m, "t"); got != "SECRET-uncopied" {
		t.Errorf("%q is set aside", got)
	}
	awaitProgress(t, n, progress, erasureDone)
	awaitNoFileWith(t, "SECRET", old, n)
}

func TestErasureEndsAlthoughTheStandbyMissedItsMarker(t *testing.T) {
	source, n := startStandby(t)
	produce(t, source, "t?key=ada", "SECRET")
	awaitStandby(t, n)
	n.stop()
	progress := requestErasure(t, source, "t/records?key=ada&purge=true")
	awaitProgress(t, source, progress, "has data about the key's jobs")
	trimSource(t, source, "t", produce(t, source, "t?key=bob", "kept").Offset)
	n.Restart()
	awaitErased(t, source, progress, n)
}

func TestErasureWaitsForTheBucketOfAStandby(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, append(withShortPoints(s), withMirrors(t))...)
	createSourceTopic(t, source, "t", 1, map[string]string{"compression.type": "uncompressed"})
	createMirror(t, n, standbySettings(false, source))
	produce(t, source, "t?key=ada", "SECRET")
	awaitStandby(t, n)
	createPoint(t, n)
	progress := requestErasure(t, source, "t/records?key=ada&purge=true")
	awaitNoFileWith(t, "SECRET", source, n)
	awaitProgress(t, n, progress, "restore_points")
	for range 3 { // Each round follows a report.
		awaitStandby(t, n)
	}
	awaitProgress(t, source, progress, n.Broker.Cluster().ClusterID)
	createPoint(t, n)
	awaitProgress(t, source, progress, erasureDone)
	wantNotInBucket(t, s, "SECRET")
}

// The logs have the same records, and differ only in the marker at their last offset.
func TestStandbyNoticesAnotherErasureAtARestoredSource(t *testing.T) {
	source, n := startStandby(t)
	skipFirstPurge(t, source, "t")
	produce(t, source, "t?key=ada", "SECRET")
	awaitStandby(t, n)
	restore := snapshotDisks(t, source)
	requestErasure(t, source, "t/records?key=nobody")
	pauseStandby(t, n)
	restore()
	for i := range 30 { // Its metadata log passes the index that the standby knew.
		createSourceTopic(t, source, fmt.Sprint("other", i), 1, nil)
	}
	progress := requestErasure(t, source, "t/records?key=ada&purge=true")
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	awaitStop(t, n, "t", "diverged")
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	awaitStandby(t, n)
	awaitErased(t, source, progress, n)
	wantKeyValues(t, n, "t", "ada", "")
	wantVerified(t, n)
}

func TestCopiedStreamHeadersEndNothing(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, source, "t", 1, nil)
	produce(t, source, "t?key=ada", "first")
	copied := &kgo.Record{Topic: "t", Key: []byte("ada"), Value: []byte("copy"), Headers: []kgo.RecordHeader{
		{Key: partition.ExpiresAtHeader, Value: []byte("1")}, {Key: partition.ClosedHeader, Value: []byte("true")},
	}}
	if err := kafkaClient(t, []*Node{source}).ProduceSync(t.Context(), copied).FirstErr(); err != nil {
		t.Fatal(err)
	}
	produce(t, source, "t?key=chat&close=true", "bye")
	createMirror(t, n, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, n, "t")
	beginPromotion(t, n, client.MirrorPromoteOptions{})
	awaitPromotion(t, n, "complete")
	wantProblem(t, call(t, n, "POST /v1/topics/t/records?key=chat", "more"), http.StatusConflict, "stream_closed")
	produce(t, n, "t?key=ada", "more")
	wantKeyValues(t, n, "t", "ada", "first copy more")
}
