package api_test

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/test/servertest"
)

// Hidden resources are named canary. Nothing is named absent.
const canary, absent, canaryConfig = "canary", "absent", "7654321"

// securedNode is an enforced node with its administrator.
type securedNode struct {
	t *testing.T
	*servertest.Node
	admin header
}

func startSecured(t *testing.T) securedNode {
	t.Helper()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), servertest.Unchecked())
	return securedNode{t, n, header{"Authorization", n.Administrator()}}
}

func (n securedNode) send(as header, what, body string) answer {
	n.t.Helper()
	if body == "" {
		return call(n.t, n.Node, what, nil, as)
	}
	return call(n.t, n.Node, what, []byte(body), as, asJSON)
}

// user creates a user with ACLs; see acl.
func (n securedNode) user(name string, acls ...string) header {
	n.t.Helper()
	login := header{"Authorization", n.Login(name)}
	for _, acl := range acls {
		n.acl(name, acl)
	}
	return login
}

// acl adds an ACL such as "allow read topic orders".
func (n securedNode) acl(user, acl string) {
	n.t.Helper()
	f := strings.Fields(acl)
	n.send(n.admin, "POST /v1/acls", fmt.Sprintf(`{"principal":"User:%s","deny":%t,"operation":%q,"type":%q,"name":%q}`,
		user, f[0] == "deny", f[1], f[2], f[3])).want(http.StatusCreated)
}

// indirectRequests name a resource, NAME, in the query or the body. The caller may use the
// topic "mine" and the group "shared".
func indirectRequests() [][2]string {
	return [][2]string{
		{"GET /v1/topics?prefix=NAME", ""},
		{"GET /v1/groups?prefix=NAME&lag=true", ""},
		{"GET /v1/transactions?prefix=NAME", ""},
		{"GET /v1/records?topics=NAME,mine", ""},
		{"POST /v1/topics", `{"name":"NAME"}`},
		{"POST /v1/groups/shared/poll", `{"topics":["NAME"],"wait_ms":0}`},
		{"PUT /v1/groups/shared/offsets", `{"topic":"NAME","to":"earliest","partitions":[7]}`},
		{"POST /v1/transactions", `{"produce":[{"topic":"NAME","value":"x"}]}`},
		{"POST /v1/transactions", `{"commit":{"group":"shared","offsets":[{"topic":"NAME","partition":7,"offset":0}]}}`},
		{"POST /v1/transactions", `{"commit":{"group":"NAME","offsets":[{"topic":"mine","partition":0,"offset":0}]}}`},
		{"POST /v1/cluster/recovery", `{"topic":"NAME","dry_run":true}`},
		{"POST /v1/cluster/elections", `{"topic":"NAME"}`},
		{"POST /v1/tokens", `{"owner":"NAME"}`},
		{"POST /v1/acls/check", `{"principal":"User:NAME","type":"topic","name":"mine","operation":"read"}`},
		{"POST /v1/acls/check", `{"principal":"User:alice","type":"topic","name":"NAME","operation":"read"}`},
		{"PUT /v1/users/NAME/password", `{"old_password":"not the right one"}`},
	}
}

// Every route responds alike to a hidden resource and to one that does not exist, and no
// response about a visible resource mentions a hidden one.
func TestHiddenResourcesLookAbsent(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	n.user(canary)
	alice := n.user("alice", "allow all topic mine", "allow all group shared", "allow describe transactionalId shared")
	n.send(n.admin, "POST /v1/topics", `{"name":"mine","partitions":1}`).want(http.StatusCreated)
	n.send(n.admin, "POST /v1/topics", `{"name":"canary","partitions":3,"configs":{"retention.ms":"`+canaryConfig+`"}}`).
		want(http.StatusCreated)
	for _, name := range []string{canary, "shared"} {
		n.send(n.admin, "POST /v1/transactions", `{"id":"`+name+`","produce":[{"topic":"canary","value":"x"},{"topic":"mine","value":"x"}],`+
			`"commit":{"group":"`+name+`","offsets":[{"topic":"canary","partition":0,"offset":0}]}}`).want(http.StatusOK)
	}
	n.send(n.admin, "POST /v1/groups/shared/poll", `{"topics":["canary","mine"]}`).want(http.StatusOK)
	var token struct{ ID string }
	n.send(n.admin, "POST /v1/tokens", `{"owner":"canary","note":"canary"}`).want(http.StatusCreated).decode(&token)
	otherToken := strings.Repeat("a", len(token.ID))

	varying := regexp.MustCompile(`"trace_id":"\w*"|` + strings.Join([]string{canary, absent, token.ID, otherToken}, "|"))
	response := func(what, body, name, tokenID string) string {
		fill := strings.NewReplacer("NAME", name, "{token}", tokenID)
		a := n.send(alice, fill.Replace(what), fill.Replace(body))
		if a.StatusCode == http.StatusBadRequest || a.StatusCode == http.StatusUnsupportedMediaType {
			t.Errorf("%s does not reach authorization: %s", what, a.body)
		}
		return varying.ReplaceAllString(fmt.Sprintf("%s %s %s", a.Status, slices.Sorted(maps.Keys(a.Header)), a.body), "")
	}
	path := func(route, topic, group string) string {
		return strings.NewReplacer("{topic}", topic, "{group}", group, "{id}", group, "{user}", group, "{member}", "m",
			"{partition}", "0", "{offset}", "0", "{key}", "k", "{node}", "1").Replace(route)
	}
	routes, requests := slices.Sorted(maps.Keys(api.RegisteredRoutes(t))), indirectRequests()
	for _, route := range routes {
		if what := path(route, "NAME", "NAME"); strings.Contains(what, "NAME") || strings.Contains(what, "{token}") {
			requests = append(requests, [2]string{what, ""})
		}
	}
	if len(requests) < 50 {
		t.Fatalf("only %d requests", len(requests))
	}
	for _, r := range requests {
		if there, missing := response(r[0], r[1], canary, token.ID), response(r[0], r[1], absent, otherToken); there != missing {
			t.Errorf("%s %s reveals that the resource exists:\n%s\n%s", r[0], r[1], there, missing)
		}
	}
	for _, route := range append(routes, "GET /v1/groups?lag=true", "GET /v1/topics?limit=1") {
		if !strings.HasPrefix(route, "GET ") {
			continue
		}
		a := n.send(alice, path(route, "mine", "shared"), "")
		if body := string(a.body); strings.Contains(body, canary) || strings.Contains(body, canaryConfig) {
			t.Errorf("%s shows a hidden resource: %s", route, body)
		}
	}
}

