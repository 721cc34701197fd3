package kafka_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// requirement is a set of permissions (rights) that together allow a request to an API. An API
// that accepts alternative sets has one requirement for each.
type requirement struct {
	version int16
	rights  []auth.ACL
	change  func(kmsg.Request)
	// refused, if set, reports whether a response is a denial. It is for APIs that deny without an error code.
	refused func(kmsg.Response) bool
	// For an API that needs no ACL, grade says who may use it: "anybody", "login" (any authenticated user) or "admin".
	grade string
}

const (
	theGroup       = "g"
	theQueue       = "q" // the id of a share group
	theTransaction = "x" // a transactional id
)

// permissionTable returns the permissions that each API requires, by API key. It restates
// docs/reference/PERMISSIONS.md, and is deliberately not derived from the listener's own table.
func permissionTable() map[int16][]requirement {
	topic := func(op auth.Operation) auth.ACL { return allow(op, auth.Topic, "hidden") }
	group := func(op auth.Operation) auth.ACL { return allow(op, auth.Group, theGroup) }
	cluster := func(op auth.Operation) auth.ACL { return allow(op, auth.Cluster, "") }
	transaction := func(op auth.Operation) auth.ACL { return allow(op, auth.TransactionalID, theTransaction) }
	one := func(version int16, rights ...auth.ACL) []requirement {
		return []requirement{{version: version, rights: rights}}
	}
	resource := func(kind kmsg.ConfigResourceType, name string) func(kmsg.Request) {
		return func(req kmsg.Request) {
			r := reflect.ValueOf(req).Elem().FieldByName("Resources").Index(0)
			r.FieldByName("ResourceType").SetInt(int64(kind))
			if name != "" {
				r.FieldByName("ResourceName").SetString(name)
			}
		}
	}
	configs := func(version int16, op auth.Operation) []requirement {
		return []requirement{
			{version: version, rights: []auth.ACL{topic(op)}, change: resource(kmsg.ConfigResourceTypeTopic, "")},
			{version: version, rights: []auth.ACL{cluster(op)}, change: resource(kmsg.ConfigResourceTypeBroker, "1")},
			{version: version, rights: []auth.ACL{group(op)}, change: resource(kmsg.ConfigResourceTypeGroupConfig, theGroup)},
		}
	}
	inTheQueue := func(req kmsg.Request) { reflect.ValueOf(req).Elem().FieldByName("GroupID").SetString(theQueue) }
	noGroups := func(resp kmsg.Response) bool { return len(resp.(*kmsg.ListGroupsResponse).Groups) == 0 }
	noTransactions := func(resp kmsg.Response) bool {
		return len(resp.(*kmsg.ListTransactionsResponse).TransactionStates) == 0
	}
	noLogs := func(resp kmsg.Response) bool { return len(resp.(*kmsg.DescribeLogDirsResponse).Dirs) == 0 }
	return map[int16][]requirement{
		0: {
			{version: 9, rights: []auth.ACL{topic(auth.Write)}},
			{version: 9, rights: []auth.ACL{topic(auth.Write), transaction(auth.Write)}, change: func(req kmsg.Request) {
				req.(*kmsg.ProduceRequest).TransactionID = kmsg.StringPtr(theTransaction)
			}},
		},
		1: one(12, topic(auth.Read)),
		2: one(8, topic(auth.Describe)),
		3: one(12, topic(auth.Describe)),
		8: one(9, group(auth.Read), topic(auth.Read)),
		9: one(9, group(auth.Describe), topic(auth.Describe)),
		10: {
			{version: 4, rights: []auth.ACL{group(auth.Describe)}},
			{version: 4, rights: []auth.ACL{transaction(auth.Describe)}, change: func(req kmsg.Request) {
				r := req.(*kmsg.FindCoordinatorRequest)
				r.CoordinatorType, r.CoordinatorKeys = 1, []string{theTransaction}
			}},
			{version: 6, rights: []auth.ACL{cluster(auth.ClusterAction)}, change: func(req kmsg.Request) {
				r := req.(*kmsg.FindCoordinatorRequest)
				r.CoordinatorType, r.CoordinatorKeys = 2, []string{theQueue + ":AAAAAAAAAAAAAAAAAAAAAQ:0"}
			}},
		},
		11: one(9, group(auth.Read)),
		12: one(4, group(auth.Read)),
		13: one(5, group(auth.Read)),
		14: one(5, group(auth.Read)),
		15: one(5, group(auth.Describe)),
		16: {
			{version: 5, rights: []auth.ACL{group(auth.Describe)}, refused: noGroups},
			{version: 5, rights: []auth.ACL{cluster(auth.Describe)}, refused: noGroups},
		},
		17: {{version: 1, grade: "anybody"}},
		18: {{version: 3, grade: "anybody"}},
		19: {{version: 7, rights: []auth.ACL{topic(auth.Create)}}, {version: 7, rights: []auth.ACL{cluster(auth.Create)}}},
		20: {{version: 5, rights: []auth.ACL{topic(auth.Delete)}}, {version: 5, rights: []auth.ACL{cluster(auth.Delete)}}},
		21: one(2, topic(auth.Delete)),
		22: {
			{version: 5, rights: []auth.ACL{topic(auth.Write)}}, {version: 5, rights: []auth.ACL{cluster(auth.IdempotentWrite)}},
			{version: 5, rights: []auth.ACL{transaction(auth.Write)}, change: func(req kmsg.Request) {
				req.(*kmsg.InitProducerIDRequest).TransactionalID = kmsg.StringPtr(theTransaction)
			}},
		},
		23: one(4, topic(auth.Describe)),
		24: one(3, transaction(auth.Write), topic(auth.Write)),
		25: one(3, transaction(auth.Write), group(auth.Read)),
		26: one(3, transaction(auth.Write)),
		27: append(one(1, cluster(auth.ClusterAction)), one(1, cluster(auth.Alter))...),
		28: one(3, transaction(auth.Write), group(auth.Read), topic(auth.Read)),
		29: one(3, cluster(auth.Describe)),
		30: {{version: 3, grade: "admin"}},
		31: {{version: 3, grade: "admin"}},
		32: configs(4, auth.DescribeConfigs),
		33: configs(2, auth.AlterConfigs),
		34: one(2, cluster(auth.Alter)),
		35: {{version: 4, rights: []auth.ACL{cluster(auth.Describe)}, refused: noLogs}},
		36: {{version: 2, grade: "anybody"}},
		37: one(3, topic(auth.Alter)),
		38: {{version: 3, grade: "login"}},
		39: {{version: 2, grade: "login"}},
		40: {{version: 2, grade: "login"}},
		41: {{version: 3, grade: "login"}},
		42: one(2, group(auth.Delete)),
		43: one(2, cluster(auth.Alter)),
		44: configs(1, auth.AlterConfigs),
		45: one(1, cluster(auth.Alter)),
		46: one(0, cluster(auth.Describe)),
		47: one(0, group(auth.Delete), topic(auth.Read)),
		48: one(1, cluster(auth.DescribeConfigs)),
		49: one(1, cluster(auth.AlterConfigs)),
		50: one(0, cluster(auth.Describe)),
		51: {{version: 0, grade: "admin"}},
		55: one(2, cluster(auth.Describe)),
		57: one(2, cluster(auth.Alter)),
		60: {{version: 2, grade: "login"}},
		61: one(0, topic(auth.Read)),
		65: one(0, transaction(auth.Describe)),
		66: {{version: 1, rights: []auth.ACL{transaction(auth.Describe)}, refused: noTransactions}},
		68: one(1, group(auth.Read), topic(auth.Describe)),
		69: one(1, group(auth.Describe)),
		74: one(1, cluster(auth.DescribeConfigs)),
		75: one(0, topic(auth.Describe)),
		76: one(1, group(auth.Read), topic(auth.Describe)),
		77: one(1, group(auth.Describe)),
		90: one(1, group(auth.Describe), topic(auth.Describe)),
		91: {{version: 0, rights: []auth.ACL{allow(auth.Read, auth.Group, theQueue), topic(auth.Read)}, change: inTheQueue}},
		92: {{version: 0, rights: []auth.ACL{allow(auth.Delete, auth.Group, theQueue), topic(auth.Read)}, change: inTheQueue}},
		// ShareFetch (78) and ShareAcknowledge (79) also need topic permissions.
		// TestSharePermissions covers those, because they need a share session.
		78: {{version: 2, rights: []auth.ACL{group(auth.Read)}, change: func(req kmsg.Request) {
			req.(*kmsg.ShareFetchRequest).GroupID = new(theGroup)
		}}},
		79: {{version: 2, rights: []auth.ACL{group(auth.Read)}, change: func(req kmsg.Request) {
			req.(*kmsg.ShareAcknowledgeRequest).GroupID = new(theGroup)
		}}},
	}
}

