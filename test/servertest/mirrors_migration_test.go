package servertest

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/wait"
)

// startingOffset asks for an offset on partition 0 once, as a consumer that assigns its partitions does.
func startingOffset(t *testing.T, n *Node, group, topic string) (int64, error) {
	t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics = group, []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	resp, err := req.RequestWith(t.Context(), kafkaClient(t, []*Node{n}, kgo.RequestRetries(0)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return -1, err
	}
	return resp.Topics[0].Partitions[0].Offset, nil
}

func wantStart(t *testing.T, n *Node, group string, want int64) {
	t.Helper()
	if at, err := startingOffset(t, n, group, "t"); err != nil || at != want {
		t.Errorf("group %s starts at %d instead of %d: %v", group, at, want, err)
	}
}

func wantNoStart(t *testing.T, n *Node, group, topic string) {
	t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics = group, []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	cl := kafkaClient(t, []*Node{n}, kgo.MaxVersions(kversion.V2_8_0()))
	if _, err := cl.Request(t.Context(), &kmsg.DescribeGroupsRequest{Groups: []string{group}}); err != nil { // this waits for the coordinator
		t.Fatal(err)
	}
	resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
	// aiokafka reads only the code of the partition.
	if code := kerr.CoordinatorLoadInProgress.Code; err != nil || resp.ErrorCode != code || len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != code {
		t.Errorf("group %s gets %+v: %v", group, resp, err)
	}
}

func TestMovedGroupsContinueAtTheirLastCommits(t *testing.T) {
	parallel(t)
	var cases sync.WaitGroup // They run at once, because most wait for a timeout.
	defer cases.Wait()
	run := func(name string, test func(t *testing.T, source, target *Node)) {
		cases.Go(func() {
			t.Run(name, func(t *testing.T) {
				source, target := Start(t, withMirrors(t)), Start(t, withMirrors(t), WithTuning(node.Tuning{MirrorInterval: time.Hour}))
				createSourceTopic(t, source, "t", 1, nil)
				createSourceTopic(t, source, "in", 1, nil)
				produceValues(t, source, "t", "a", "b", "c", "d")
				createMirror(t, target, mirrorSettings([]*Node{source}, "*"))
				awaitCopied(t, source, target, "t")
				commitOffset(t, source, "g", "t", 2)
				test(t, source, target)
			})
		})
	}
	run("every kind of group", startEveryKindOfGroup)
	run("beyond the copy", func(t *testing.T, source, target *Node) {
		commitOffset(t, source, "g", "t", 5)
		wantNoStart(t, target, "g", "t")
		produceValues(t, source, "t", "e")
		awaitCopied(t, source, target, "t")
		wantStart(t, target, "g", 5)
	})
	run("open transaction", func(t *testing.T, source, target *Node) {
		commitOffset(t, source, "g", "in", 0)
		if err := promise(t.Context(), kafkaClient(t, []*Node{source}, kgo.TransactionalID("x")), "x", 0, -1); err != nil {
			t.Fatal(err)
		}
		wantNoStart(t, target, "g", "in")
		wantStart(t, target, "g", 2)
	})
	run("stopped partition", func(t *testing.T, source, target *Node) {
		pauseMirror(t, target)
		produceValues(t, source, "t", "e", "f")
		trimSource(t, source, "t", 6)
		resumeMirror(t, target, false)
		awaitStop(t, target, "t", "gap")
		commitOffset(t, source, "g", "t", 6)
		wantStart(t, target, "g", 4)
	})
	run("lost source", func(t *testing.T, source, target *Node) {
		wantStart(t, target, "g", 2)
		source.Kill()
		wantStart(t, target, "g", 2)
		wantListed(t, dryRunPromotion(t, target, true).Warnings, "before their last commits could be copied: g")
	})
}

func startEveryKindOfGroup(t *testing.T, source, target *Node) {
	for _, group := range []string{"classic", "consumer", "http", "own"} {
		commitOffset(t, source, group, "t", 2)
	}
	for group, opts := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}} {
		member := kafkaClient(t, []*Node{target}, append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"))...)
		if records := member.PollFetches(t.Context()).Records(); len(records) == 0 || records[0].Offset != 2 {
			t.Errorf("group %s has got %d records", group, len(records))
		}
	}
	page := call(t, target, "POST /v1/groups/http/poll", `{"topics":["t"],"limit":1,"wait_ms":30000}`, jsonType).want(t, http.StatusOK)
	wantListed(t, []string{string(page.body)}, `"offset":2`)
	commitOffset(t, target, "own", "t", 1)
	for group, want := range map[string]int64{"g": 2, "own": 1, "new": -1} {
		wantStart(t, target, group, want)
	}
}

