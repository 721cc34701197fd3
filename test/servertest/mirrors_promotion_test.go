package servertest

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

func commitOffset(t *testing.T, n *Node, group, topic string, at int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, at, -1)
	if err := kadm.NewClient(kafkaClient(t, []*Node{n})).CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

func committedOffset(t *testing.T, n *Node, group, topic string) int64 {
	t.Helper()
	cl := kafkaClient(t, []*Node{n})
	defer cl.Close()
	offsets, _ := kadm.NewClient(cl).FetchOffsets(t.Context(), group)
	if o, ok := offsets.Lookup(topic, 0); ok {
		return o.At
	}
	return -1
}

func awaitBlocker(t *testing.T, n *Node, text string) {
	t.Helper()
	awaitMirror(t, n, "the blocker "+text, func(m client.Mirror) bool {
		return m.State == "promoting" && strings.Contains(strings.Join(m.Promotion.Blockers, "\n"), text)
	})
	call(t, n, "POST /v1/topics/t/records", "early").want(t, http.StatusConflict)
}

func TestPlannedPromotionWaitsForAQuietSource(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	produceValues(t, source, "t", "a")
	settings := mirrorSettings([]*Node{source}, "t*")
	settings.Schemas = source.URL + "/registry"
	createMirror(t, target, settings)
	member := kafkaClient(t, []*Node{source}, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	writer := kafkaClient(t, []*Node{source}, kgo.TransactionalID("w"))
	err := errors.Join(member.PollFetches(t.Context()).Err(), writer.BeginTransaction(),
		writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("b")}).FirstErr())
	if err != nil {
		t.Fatal(err)
	}
	beginPromotion(t, target, client.MirrorPromoteOptions{TimeoutMs: 500})
	if p := awaitPromotion(t, target, "failed"); !strings.Contains(p.Blockers[0], "timeout") {
		t.Errorf("%+v", p)
	}
	beginPromotion(t, target, client.MirrorPromoteOptions{QuietForMs: new(int64(60_000))})
	awaitBlocker(t, target, "open transaction")
	if err := writer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	awaitBlocker(t, target, "members at the source: g")
	if err := member.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	member.Close()
	awaitBlocker(t, target, "") // the quiet period
	wait.Until(t, "a writer blocks", func() bool {
		produceValues(t, source, "t", "c")
		m, err := checked(t, target).Mirror(t.Context(), "m")
		return err == nil && slices.Contains(m.Promotion.Blockers, "producers write at the source: t")
	})
	at := int64(0)
	wait.Until(t, "a consumer that is no member blocks", func() bool {
		at = 1 - at
		commitOffset(t, source, "g", "t", at)
		m, err := checked(t, target).Mirror(t.Context(), "m")
		return err == nil && slices.Contains(m.Promotion.Blockers, "groups commit offsets at the source: g")
	})
	pauseMirror(t, target)
	awaitPromotion(t, target, "failed")

	// The final copy must bring what the mirror has not seen.
	produceValues(t, source, "t", "last")
	createSourceTopic(t, source, "t2", 1, nil)
	produceValues(t, source, "t2", "x")
	commitOffset(t, source, "g", "t", 2)
	const subject, schema = "POST /registry/subjects/t-value/versions", `{"schema":"\"string\""}`
	call(t, source, subject, schema, jsonType).want(t, http.StatusOK)
	resumeMirror(t, target, false)
	beginPromotion(t, target, client.MirrorPromoteOptions{})
	if p := awaitPromotion(t, target, "complete"); !slices.Equal(p.Topics, []string{"t", "t2"}) || p.Partitions[0].Missing != 0 || len(p.Warnings) > 0 {
		t.Errorf("%+v", p)
	}
	wantValues(t, target, "t", settled(t, source, "t", 0)...)
	if at := committedOffset(t, target, "g", "t"); at != 2 {
		t.Errorf("the group continues at %d", at)
	}
	call(t, target, "GET /registry/schemas/ids/1", "").want(t, http.StatusOK)
	call(t, target, "POST /registry/subjects/other/versions", `{"schema":"\"int\""}`, jsonType).want(t, http.StatusOK)
	produceValues(t, target, "t2", "y")
	wantVerified(t, target)

	produceValues(t, source, "t2", "late")
	if topic := awaitStop(t, target, "t2", "source_written"); topic.State != "promoted" {
		t.Errorf("%+v", topic)
	}
	if v := verifyMirror(t, target, "t2")[0]; v.Result != "failed" || !strings.Contains(v.Detail, "source_written") {
		t.Errorf("%+v", v)
	}
	call(t, target, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)
	wantValues(t, target, "t2", "x", "y")
}