// request builds a request for the API key, with topic in every topic field and theGroup in every group field.
func (n *requirement) request(key int16, topic string) kmsg.Request {
	req := kmsg.RequestForKey(key)
	fill(reflect.ValueOf(req).Elem(), "", topic)
	req.SetVersion(n.version)
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		r.Acks, r.TimeoutMillis, r.Topics[0].Partitions[0].Records = -1, 5000, batch(record.CodecNone, "x")
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		r.Upsertions = nil
	case *kmsg.ListGroupsRequest:
		r.StatesFilter, r.TypesFilter = nil, nil
	case *kmsg.ListTransactionsRequest:
		r.StateFilters, r.ProducerIDFilters = nil, nil
	}
	if n.change != nil {
		n.change(req)
	}
	return req
}

func fill(v reflect.Value, field, topic string) {
	switch v.Kind() {
	case reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "UnknownTags" {
				fill(v.Field(i), name, topic)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0), field, topic)
		}
	case reflect.Pointer:
		if field == "Topic" && v.Type().Elem().Kind() == reflect.String {
			v.Set(reflect.ValueOf(&topic))
		}
	case reflect.String:
		switch field {
		case "Topic", "Topics", "TopicNames", "ResourceName", "SubscribedTopicNames":
			v.SetString(topic)
		case "Group", "Groups", "GroupID", "GroupIDs", "CoordinatorKey", "CoordinatorKeys":
			v.SetString(theGroup)
		case "TransactionalID", "TransactionalIDs":
			v.SetString(theTransaction)
		}
	}
}