func TestEveryPromotionNamesWhatDiffers(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, map[string]string{"retention.ms": "-1"})
	createSourceTopic(t, source, "steady", 1, nil)
	produceValues(t, source, "steady", "a", "b")
	for _, age := range []time.Duration{2 * time.Hour, time.Hour, 0, 0} {
		call(t, source, fmt.Sprint("POST /v1/topics/t/records?timestamp=", time.Now().Add(-age).UnixMilli()), "x").want(t, http.StatusCreated)
	}
	settings := mirrorSettings([]*Node{source}, "t", "steady", "typo")
	settings.ExcludeTopics, settings.Groups, settings.Configs = []string{"a.*"}, []string{".*"}, map[string]string{"retention.ms": "86400000"}
	createMirror(t, target, settings)
	awaitCopied(t, source, target, "t")
	trimSource(t, source, "t", 1)
	wait.Until(t, "what a forced promotion needs is stored", func() bool {
		return strings.Contains(storedMirrors(target), "trimmed_at_source") && strings.Contains(storedMirrors(target), "group patterns")
	})
	differences := []string{`source: "typo"`, `try "a*"`, `try "*"`, "retention.ms=86400000 instead of -1 on t", "on purpose: t", "retention.ms=-1 on t"}
	p, err := checked(t, target).PromoteMirror(t.Context(), "m", client.MirrorPromoteOptions{DryRun: true})
	if err != nil || strings.Contains(fmt.Sprint(p.Warnings), "steady had") {
		t.Fatalf("%+v, %v", p, err)
	}
	wantListed(t, p.Warnings, append(differences, "t/0 before offset 1", "t had 1h0m")...)
	source.Kill()
	target.Restart()
	beginPromotion(t, target, client.MirrorPromoteOptions{Force: true})
	wantListed(t, awaitPromotion(t, target, "complete").Warnings, differences...)
}

func TestPromotedTeamChangesItsSchemas(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	register := func(n *Node, subject, kind string) answer {
		return call(t, n, "POST /registry/subjects/"+subject+"/versions", `{"schema":"\"`+kind+`\""}`, jsonType)
	}
	for _, topic := range []string{"t", "t-eu"} {
		createSourceTopic(t, source, topic, 1, nil)
	}
	const held = http.StatusUnprocessableEntity
	subjects := map[string]int{"t-value": http.StatusOK, "t-shop.Order": http.StatusOK, "t-eu-value": held, "t-eu": held, "shop.Order": held}
	for subject := range subjects {
		register(source, subject, "int").want(t, http.StatusOK)
	}
	settings := mirrorSettings([]*Node{source}, "*")
	settings.Schemas = source.URL + "/registry"
	createMirror(t, target, settings)
	awaitCopied(t, source, target, "t")
	beginPromotion(t, target, client.MirrorPromoteOptions{Topics: []string{"t"}})
	awaitPromotion(t, target, "complete")
	for subject, status := range subjects {
		register(target, subject, "long").want(t, status)
	}
	register(source, "t-eu-value", "double").want(t, http.StatusOK)
	beginPromotion(t, target, client.MirrorPromoteOptions{})
	awaitPromotion(t, target, "complete")
	for subject, id := range map[string]string{"t-value": `"id":100000002,`, "t-eu-value": `"id":2,`} {
		wantListed(t, []string{string(call(t, target, "GET /registry/subjects/"+subject+"/versions/latest", "").body)}, id)
	}
}