//test:race
func TestPromotionSurvivesTheLossOfTheController(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t)), StartCluster(t, 3, withMirrors(t))
	for _, topic := range []string{"t", "u"} {
		createSourceTopic(t, source, topic, 1, nil)
		produceValues(t, source, topic, "a")
	}
	createMirror(t, target.Nodes[0], mirrorSettings([]*Node{source}, "*"))
	member := kafkaClient(t, []*Node{source}, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	controller := target.Nodes[0].Broker.Cluster().Controller
	survivor := target.Nodes[controller%3]
	beginPromotion(t, survivor, client.MirrorPromoteOptions{Topics: []string{"t"}})
	awaitBlocker(t, survivor, "members")
	target.Nodes[controller-1].Kill()
	member.Close()
	awaitPromotion(t, survivor, "complete")
	produceValues(t, survivor, "t", "b")
	wantValues(t, survivor, "t", "a", "b")
	produceValues(t, source, "u", "b")
	awaitCopied(t, source, survivor, "u")
	call(t, survivor, "POST /v1/topics/u/records", "x").want(t, http.StatusConflict)
}

//test:quick
//test:race
func TestForcedPromotionAndFailback(t *testing.T) {
	parallel(t)
	primary, standby := startMirrorPair(t)
	for _, topic := range []string{"t", "ahead"} {
		createSourceTopic(t, primary, topic, 1, nil)
		produceValues(t, primary, topic, "a", "b")
	}
	commitOffset(t, primary, "g", "t", 1)
	createMirror(t, standby, mirrorSettings([]*Node{primary}, "*"))
	writer := kafkaClient(t, []*Node{primary}, kgo.TransactionalID("w"))
	if err := errors.Join(writer.BeginTransaction(), writer.ProduceSync(t.Context(), &kgo.Record{Topic: "ahead", Value: []byte("open")}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	produceValues(t, primary, "ahead", "uncopied")
	commitOffset(t, primary, "early", "ahead", 4)
	wait.Until(t, "the offsets", func() bool {
		return committedOffset(t, standby, "g", "t") == 1 && committedOffset(t, standby, "early", "ahead") == 2
	})
	awaitCopied(t, primary, standby, "t")
	awaitMirror(t, standby, "the lag", func(m client.Mirror) bool { return m.LagRecords == 2 })
	primary.Kill()
	call(t, standby, "POST /v1/mirrors/m/promote", "{}", jsonType).want(t, http.StatusServiceUnavailable)
	wait.Until(t, "what the report needs is stored", func() bool {
		stored := storedMirrors(standby)
		return strings.Contains(stored, `"offset":4`) && strings.Contains(stored, `"clamped"`)
	})
	standby.Restart()
	beginPromotion(t, standby, client.MirrorPromoteOptions{Force: true})
	p := awaitPromotion(t, standby, "complete")
	if at := p.Partitions[0]; fmt.Sprint(at.Topic, at.LocalEnd, at.SourceEnd, at.Missing, p.ClampedGroups) != "ahead2 4 2 [early]" || at.SourceSeenAt.IsZero() {
		t.Errorf("%+v", p)
	}
	if id, _, err := kafkaClient(t, []*Node{standby}).ProducerID(t.Context()); err != nil || id < 1<<32 {
		t.Errorf("producer id %d: %v", id, err)
	}
	produceValues(t, standby, "t", "c")
	produceValues(t, standby, "ahead", "c", "d", "e", "f")
	commitOffset(t, standby, "g", "t", 3)

	primary.Restart()
	if err := writer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	settled(t, primary, "ahead", 0)
	back := mirrorSettings([]*Node{standby}, "*")
	back.Adopt = true
	createMirror(t, primary, back)
	awaitStop(t, primary, "ahead", "diverged")
	wantValues(t, primary, "ahead", "a", "b", "uncopied")
	call(t, primary, "DELETE /v1/topics/ahead", "").want(t, http.StatusNoContent)
	awaitCopied(t, standby, primary, "ahead")
	beginPromotion(t, primary, client.MirrorPromoteOptions{})
	awaitPromotion(t, primary, "complete")
	wantValues(t, primary, "t", "a", "b", "c")
	wantValues(t, primary, "ahead", "a", "b", "c", "d", "e", "f")
	if at := committedOffset(t, primary, "g", "t"); at != 3 {
		t.Errorf("the group continues at %d", at)
	}
	wantVerified(t, primary)
	produceValues(t, primary, "t", "d")
}

func dryRunPromotion(t *testing.T, n *Node, force bool) client.MirrorPromotion {
	t.Helper()
	p, err := checked(t, n).PromoteMirror(t.Context(), "m", client.MirrorPromoteOptions{DryRun: true, Force: force, QuietForMs: new(int64(0))})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func wantListed(t *testing.T, list []string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(list, "\n"), text) {
			t.Errorf("%q lacks %q", list, text)
		}
	}
}

func TestPlannedPromotionReportsWhatDiffers(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	call(t, target, "POST /v1/mirrors/m/promote", "{}", jsonType).want(t, http.StatusConflict) // it has no topics
	createSourceTopic(t, source, "t", 1, nil)
	produceValues(t, source, "t", "a", "b", "c")
	for _, group := range []string{"deleted", "staged"} {
		commitOffset(t, source, group, "t", 1)
		wait.Until(t, "the offset", func() bool { return committedOffset(t, target, group, "t") == 1 })
	}
	awaitCopied(t, source, target, "t")
	call(t, source, "DELETE /v1/groups/deleted", "").want(t, http.StatusNoContent)
	trimSource(t, target, "t", 1)
	if v := verifyMirror(t, target)[0]; v.Result != "equal" || v.Detail != "only the source has offsets 0 to 0" {
		t.Errorf("%+v", v)
	}
	createSourceTopic(t, target, "local", 1, nil)
	produceValues(t, target, "local", "x")
	member := kafkaClient(t, []*Node{target}, kgo.ConsumerGroup("staged"), kgo.ConsumeTopics("local"))
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	commitOffset(t, source, "staged", "t", 3)
	const outdated = `the offsets of group "staged" on t are outdated here`
	wait.Until(t, "the blocker of a dry run", func() bool {
		return strings.Contains(fmt.Sprint(dryRunPromotion(t, target, false).Blockers), outdated)
	})
	wantListed(t, dryRunPromotion(t, target, false).Warnings, "start over: deleted")

	beginPromotion(t, target, client.MirrorPromoteOptions{})
	awaitBlocker(t, target, outdated)
	member.Close()
	wantListed(t, awaitPromotion(t, target, "complete").Warnings, "start over: deleted", "the source still has: t/0")
	if at := committedOffset(t, target, "staged", "t"); at != 3 {
		t.Errorf("the group continues at %d", at)
	}
}

func TestPlannedPromotionWaitsForTheACLs(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t)), Start(t, withMirrors(t), WithSecret(t)) // the source cannot list ACLs
	createSourceTopic(t, source, "t", 1, nil)
	settings := mirrorSettings([]*Node{source}, "t")
	settings.ACLs = true
	createMirror(t, target, settings)
	awaitMirror(t, target, "the failure", func(m client.Mirror) bool { return strings.HasPrefix(m.Error, "acls") })
	wantListed(t, dryRunPromotion(t, target, false).Blockers, "acls cannot be copied")
	beginPromotion(t, target, client.MirrorPromoteOptions{})
	awaitBlocker(t, target, "acls cannot be copied")
	beginPromotion(t, target, client.MirrorPromoteOptions{Force: true})
	wantListed(t, awaitPromotion(t, target, "complete").Warnings, "it is unknown when ACLs were last copied")
}

