package kafka_test

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// hiddenFixture starts a broker with a topic "canary" that the group theGroup and the transaction
// theTransaction both use. It returns a connection of the user alice, and the id of that topic.
func hiddenFixture(t *testing.T, g *guard) (alice *raw, canaryID [16]byte) {
	b := startWith(t, guarded(g))
	b.topic(t, "mine", 1, nil)
	canaryID = b.topic(t, "canary", 1, nil).ID
	admin := b.as(t, "admin")
	admin.makeGroup("canary")
	admin.beginTransaction("canary")
	join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	join.Version, join.Group, join.MemberID, join.RebalanceTimeoutMillis = 1, theGroup, "a", 60_000
	join.SubscribedTopicNames, join.Topics = []string{"canary"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	wantCode(t, admin.ask(join).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, nil)
	return b.as(t, "alice"), canaryID
}

// eachRequest calls visit for every requirement in permissionTable that needs ACLs, in API key order.
func eachRequest(visit func(key int16, n *requirement)) {
	table := permissionTable()
	for _, key := range slices.Sorted(maps.Keys(table)) {
		for i := range table[key] {
			if n := &table[key][i]; n.grade == "" {
				visit(key, n)
			}
		}
	}
}

// No response reveals the name or id of a topic that the client may not describe, even if the
// client has access to a group and a transaction that use the topic.
func TestNoResponseMentionsAHiddenTopic(t *testing.T) {
	t.Parallel()
	alice, id := hiddenFixture(t, newGuard(
		allow(auth.Describe, auth.Topic, "mine"), allow(auth.All, auth.Group, theGroup),
		allow(auth.Describe, auth.TransactionalID, theTransaction),
	))
	eachRequest(func(key int16, n *requirement) {
		named, all := n.request(key, "mine"), n.request(key, "mine")
		eachField(reflect.ValueOf(all).Elem(), func(name string, v reflect.Value) {
			if name == "Topics" {
				v.SetZero()
			}
		})
		for _, req := range []kmsg.Request{named, all} {
			if body := alice.body(alice.send(req)); bytes.Contains(body, []byte("canary")) || bytes.Contains(body, id[:]) {
				t.Errorf("%s: %q", kmsg.NameForKey(key), body)
			}
		}
	})
}

// Every API gives the same response for a group or transaction that the client may not access
// as for one that does not exist.
func TestHiddenGroupsAndTransactionsLookAbsent(t *testing.T) {
	t.Parallel()
	alice, _ := hiddenFixture(t, newGuard(allow(auth.Read, auth.Topic, "mine"), allow(auth.Write, auth.Topic, "mine")))
	// The id has the same length as theGroup and theTransaction, so that the responses have equal sizes.
	const absent = "z"
	compared := 0
	eachRequest(func(key int16, n *requirement) {
		there, missing, names := n.request(key, "mine"), n.request(key, "mine"), false
		eachField(reflect.ValueOf(missing).Elem(), func(_ string, v reflect.Value) {
			if v.Kind() == reflect.String && (v.String() == theGroup || v.String() == theTransaction) {
				v.SetString(absent)
				names = true
			}
		})
		if !names {
			return
		}
		compared++
		a, b := alice.body(alice.send(there)), alice.body(alice.send(missing))
		same := func(x, y byte) bool { return x == y || y == absent[0] && (x == theGroup[0] || x == theTransaction[0]) }
		if !slices.EqualFunc(a, b, same) {
			t.Errorf("%s reveals that it exists:\n%q\n%q", kmsg.NameForKey(key), a, b)
		}
	})
	if compared < 15 {
		t.Errorf("only %d requests name a group or a transaction", compared)
	}
}

// eachField calls visit for root and every value nested in it, with the name of the enclosing struct field.
func eachField(root reflect.Value, visit func(name string, v reflect.Value)) {
	var walk func(name string, v reflect.Value)
	walk = func(name string, v reflect.Value) {
		visit(name, v)
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				walk(name, v.Elem())
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(name, v.Index(i))
			}
		case reflect.Struct:
			for i := range v.NumField() {
				if field := v.Type().Field(i); field.IsExported() {
					walk(field.Name, v.Field(i))
				}
			}
		}
	}
	walk("", root)
}