func TestMirrorOfOneTeamLeavesSchemaIDsToTheSource(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, nil)
	settings := mirrorSettings([]*Node{source}, "t*")
	settings.Schemas = source.URL + "/registry"
	createMirror(t, target, settings)
	awaitCopied(t, source, target, "t")
	beginPromotion(t, target, client.MirrorPromoteOptions{})
	awaitPromotion(t, target, "complete")
	if id := addVersion(t, target, "t-value", schema.Avro, `"int"`).ID; id != 100_000_001 {
		t.Errorf("the id is %d", id)
	}
}

func TestPlannedPromotionUndoesOnlyTheFenceOfTheSource(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t), WithSecret(t), WithEnforced()), Start(t, withMirrors(t), WithSecret(t))
	root, there := &auth.Identity{Principal: auth.RootPrincipal}, source.Node().Security()
	write := func(user string, resource auth.ResourceType, deny bool) auth.ACL {
		return auth.ACL{Pattern: auth.Pattern{Type: resource, Name: "t", Kind: auth.Prefixed}, Principal: "User:" + user, Host: "*", Operation: auth.Write, Deny: deny}
	}
	shop, former, fence := write("shop", auth.Topic, false), write("former", auth.Topic, false), write("*", auth.Topic, true)
	set := func(acls ...auth.ACL) {
		t.Helper()
		_, err := there.DeleteACLs(t.Context(), root, func(a auth.ACL) bool { return a.Type == auth.Topic && !slices.Contains(acls, a) })
		for _, a := range acls {
			err = errors.Join(err, there.AddACL(t.Context(), root, a))
		}
		if err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the copy of the ACLs", func() bool {
			got := target.Node().Security().Accounts().ACLs()
			return len(got) == len(acls) && slices.Contains(got, acls[0]) && strings.Contains(storedMirrors(target), "has_acls")
		})
	}
	password, err := there.CreateUser(t.Context(), root, security.UserSpec{Name: "mirror", Roles: []string{auth.AdminRole}})
	if err := errors.Join(err, there.AddACL(t.Context(), root, write("shop", auth.TransactionalID, false))); err != nil {
		t.Fatal(err)
	}
	createSourceTopic(t, source, "t", 1, nil)
	createSourceTopic(t, source, "t-idle", 1, nil)
	createSourceTopic(t, source, "other-team", 1, nil)
	settings := mirrorSettings([]*Node{source}, "*")
	settings.SourceUser, settings.SourcePassword, settings.AllowPlaintext, settings.ACLs = "mirror", password, true, true
	createMirror(t, target, settings)
	admin := "Authorization: " + source.Administrator()
	set(shop, former)
	set(shop)
	revoked := time.Now().UnixMilli() // only a record with a later timestamp counts as written after the revocation
	wait.Until(t, "the next millisecond", func() bool { return time.Now().UnixMilli() > revoked })
	call(t, source, "POST /v1/topics/t/records", "x", admin).want(t, http.StatusCreated)
	set(fence)
	call(t, source, "POST /v1/topics/other-team/records", "x", admin).want(t, http.StatusCreated)
	target.Restart()
	beginPromotion(t, target, client.MirrorPromoteOptions{Topics: []string{"t", "t-idle"}})
	wantListed(t, awaitPromotion(t, target, "complete").Warnings, "do not apply here: added "+fence.String(), "deleted "+shop.String(),
		"may write here: deleted "+former.String(), write("shop", auth.TransactionalID, false).String())
	if got := target.Node().Security().Accounts().ACLs(); !slices.Equal(got, []auth.ACL{shop}) {
		t.Errorf("the ACLs are %q", got)
	}
}