// codes lists all error codes in a response.
func codes(v reflect.Value) (list []int16) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			list = codes(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			list = append(list, codes(v.Index(i))...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" {
				list = append(list, int16(v.Field(i).Int()))
			}
			list = append(list, codes(v.Field(i))...)
		}
	}
	return list
}

// isRefused reports whether a response denies the request.
func (n *requirement) isRefused(resp kmsg.Response) bool {
	if n.refused != nil {
		return n.refused(resp)
	}
	return slices.ContainsFunc(codes(reflect.ValueOf(resp)), func(code int16) bool {
		return code >= 29 && code <= 31 || code == 53
	})
}

// Each advertised API is denied if any required permission is missing, and is allowed with
// exactly the required permissions. A denial does not reveal whether the resource exists.
//
//test:quick
func TestEveryAPINeedsItsPermissions(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startWith(t, guarded(g))
	// Some of the requests under test delete the topic "hidden". The topic "kept" always exists.
	for _, name := range []string{"hidden", "kept"} {
		b.topic(t, name, 1, nil)
	}
	admin, r := b.as(t, "admin"), b.as(t, "alice")
	admin.put("kept", 0, "there is a log")
	admin.beginTransaction("kept")
	table := permissionTable()
	for _, k := range r.ask(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		rows := table[k.ApiKey]
		if len(rows) == 0 {
			t.Errorf("%s has no row", kmsg.NameForKey(k.ApiKey))
		}
		for i := range rows {
			t.Run(kmsg.NameForKey(k.ApiKey), func(t *testing.T) {
				admin.prepare(k.ApiKey, "kept")
				r.t = t
				rows[i].try(t, g, b, r, k.ApiKey)
			})
		}
	}
}

