package api_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// grantACL allows a user an operation on the resources whose names begin with prefix.
func grantACL(t *testing.T, n *servertest.Node, user string, op auth.Operation, on auth.ResourceType, prefix string) {
	t.Helper()
	pattern := auth.Pattern{Type: on, Name: prefix, Kind: auth.Prefixed}
	rule := auth.ACL{Pattern: pattern, Principal: "User:" + user, Host: "*", Operation: op}
	if err := n.Node().Security().AddACL(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, rule); err != nil {
		t.Fatal(err)
	}
}

// openTail follows the topic orders, and returns once its first record has arrived.
func openTail(t *testing.T, n *servertest.Node, authorization string) io.Reader {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL+"/v1/topics/orders/records?from=earliest", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Authorization": {authorization}, "Accept": {"text/event-stream"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	for lines := bufio.NewScanner(resp.Body); lines.Scan() && !strings.Contains(lines.Text(), "hello"); {
		continue
	}
	return resp.Body
}

// The audit log has exactly the requests that were denied, including those that a handler
// or a security change denies, and none that succeeded by one of several permissions.
func TestAuditLogHasExactlyTheDenials(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), servertest.Unchecked())
	admin, shop := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("shop")}
	billing, guest := header{"Authorization", n.Login("billing")}, header{"Authorization", n.Login("guest")}
	grantACL(t, n, "shop", auth.Write, auth.Topic, "orders")
	grantACL(t, n, "shop", auth.Create, auth.Topic, "orders")
	grantACL(t, n, "billing", auth.Read, auth.Topic, "orders")
	grantACL(t, n, "billing", auth.Read, auth.Group, "billing")
	call(t, n, "POST /v1/topics/orders/records", []byte("hello"), shop).want(201)
	call(t, n, "POST /v1/groups/billing/poll", []byte(`{"topics":["orders"]}`), asJSON, billing).want(200)
	call(t, n, "GET /v1/topics", nil, guest).want(200)
	kafkaAs := func(who header) *kgo.Client {
		user, password, _ := (&http.Request{Header: http.Header{who[0]: {who[1]}}}).BasicAuth()
		c, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	if err := kafkaAs(shop).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if listed := n.Node().Security().Refusals(); len(listed) > 0 {
		t.Errorf("every request succeeded, but the status has %+v", listed)
	}

	var token struct{ Token string }
	made := call(t, n, "POST /v1/tokens", []byte(`{"scope":[{"type":"topic","name":"orders","operations":["describe"]}]}`), asJSON, shop)
	if err := json.Unmarshal(made.want(201).body, &token); err != nil {
		t.Fatal(err)
	}
	scoped := header{"Authorization", "Bearer " + token.Token}
	var want []string
	for _, c := range []struct {
		request, body string
		who           header
		event         string
	}{
		{"PATCH /v1/users/guest", `{"roles":["admin"]}`, guest, "guest admin PATCH /v1/users/{user}"},
		{"GET /v1/cluster/backup", "", guest, "guest admin GET /v1/cluster/backup"},
		{"GET /v1/users", "", guest, "guest acl GET /v1/users"},
		{"GET /readyz?verbose", "", guest, "guest acl GET /readyz"},
		{"POST /v1/tokens", `{"owner":"shop"}`, guest, "guest other POST /v1/tokens"},
		{"PUT /v1/users/shop/password", `{}`, guest, "guest other PUT /v1/users/{user}/password"},
		{"POST /v1/topics", `{"name":"new"}`, guest, "guest acl POST /v1/topics"},
		{"GET /v1/records?topics=orders", "", guest, "guest acl GET /v1/records"},
		{"POST /v1/transactions", `{"produce":[{"topic":"bills","value":"x"}]}`, shop, "shop acl POST /v1/transactions"},
		{"POST /v1/groups/billing/poll", `{"topics":["bills"]}`, billing, "billing acl POST /v1/groups/{group}/poll"},
		{"POST /v1/topics/orders/records", "{}", scoped, "shop scope POST /v1/topics/{topic}/records"},
		{"GET /v1/cluster", "", header{"Authorization", "Bearer stale"}, "ANONYMOUS credentials GET /v1/cluster"},
	} {
		if a := call(t, n, c.request, []byte(c.body), asJSON, c.who); a.StatusCode != 401 && a.StatusCode != 403 {
			t.Errorf("%s: %s %s", c.request, a.Status, a.body)
		}
		want = append(want, c.event)
	}
	delegation := kmsg.NewPtrCreateDelegationTokenRequest()
	delegation.OwnerPrincipalType, delegation.OwnerPrincipalName = new("User"), new("shop")
	if resp, err := delegation.RequestWith(t.Context(), kafkaAs(guest).SeedBrokers()[0]); err != nil || resp.ErrorCode == 0 {
		t.Errorf("another user's delegation token: %+v, %v", resp, err)
	}
	first := openTail(t, n, billing[1])
	call(t, n, "DELETE /v1/acls?principal=User:billing", nil, admin).want(200)
	_, _ = io.Copy(io.Discard, first) // until the node ends it
	grantACL(t, n, "billing", auth.Read, auth.Topic, "orders")
	second := openTail(t, n, billing[1])
	call(t, n, "DELETE /v1/users/billing", nil, admin).want(204)
	_, _ = io.Copy(io.Discard, second)
	want = append(want, "guest other CreateDelegationToken", "billing acl GET /v1/topics/{topic}/records",
		"billing revoked GET /v1/topics/{topic}/records")

	var got []string
	wait.Until(t, "the last denial in the audit log", func() bool {
		got = nil
		for line := range bytes.Lines(call(t, n, "GET /v1/topics/__audit/records?from=earliest&format=value", nil, admin).body) {
			var e security.Event
			if json.Unmarshal(line, &e) == nil && e.Event == "refused" {
				got = append(got, fmt.Sprint(strings.TrimPrefix(e.Principal, "User:"), " ", e.Reason, " ", e.Request))
			}
		}
		return slices.Contains(got, want[len(want)-1])
	})
	if !slices.Equal(got, want) {
		t.Errorf("audited:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// An open node lists the clients that enforcing will break, and no others.
func TestOpenNodeListsWhatWillBreak(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.Unchecked())
	call(t, n, "POST /v1/topics/orders/records", []byte("hello")).want(201)
	call(t, n, "POST /v1/topics/other/records", []byte("hello")).want(201)
	openTail(t, n, "") // from before there were users
	listed := func() (list []string) {
		for _, r := range n.Node().Security().Refusals() {
			if r.Served && r.Host.IsValid() {
				list = append(list, r.Principal+": "+r.Advice)
			}
		}
		slices.Sort(list)
		return slices.Compact(list)
	}
	billing, nightly := header{"Authorization", n.Login("billing")}, header{"Authorization", n.Login("nightly")}
	wait.Until(t, "the anonymous stream", func() bool { return len(listed()) > 0 })
	grantACL(t, n, "billing", auth.Read, auth.Topic, "orders")
	grantACL(t, n, "billing", auth.Read, auth.Group, "billing")
	call(t, n, "POST /v1/groups/billing/poll", []byte(`{"topics":["orders"]}`), asJSON, billing).want(200)
	call(t, n, "GET /v1/topics", nil, billing).want(200)
	call(t, n, "GET /v1/cluster/backup", nil, nightly).want(200)
	call(t, n, "POST /v1/topics", []byte(`{"name":"orders"}`), asJSON, nightly).want(409) // it will be 403
	call(t, n, "PUT /v1/topics/orders", []byte(`{"configs":{"cleanup.policy":"delete"}}`), asJSON, billing).want(200)
	call(t, n, "GET /v1/cluster", nil, header{"Authorization", "Bearer for-the-proxy"}).want(200)
	want := []string{
		"User:ANONYMOUS: it has to log in",
		"User:ANONYMOUS: its credentials are wrong or have expired",
		"User:billing: chronik acl allow billing describeconfigs topic:orders",
		"User:billing: its listings omit resources that it may not describe; for example: chronik acl allow billing describe topic:other",
		"User:nightly: GET /v1/cluster/backup requires the admin role: chronik user alter nightly --role admin",
		"User:nightly: chronik acl allow nightly create topic:orders",
	}
	if got := listed(); !slices.Equal(got, want) {
		t.Errorf("listed:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// The status counts requests, not permission checks, and a running stream keeps its time current.
func TestStatusCountsRequestsAndFollowsStreams(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithClock(now), servertest.Unchecked())
	admin, billing := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("billing")}
	call(t, n, "POST /v1/topics/orders/records", []byte("hello"), admin).want(201)
	call(t, n, "POST /v1/topics/bills/records", []byte("hello"), admin).want(201)
	call(t, n, "POST /v1/groups/billing/poll", []byte(`{"topics":["bills"]}`), asJSON, billing).want(200)
	call(t, n, "GET /v1/topics", nil, billing).want(200)
	for _, authorization := range []string{"", "Bearer wrong", billing[1]} {
		openTail(t, n, authorization)
	}
	ahead.Add(int64(2 * time.Second))
	since := now()
	call(t, n, "POST /v1/topics/orders/records", []byte("more"), admin).want(201)
	wait.Until(t, "the time of three streams to move", func() bool {
		return len(slices.DeleteFunc(n.Node().Security().Refusals(), func(r security.Refusal) bool {
			return r.Resource.Name != "orders" || r.Last.Before(since)
		})) == 3
	})
	for _, r := range n.Node().Security().Refusals() {
		if r.Count != 1 {
			t.Errorf("one request is counted as %+v", r)
		}
	}
}