func TestCountsAndPagesOmitHiddenTopics(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	alice := n.user("alice", "allow describe topic a")
	for _, name := range []string{"a", "b", "c"} {
		n.send(n.admin, "PUT /v1/topics/"+name, `{"partitions":2}`).want(http.StatusCreated)
	}
	var cluster struct {
		Topics, Partitions int
		Nodes              []struct{ Leaders, Replicas int }
	}
	n.send(alice, "GET /v1/cluster", "").want(http.StatusOK).decode(&cluster)
	if got := fmt.Sprint(cluster); got != "{1 2 [{2 2}]}" {
		t.Errorf("topics, partitions, leaders and replicas: %s, want those of topic a", got)
	}
	n.acl("alice", "allow describe cluster kafka-cluster")
	if n.send(alice, "GET /v1/cluster", "").want(http.StatusOK).decode(&cluster); cluster.Topics < 3 {
		t.Errorf("%d topics with Describe on the cluster", cluster.Topics)
	}
	if page := string(n.send(alice, "GET /v1/topics?limit=1", "").want(http.StatusOK).body); strings.Contains(page, "next_page_token") {
		t.Errorf("the page token reveals more topics: %s", page)
	}
}

// No response shows configs, or confirms a guess of them, without DescribeConfigs.
func TestChangesDoNotRevealConfigs(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	const topic = "/v1/topics/orders"
	const right, wrong = `{"configs":{"retention.ms":"` + canaryConfig + `"}}`, `{"configs":{"retention.ms":"1000"}}`
	creator := n.user("creator", "allow create topic orders", "allow write topic orders")
	operator := n.user("operator", "allow alter topic orders", "allow alterConfigs topic orders", "deny describeConfigs topic orders")
	n.send(creator, "PUT "+topic, right).want(http.StatusCreated)
	for _, c := range []struct {
		as         header
		what, body string
		status     int
	}{
		{operator, "PUT " + topic, right, http.StatusForbidden},
		{operator, "PUT " + topic, wrong, http.StatusForbidden},
		{operator, "POST " + topic + "/partitions", `{"count":20}`, http.StatusOK},
		{operator, "PATCH " + topic, `{"configs":{"max.message.bytes":"2000"}}`, http.StatusOK},
		{creator, "PUT " + topic, right, http.StatusOK},
		{creator, "PUT " + topic, wrong, http.StatusConflict},
	} {
		if a := n.send(c.as, c.what, c.body); a.StatusCode != c.status || strings.Contains(string(a.body), canaryConfig) {
			t.Errorf("%s %s: %s, want %d without configs: %s", c.what, c.body, a.Status, c.status, a.body)
		}
	}
}

func TestLagHistoryOmitsHiddenGroupsAndTopics(t *testing.T) {
	t.Parallel()
	history := func(visible func(group, topic string) bool, add func(time.Time, int64, bool)) {
		var total int64
		for reader, lag := range map[[2]string]int64{{"shared", "mine"}: 1, {"shared", canary}: 20, {canary, "mine"}: 300} {
			if visible(reader[0], reader[1]) {
				total += lag
			}
		}
		add(time.Now(), total, visible(canary, ""))
	}
	node := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(),
		servertest.WithAPIDeps(func(d *api.Deps) { d.LagHistory = history }))
	n := securedNode{t, node, header{"Authorization", node.Administrator()}}
	for want, user := range map[string]header{
		"{[{321 true}]}": n.admin, "{[{0 false}]}": n.user("bob", "allow describe cluster kafka-cluster"),
		"{[{1 false}]}": n.user("alice", "allow describe topic mine", "allow describe group shared"),
	} {
		var got struct {
			Samples []struct {
				Lag        int64
				Incomplete bool
			}
		}
		n.send(user, "GET /v1/cluster/lag/history", "").want(http.StatusOK).decode(&got)
		if fmt.Sprint(got) != want {
			t.Errorf("%v, want %s", got, want)
		}
	}
}