// makeGroup creates the consumer group theGroup by committing an offset. It retries until the coordinator is ready.
func (r *raw) makeGroup(topic string) {
	r.t.Helper()
	r.ask((&requirement{version: 4}).request(10, topic))
	ctx := within(r.t, 10*time.Second)
	for code := int16(-1); code != 0; {
		if ctx.Err() != nil {
			r.t.Fatalf("no offset can be committed: %v", kerr.ErrorForCode(code))
		}
		code = codes(reflect.ValueOf(r.ask((&requirement{version: 9}).request(8, topic))))[0]
	}
}

// prepare creates the groups that a request with this API key needs. An earlier request may have deleted them.
func (r *raw) prepare(key int16, topic string) {
	r.t.Helper()
	if r.makeGroup(topic); key != kmsg.DeleteShareGroupOffsets.Int16() {
		return
	}
	create := (&requirement{}).request(91, topic).(*kmsg.AlterShareGroupOffsetsRequest)
	create.GroupID = theQueue
	wantCode(r.t, r.ask(create).(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode, nil)
}

// beginTransaction begins a transaction with the transactional id theTransaction, and adds topic to it.
func (r *raw) beginTransaction(topic string) {
	r.t.Helper()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKeys = 4, 1, []string{theTransaction}
	begin := kmsg.NewPtrInitProducerIDRequest()
	begin.Version, begin.TransactionalID, begin.TransactionTimeoutMillis = 4, kmsg.StringPtr(theTransaction), 60_000
	ctx := within(r.t, 10*time.Second)
	who := &kmsg.InitProducerIDResponse{ErrorCode: -1}
	for ; who.ErrorCode != 0; who = r.ask(begin).(*kmsg.InitProducerIDResponse) {
		if r.ask(find); ctx.Err() != nil {
			r.t.Fatalf("no transaction can be begun: %v", kerr.ErrorForCode(who.ErrorCode))
		}
	}
	join := kmsg.NewPtrAddPartitionsToTxnRequest()
	join.Version, join.TransactionalID, join.ProducerID, join.ProducerEpoch = 3, theTransaction, who.ProducerID, who.ProducerEpoch
	join.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	wantCode(r.t, codes(reflect.ValueOf(r.ask(join)))[0], nil)
}

func (n *requirement) try(t *testing.T, g *guard, b *broker, r *raw, key int16) {
	switch n.grade {
	case "anybody":
		return // TestLogin covers the APIs that need no authentication
	case "login":
		g.grant()
		if resp := r.ask(n.request(key, "hidden")); n.isRefused(resp) {
			t.Errorf("refused: %+v", resp)
		}
		return
	case "admin":
		g.grant(allow(auth.All, auth.Cluster, ""))
		if resp := r.ask(n.request(key, "hidden")); !n.isRefused(resp) {
			t.Errorf("passed with the right to alter the cluster: %+v", resp)
		}
		if resp := b.as(t, "admin").ask(n.request(key, "hidden")); n.isRefused(resp) {
			t.Errorf("refused to an administrator: %+v", resp)
		}
		return
	}
	answer := func(topic string) []byte {
		return bytes.ReplaceAll(r.body(r.send(n.request(key, topic))), []byte("absent"), []byte("hidden"))
	}
	for i := range n.rights {
		others := slices.Delete(slices.Clone(n.rights), i, i+1)
		g.grant(others...)
		if resp := r.ask(n.request(key, "hidden")); !n.isRefused(resp) {
			t.Errorf("passed with only %v: %+v", others, resp)
		}
		if there, absent := answer("hidden"), answer("absent"); !bytes.Equal(there, absent) {
			t.Errorf("a topic shows itself:\n%q\n%q", there, absent)
		}
	}
	g.grant(n.rights...)
	if resp := r.ask(n.request(key, "hidden")); n.isRefused(resp) {
		t.Errorf("refused with %v: %+v", n.rights, resp)
	}
}

// A topic id that the client may not describe gets the same response as an unknown one.
func TestHiddenIDs(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.All, auth.Group, theGroup))
	b := startWith(t, guarded(g))
	hidden := b.topic(t, "hidden", 1, nil).ID
	absent := hidden
	absent[0]++
	b.topic(t, "kept", 1, nil)
	b.as(t, "admin").makeGroup("kept")
	r := b.as(t, "alice")
	for key, version := range map[int16]int16{0: 13, 1: 13, 3: 12, 8: 10, 9: 10, 20: 6} {
		answer := func(id [16]byte) []byte {
			n := requirement{version: version}
			req := n.request(key, "")
			setIDs(reflect.ValueOf(req).Elem(), id)
			body := r.body(r.send(req))
			body = bytes.ReplaceAll(body, id[:], hidden[:])
			return bytes.ReplaceAll(body, []byte(hex.EncodeToString(id[:])), []byte(hex.EncodeToString(hidden[:])))
		}
		if there, not := answer(hidden), answer(absent); !bytes.Equal(there, not) || !bytes.Contains(there, hidden[:]) {
			t.Errorf("%s shows a topic:\n%q\n%q", kmsg.NameForKey(key), there, not)
		}
	}
	if n := b.end(t, "hidden", 0); n != 0 {
		t.Errorf("%d records were stored", n)
	}
}