func TestForcedPromotionsKeepTheKnownLoss(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	for _, topic := range []string{"t", "u"} {
		createSourceTopic(t, source, topic, 1, nil)
	}
	produceValues(t, source, "t", strings.Repeat("a", 100_000), strings.Repeat("b", 100_000))
	settings := mirrorSettings([]*Node{source}, "*")
	settings.Throttle = 1024 // the copy then waits without noticing the loss of the source
	createMirror(t, target, settings)
	awaitMirror(t, target, "the first record", func(m client.Mirror) bool { return m.LagRecords == 1 })
	wait.Until(t, "the source's end is stored", func() bool { return strings.Contains(storedMirrors(target), `"offset":2`) })
	source.Kill()
	target.Restart()
	awaitMirror(t, target, "the lag", func(m client.Mirror) bool { return m.LagRecords == 1 })
	for _, topic := range []string{"t", "u"} {
		beginPromotion(t, target, client.MirrorPromoteOptions{Force: true, Topics: []string{topic}})
		p := awaitPromotion(t, target, "complete")
		if at := p.Partitions[0]; at.Topic != "t" || at.Missing != 1 || !slices.Equal(p.Topics, []string{topic}) {
			t.Errorf("%+v", p)
		} else if topic == "u" {
			wantListed(t, p.Warnings, "promotion 1: records that the source received")
		}
	}
}