func TestAdoptingAReplacedSourceKeepsLocalCommits(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	line := fmt.Sprintf(`{"value":"v","timestamp":%d}`+"\n", time.Now().UnixMilli())
	create := func() {
		createSourceTopic(t, source, "t", 1, nil)
		call(t, source, "POST /v1/topics/t/batches", strings.Repeat(line, 3), "Content-Type: application/x-ndjson").want(t, http.StatusOK)
	}
	create()
	settings := mirrorSettings([]*Node{source}, "t")
	settings.Adopt = true
	createMirror(t, target, settings)
	awaitCopied(t, source, target, "t")
	commitOffset(t, target, "moved", "t", 3)

	call(t, source, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	create()
	awaitStop(t, target, "t", "source_replaced")
	commitOffset(t, source, "moved", "t", 1)
	commitOffset(t, source, "stayed", "t", 2)
	resumeMirror(t, target, false)
	wait.Until(t, "the offset", func() bool { return committedOffset(t, target, "stayed", "t") == 2 })
	wantStart(t, target, "moved", 3)
}

func TestForcedPromotionOfResumedTopics(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	settings := mirrorSettings([]*Node{source}, "*")
	settings.Adopt = true
	createMirror(t, target, settings)
	for _, topic := range []string{"a", "b"} {
		produce(t, source, topic, "old")
		awaitCopied(t, source, target, topic)
		call(t, source, "DELETE /v1/topics/"+topic, "").want(t, http.StatusNoContent)
		createSourceTopic(t, source, topic, 1, nil)
		awaitStop(t, target, topic, "source_replaced")
	}
	source.Kill()
	resumeMirror(t, target, false)
	beginPromotion(t, target, client.MirrorPromoteOptions{Force: true})
	p := awaitPromotion(t, target, "complete")
	wantListed(t, p.Warnings, "a (it was not yet adopted)")
	if len(p.Partitions) != 2 || p.Partitions[0].LocalEnd != 1 || p.Partitions[1].LocalEnd != 1 {
		t.Errorf("%+v", p.Partitions)
	}
	produce(t, target, "a", "writable")
}

func TestMirrorOfTheNextTeamSparesTheFirstTeamsSchemas(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	for _, topic := range []string{"a", "b"} {
		createSourceTopic(t, source, topic, 1, nil)
	}
	for _, subject := range []string{"a-key", "a-value", "b-value", "shop.Order", "shop.Item"} {
		addVersion(t, source, subject, schema.Avro, `"int"`)
	}
	addVersion(t, source, "known", schema.Avro, `"float"`)
	settings := mirrorSettings([]*Node{source}, "a")
	settings.Schemas = source.URL + "/registry"
	createMirror(t, target, settings)
	awaitCopied(t, source, target, "a")
	beginPromotion(t, target, client.MirrorPromoteOptions{})
	awaitPromotion(t, target, "complete")
	addVersion(t, target, "a-value", schema.Avro, `"long"`)
	addVersion(t, target, "shop.Order", schema.Avro, `"long"`)
	addVersion(t, target, "shop.Item", schema.Avro, `"float"`) // It has the source's id.
	call(t, target, "PUT /registry/config/a-key", `{"compatibility":"NONE"}`, jsonType).want(t, http.StatusOK)
	call(t, target, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)

	addVersion(t, source, "b-value", schema.Avro, `"double"`)
	settings.Topics = []string{"b"}
	createMirror(t, target, settings)
	awaitStandby(t, target, "schemas")
	for _, subject := range []string{"a-value", "b-value", "shop.Order", "shop.Item"} {
		wantProblem(t, call(t, target, "GET /registry/subjects/"+subject+"/versions", ""), http.StatusOK, "[1,2]")
	}
	addVersion(t, target, "a-key", schema.Avro, `"string"`)
	call(t, target, "POST /registry/subjects/b-value/versions", `{"schema":"[\"double\",\"null\"]"}`, jsonType).want(t, http.StatusUnprocessableEntity)
}