func setIDs(v reflect.Value, id [16]byte) {
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			setIDs(v.Index(i), id)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			switch name := v.Type().Field(i).Name; {
			case name == "TopicID":
				v.Field(i).Set(reflect.ValueOf(id))
			case name == "Topic" && v.Field(i).Kind() == reflect.Pointer:
				v.Field(i).SetZero()
			default:
				setIDs(v.Field(i), id)
			}
		}
	}
}

// With franz-go, a producer needs only Write on the topic, and a group consumer only Read on the topic and group.
func TestClientsWithTheirRights(t *testing.T) {
	t.Parallel()
	consume := []auth.ACL{allow(auth.Read, auth.Topic, "t"), allow(auth.Read, auth.Group, theGroup)}
	for i := range consume {
		consume[i].Principal = "User:bob"
	}
	b := startWith(t, guarded(newGuard(append(consume, allow(auth.Write, auth.Topic, "t"))...)))
	b.topic(t, "t", 1, nil)
	ctx := within(t, 30*time.Second)
	login := func(user string) kgo.Opt { return kgo.SASL(plain.Auth{User: user, Pass: user + "-pw"}.AsMechanism()) }
	producer := b.client(t, login("alice"))
	if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	consumer := b.client(t, login("bob"), kgo.ConsumeTopics("t"), kgo.ConsumerGroup(theGroup), kgo.DisableAutoCommit())
	got := consumer.PollFetches(ctx)
	if records := got.Records(); got.Err() != nil || len(records) != 1 {
		t.Fatalf("%d records, %v", len(records), got.Err())
	}
	if err := consumer.CommitRecords(ctx, got.Records()...); err != nil {
		t.Error(err)
	}
	err := consumer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("a consumer writes: %v", err)
	}
}