func storedMirrors(n *Node) (stored string) {
	log, _, _ := n.Broker.Internals()
	log.View(func(img *meta.Image) {
		for _, e := range slices.Concat(img.Entries("mirrors"), img.Entries("mirror-progress")) {
			stored += string(e.Value)
		}
	})
	return stored
}

func TestMirrorAdoptsOnlyWhatItCanCompare(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	for _, n := range []*Node{source, target} {
		createSourceTopic(t, n, "disjoint", 1, nil)
	}
	produceValues(t, target, "disjoint", "x")
	produceValues(t, source, "disjoint", "a", "b")
	trimSource(t, source, "disjoint", 1)
	createSourceTopic(t, target, "loop", 1, nil)
	createSourceTopic(t, source, "shared", 1, nil)
	for n, s := range map[*Node]client.MirrorSettings{source: mirrorSettings([]*Node{target}, "loop"), target: mirrorSettings([]*Node{source}, "shared")} {
		if _, err := checked(t, n).CreateMirror(t.Context(), "first", s); err != nil {
			t.Fatal(err)
		}
	}
	awaitCopied(t, target, source, "loop")
	awaitCopied(t, source, target, "shared")
	settings := mirrorSettings([]*Node{source}, "*")
	settings.Adopt = true
	createMirror(t, target, settings)
	awaitStop(t, target, "disjoint", "diverged")
	wantListed(t, []string{awaitStop(t, target, "loop", "topic_exists").Detail}, "itself a read-only mirror")
	produceValues(t, target, "loop", "writable")

	awaitStop(t, target, "shared", "topic_exists")
	call(t, target, "POST /v1/mirrors/first/promote", `{"quiet_for_ms":0}`, jsonType).want(t, http.StatusAccepted)
	awaitMirror(t, target, "the advice", func(m client.Mirror) bool {
		return strings.Contains(mirroredTopic(m, "shared").Detail, "resume it by name")
	})
	if m, err := checked(t, target).ResumeMirror(t.Context(), "m", nil, false); err != nil || mirroredTopic(m, "shared").Reason != "topic_exists" {
		t.Errorf("%+v, %v", m, err)
	}
	call(t, target, "POST /v1/mirrors/m/resume", `{"topics":["shared"]}`, jsonType).want(t, http.StatusOK)
	awaitMirror(t, target, "the adoption", func(m client.Mirror) bool { return mirroredTopic(m, "shared").State == "mirroring" })
}