// Metadata lists only the topics that the client may describe, and auto-creation requires the Create permission.
func TestListsAreFiltered(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.Describe, auth.Topic, "mine"), allow(auth.Describe, auth.Topic, "new"))
	b := startWith(t, guarded(g))
	b.topic(t, "mine", 1, nil)
	b.topic(t, "other", 1, nil)
	r := b.as(t, "alice")
	all := kmsg.NewPtrMetadataRequest()
	all.Version, all.IncludeTopicAuthorizedOperations = 12, true
	got := r.ask(all).(*kmsg.MetadataResponse).Topics
	if len(got) != 1 || *got[0].Topic != "mine" || got[0].AuthorizedOperations != 1<<auth.Describe {
		t.Errorf("alice sees %+v", got)
	}
	made := kmsg.NewPtrMetadataRequest()
	made.Version, made.AllowAutoTopicCreation = 12, true
	made.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("new")}}
	wantCode(t, r.ask(made).(*kmsg.MetadataResponse).Topics[0].ErrorCode, kerr.TopicAuthorizationFailed)
	if _, err := b.Broker.Topic("new"); err == nil {
		t.Error("the topic was made")
	}
	g.grant(allow(auth.Describe, auth.Topic, "new"), allow(auth.Create, auth.Topic, "new"))
	wantCode(t, r.ask(made).(*kmsg.MetadataResponse).Topics[0].ErrorCode, nil)
	refusal := r.ask((&requirement{version: 7}).request(19, "other")).(*kmsg.CreateTopicsResponse).Topics[0].ErrorMessage
	if refusal == nil || !strings.HasSuffix(*refusal, "chronik acl allow alice create topic:other") {
		t.Errorf("the refusal says %v", refusal)
	}
}

// A change of permissions applies to a waiting fetch, to the partitions of an incremental
// fetch session, and to an open connection.
//
//test:race
func TestRightsAreTakenAway(t *testing.T) {
	t.Parallel()
	read := allow(auth.Read, auth.Topic, "t")
	g := newGuard(read)
	b := startWith(t, guarded(g))
	b.topic(t, "t", 1, nil)
	r := b.as(t, "alice")
	req := fetchFrom("t", 0, 0)
	req.SessionEpoch, req.MaxWaitMillis = 0, 1
	session := r.ask(req).(*kmsg.FetchResponse).SessionID
	if session == 0 {
		t.Fatal("no session")
	}
	refusedBy := func(resp kmsg.Response) {
		t.Helper()
		topics := resp.(*kmsg.FetchResponse).Topics
		if len(topics) != 1 || topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
			t.Errorf("answered %+v", resp)
		}
	}
	next := kmsg.NewPtrFetchRequest()
	next.Version, next.SessionID, next.SessionEpoch, next.MaxBytes, next.MinBytes = req.Version, session, 1, 1<<20, 1
	foreign := b.as(t, "bob").ask(next).(*kmsg.FetchResponse)
	wantCode(t, foreign.ErrorCode, kerr.FetchSessionIDNotFound)
	next.MaxWaitMillis = waitForever
	// Restore the permission, so that the next fetch is authorized and waits for records.
	g.grant(read)
	var id int32
	g.awaitCheck(t, func() { id = r.send(next) })
	g.grant()
	refusedBy(r.receive(next, id))
	next.SessionEpoch, next.MaxWaitMillis = 2, 0
	refusedBy(r.ask(next))
	g.grant(read)
	next.SessionEpoch = 3
	if got := r.ask(next).(*kmsg.FetchResponse); len(got.Topics) != 1 || got.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("with the right again: %+v", got)
	}
	replica := fetchFrom("t", 0, 0)
	replica.ReplicaID = 2
	refusedBy(r.ask(replica))
	next.SessionEpoch, next.MaxWaitMillis = 4, waitForever
	r.send(next)
	idle := b.as(t, "alice")
	g.change(func() { delete(g.users, "alice") })
	idle.closed()
	r.closed()
}

// awaitCheck calls f, and waits until the listener has made another permission check with g.
func (g *guard) awaitCheck(t *testing.T, f func()) {
	t.Helper()
	before := g.count("allowed")
	f()
	wait.Until(t, "a permission check", func() bool { return g.count("allowed") != before })
}

// A member that loses its permission on the group while its JoinGroup request is waiting gets an authorization error.
func TestMembersAreJudgedAgain(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.Read, auth.Group, theGroup))
	b := startWith(t, guarded(g))
	first := &idleMember{raw: b.as(t, "admin"), group: theGroup}
	enter([]*idleMember{first})
	second := &idleMember{raw: b.as(t, "alice"), group: theGroup}
	// The JoinGroup request of the second member waits until the first member rejoins.
	g.awaitCheck(t, func() { second.sent = second.send(second.join()) })
	g.grant()
	again := first.join()
	again.MemberID = first.id
	first.sent = first.send(again)
	wantCode(t, second.receive(second.join(), second.sent).(*kmsg.JoinGroupResponse).ErrorCode, kerr.GroupAuthorizationFailed)
}

// A regex subscription matches only the topics that the subscribing member may describe; other
// topics go to other members. Describing the group requires Describe on all of its assigned topics.
func TestRegexFindsWhatIsSeen(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.Read, auth.Group, theGroup), allow(auth.Describe, auth.Topic, "mine"))
	b := startWith(t, guarded(g))
	mine, other := b.topic(t, "mine", 1, nil).ID, b.topic(t, "other", 1, nil).ID
	// assigned sends heartbeats for member id until topic is assigned to it, and returns all its assigned topics.
	assigned := func(m *idleMember, id string, topic [16]byte) (topics map[[16]byte]bool) {
		t.Helper()
		beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Version, beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = 1, theGroup, id, 60_000
		beat.SubscribedTopicRegex, beat.Topics = kmsg.StringPtr(".*"), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for ctx := within(t, 10*time.Second); !topics[topic]; {
			resp := m.ask(beat).(*kmsg.ConsumerGroupHeartbeatResponse)
			if ctx.Err() != nil {
				t.Fatalf("it is not assigned: %+v", resp)
			}
			if resp.Assignment != nil {
				topics = make(map[[16]byte]bool)
				for _, a := range resp.Assignment.Topics {
					topics[a.TopicID] = true
				}
			}
			if resp.ErrorCode == 0 {
				next := kmsg.NewPtrConsumerGroupHeartbeatRequest()
				next.Version, next.Group, next.MemberID, next.MemberEpoch = 1, theGroup, id, resp.MemberEpoch
				beat = next
			}
		}
		return topics
	}
	alice := &idleMember{raw: b.as(t, "alice"), group: theGroup}
	alice.find()
	if got := assigned(alice, "a", mine); len(got) != 1 {
		t.Errorf("alice has %v", got)
	}
	describe := (&requirement{version: 1}).request(69, "")
	group := func(r *raw, want *kerr.Error, members int) {
		t.Helper()
		got := r.ask(describe).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		if wantCode(t, got.ErrorCode, want); len(got.Members) != members {
			t.Errorf("it shows %+v", got.Members)
		}
	}
	// Alice can describe the group, which shows that it has no topic that is hidden from her.
	group(alice.raw, nil, 1)
	admin := &idleMember{raw: b.as(t, "admin"), group: theGroup}
	if got := assigned(admin, "b", other); got[mine] {
		t.Errorf("two have one topic: %v", got)
	}
	group(alice.raw, kerr.TopicAuthorizationFailed, 0)
	group(admin.raw, nil, 2)
}

// A connection caches authorization decisions until users or ACLs change. It checks a topic
// once for writing and once for reading, whether requests identify the topic by name or by id.
func TestVerdictsAreKept(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.All, auth.Topic, "t"))
	b := startWith(t, guarded(unproved{g}))
	id := b.topic(t, "t", 1, nil).ID
	r := b.as(t, "alice")
	for i := range 20 {
		put, get := produceTo(9, "t", 0, batch(record.CodecNone, "x")), fetchFrom("t", 0, 0)
		if i%2 > 0 {
			put.Version, put.Topics[0].TopicID = 13, id
			get.Version, get.Topics[0].TopicID = 13, id
		}
		wantCode(t, produced(r.ask(put)).ErrorCode, nil)
		if got := r.ask(get).(*kmsg.FetchResponse).Topics; len(got) != 1 || got[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("fetched %+v", got)
		}
	}
	if n := g.count("allowed"); n != 2 {
		t.Errorf("asked %d times", n)
	}
}

var _ kafka.Security = (*guard)(nil)
