package api_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// startStream sends the first line of a body that goes on, and returns when it is
// answered.
func startStream(r *http.Request, body io.Writer, line string) (*http.Response, error) {
	sent := make(chan error, 1)
	go func() {
		_, err := io.WriteString(body, line)
		sent <- err
	}()
	resp, err := http.DefaultClient.Do(r)
	return resp, errors.Join(err, <-sent)
}

// Users do what they were given rights for, see what they may know of, and are
// gone at once when they are deleted, in the middle of a stream, too.
//
//test:quick
//test:race
func TestUsersOverHTTP(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	alice := header{"Authorization", n.Login("alice")}
	allow := func(rule string) {
		t.Helper()
		call(t, n, "POST /v1/acls", []byte(rule), asJSON, admin).want(201)
	}
	orders := []byte("hello")
	call(t, n, "GET /v1/topics", nil, alice, header{"Host", "node1.example:8080"}).want(200)
	call(t, n, "POST /v1/topics/orders/records", orders).problem(http.StatusUnauthorized, "unauthenticated")
	call(t, n, "POST /v1/topics/orders/records", orders, alice).problem(http.StatusForbidden, "forbidden")
	allow(`{"principal":"User:alice","operation":"write","type":"topic","name":"orders"}`)
	call(t, n, "POST /v1/topics/orders/records", orders, alice).problem(http.StatusForbidden, "forbidden") // it would be created
	call(t, n, "POST /v1/topics/orders/records", orders, admin).want(201)
	call(t, n, "POST /v1/topics/hidden/records", orders, admin).want(201)
	call(t, n, "POST /v1/topics/orders/records", orders, alice).want(201)
	if list := string(call(t, n, "GET /v1/topics", nil, alice).want(200).body); !strings.Contains(list, "orders") || strings.Contains(list, `"hidden"`) {
		t.Errorf("alice sees %s", list)
	}
	for _, topic := range []string{"hidden", "not-there"} { // both alike
		call(t, n, "GET /v1/topics/"+topic, nil, alice).problem(http.StatusForbidden, "forbidden")
	}
	call(t, n, "GET /v1/cluster/backup", nil, alice).problem(http.StatusForbidden, "forbidden")
	call(t, n, "PUT /v1/users/mallory", []byte(`{"roles":["admin"]}`), asJSON, alice).problem(http.StatusForbidden, "forbidden")

	allow(`{"principal":"User:alice","operation":"read","type":"topic","name":"ord","pattern":"prefixed"}`)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL+"/v1/topics/orders/records?from=earliest", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Authorization": {alice[1]}, "Accept": {"text/event-stream"}}
	resp, err := (&http.Client{Timeout: 30 * time.Second}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() && !strings.Contains(lines.Text(), "hello") {
		continue
	}
	bob := header{"Authorization", n.Login("bob")}
	allow(`{"principal":"User:bob","operation":"write","type":"topic","name":"orders"}`)
	call(t, n, "PATCH /v1/quotas", []byte(`{"user":"bob","limits":{"producer_byte_rate":10}}`), asJSON, admin).want(200)
	call(t, n, "POST /v1/topics/orders/records", make([]byte, 10_000), bob).want(201)
	used := call(t, n, "POST /v1/topics/orders/records", orders, bob).problem(http.StatusTooManyRequests, "quota_exceeded")
	if used.RetryAfterMs == nil || *used.RetryAfterMs < 900_000 {
		t.Errorf("the client is not told to wait a thousand seconds: %+v", used)
	}
	body, more := io.Pipe()
	defer more.Close()
	write, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/v1/topics/orders/batches", body)
	if err != nil {
		t.Fatal(err)
	}
	write.Header = http.Header{"Authorization": {alice[1]}, "Content-Type": {"application/x-ndjson"}}
	writes, err := startStream(write, more, `{"value":"first"}`+"\n")
	if err != nil {
		t.Fatal(err)
	}
	defer writes.Body.Close()
	if writes.StatusCode != http.StatusOK {
		t.Fatal(writes.Status)
	}
	call(t, n, "DELETE /v1/users/alice", nil, admin).want(204)
	if _, err := io.WriteString(more, `{"value":"last"}`+"\n"); err != nil {
		t.Error(err)
	}
	if answers, err := io.ReadAll(writes.Body); err != nil || !strings.Contains(string(answers), "credentials_expired") {
		t.Errorf("a deleted user writes on: %v, %s", err, answers)
	}
	rest := ""
	for lines.Scan() {
		rest += lines.Text() + "\n"
	}
	if lines.Err() != nil || !strings.Contains(rest, "credentials_expired") {
		t.Errorf("the stream of a deleted user: %v, %s", lines.Err(), rest)
	}
	call(t, n, "GET /v1/topics", nil, alice).problem(http.StatusUnauthorized, "invalid_credentials")

	// An administrator can read these events in the audit log.
	wait.UntilState(t, "the audit entries", func() (bool, any) {
		log := string(call(t, n, "GET /v1/topics/__audit/records?from=earliest", nil, admin).body)
		return strings.Contains(log, `deleting user \\\"alice`) && strings.Contains(log, "refused") && strings.Contains(log, "login_failed"), log
	})
}

// A quota counts what comes and goes in every form, not only what says its size and
// what is read in pages. A poll of a member waits for it, and ends with his user.
func TestQuotasCountEveryForm(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	record := make([]byte, 10_000)
	call(t, n, "POST /v1/topics/orders/records", record, admin).want(201)
	user := func(name, quota string) header {
		t.Helper()
		as := header{"Authorization", n.Login(name)}
		for _, on := range []string{"topic", "group"} {
			rule := `{"principal":"User:` + name + `","operation":"all","type":"` + on + `","name":"*"}`
			call(t, n, "POST /v1/acls", []byte(rule), asJSON, admin).want(201)
		}
		call(t, n, "PATCH /v1/quotas", []byte(`{"user":"`+name+`","limits":{"`+quota+`":10}}`), asJSON, admin).want(200)
		return as
	}

	chunked := user("chunked", "producer_byte_rate")
	r := request(t, n, "POST /v1/topics/orders/records", record, chunked)
	r.ContentLength = -1
	roundTrip(t, n, r).want(201)
	call(t, n, "POST /v1/topics/orders/records", record, chunked).problem(http.StatusTooManyRequests, "quota_exceeded")

	maker := user("maker", "controller_mutation_rate")
	call(t, n, "POST /v1/topics", []byte(`{"name":"wide","partitions":200}`), asJSON, maker).want(201)
	call(t, n, "POST /v1/topics", []byte(`{"name":"other"}`), asJSON, maker).problem(http.StatusTooManyRequests, "quota_exceeded")
	call(t, n, "PUT /v1/topics/other", nil, maker).problem(http.StatusTooManyRequests, "quota_exceeded")
	call(t, n, "PUT /v1/topics/wide", nil, maker).want(200)
	for route, body := range map[string]string{ // made on the way
		"POST /v1/topics/other/records": "{}", "POST /v1/topics/other/batches": `{"records":[{"value":"x"}]}`, "PUT /v1/topics/other/keys/a": "{}",
	} {
		call(t, n, route, []byte(body), asJSON, maker).problem(http.StatusTooManyRequests, "quota_exceeded")
	}
	call(t, n, "GET /v1/topics/other", nil, admin).want(404)

	single := user("single", "consumer_byte_rate")
	call(t, n, "GET /v1/topics/orders/partitions/0/records/0", nil, single).want(200)
	call(t, n, "GET /v1/topics/orders/partitions/0/records/0", nil, single).problem(http.StatusTooManyRequests, "quota_exceeded")

	member := user("member", "consumer_byte_rate")
	poll := `{"topics":["orders"],"from":"earliest","limit":1,"wait_ms":`
	first := call(t, n, "POST /v1/groups/g/poll", []byte(poll+`20000}`), asJSON, member).want(200).body
	var page struct {
		Member  string
		Records []any
	}
	if err := json.Unmarshal(first, &page); err != nil || len(page.Records) == 0 {
		t.Fatalf("a poll without records: %v, %.200s", err, first)
	}
	curious := header{"Authorization", n.Login("curious")} // he may know of the group, not of its topic
	call(t, n, "POST /v1/acls", []byte(`{"principal":"User:curious","operation":"describe","type":"group","name":"g"}`), asJSON, admin).want(201)
	if g := string(call(t, n, "GET /v1/groups/g", nil, curious).want(200).body); !strings.Contains(g, page.Member) || strings.Contains(g, "orders") {
		t.Errorf("a group shows its topics: %s", g)
	}
	poll = `{"member":"` + page.Member + `",` + poll[1:]
	again := string(call(t, n, "POST /v1/groups/g/poll", []byte(poll+`0}`), asJSON, member).want(200).body)
	if !strings.Contains(again, `"records":[]`) {
		t.Errorf("a member over his quota reads on: %.200s", again)
	}
	sent, waits := make(chan struct{}), make(chan int, 1)
	r = request(t, n, "POST /v1/groups/g/poll", []byte(poll+`30000}`), asJSON, member)
	r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		WroteRequest: func(httptrace.WroteRequestInfo) { close(sent) },
	}))
	go func() {
		status := 0
		if resp, err := n.Client.Do(r); err == nil {
			status = resp.StatusCode
			_ = resp.Body.Close()
		}
		waits <- status
	}()
	<-sent
	call(t, n, "DELETE /v1/users/member", nil, admin).want(204)
	if status := <-waits; status != http.StatusUnauthorized {
		t.Errorf("the poll of a deleted user ends with %d", status)
	}
}

// Configs of a topic take a right of their own, in each answer that has the topic. Who
// lacks it was not refused what he asked for.
func TestConfigsTakeTheirRight(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin, alice := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("alice")}
	call(t, n, "POST /v1/topics", []byte(`{"name":"orders","configs":{"retention.ms":"7654321"}}`), asJSON, admin).want(201)
	for _, right := range []string{"describe", "describeConfigs"} {
		rule := `{"principal":"User:alice","operation":"` + right + `","type":"topic","name":"orders"}`
		call(t, n, "POST /v1/acls", []byte(rule), asJSON, admin).want(201)
		for _, what := range []string{"GET /v1/topics", "GET /v1/topics/orders", "PUT /v1/topics/orders"} {
			got := string(call(t, n, what, nil, alice).want(200).body)
			if shown := strings.Contains(got, "7654321"); !strings.Contains(got, "orders") || shown != (right == "describeConfigs") {
				t.Errorf("%s with %s: %s", what, right, got)
			}
		}
	}
	if state := string(call(t, n, "GET /v1/security", nil, admin).want(200).body); strings.Contains(state, "User:alice") {
		t.Errorf("alice was refused something: %s", state)
	}
}

// One rule is deleted by all that it is: those beside it hold, a denial among them.
func TestOneRuleIsDeleted(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	const rule = `{"principal":"User:alice","operation":"Read","type":"Topic","name":"orders"`
	for _, more := range []string{`}`, `,"pattern":"prefixed"}`, `,"deny":true}`, `,"host":"127.0.0.9"}`} {
		call(t, n, "POST /v1/acls", []byte(rule+more), asJSON, admin).want(201)
	}
	const one = "/v1/acls?principal=User:alice&operation=Read&type=Topic&name=orders"
	count := func(a answer) int { return strings.Count(string(a.want(200).body), `"principal"`) }
	if got := count(call(t, n, "DELETE "+one+"&pattern=literal&host=*&deny=false", nil, admin)); got != 1 {
		t.Errorf("%d rules were deleted", got)
	}
	for _, left := range []string{"&pattern=prefixed", "&deny=true", "&host=127.0.0.9"} {
		if got := count(call(t, n, "GET "+one+left, nil, admin)); got != 1 {
			t.Errorf("%s: %d rules are left", left, got)
		}
	}
	bad(t, n, "DELETE "+one+"&pattern=some", nil, admin).problem(http.StatusBadRequest, "invalid_parameter")
	call(t, n, "DELETE /v1/acls?deny=false", nil, admin).problem(http.StatusBadRequest, "bad_request")
}

// Who may create topics, but not know of one, is refused alike whether it exists or
// not; who may know of it needs Create only where it does not.
func TestEnsuringTellsNothing(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	call(t, n, "POST /v1/topics", []byte(`{"name":"there"}`), asJSON, admin).want(201)
	creator, reader := header{"Authorization", n.Login("creator")}, header{"Authorization", n.Login("reader")}
	grant := func(who, operation, on string) {
		t.Helper()
		rule := `{"principal":"User:` + who + `","operation":"` + operation + `",` + on + `}`
		call(t, n, "POST /v1/acls", []byte(rule), asJSON, admin).want(201)
	}
	grant("creator", "create", `"type":"cluster","name":"kafka-cluster"`)
	grant("reader", "describe", `"type":"topic","name":"*"`)
	var refusals []string
	for _, name := range []string{"there", "gone"} {
		p := call(t, n, "PUT /v1/topics/"+name, nil, creator).problem(http.StatusForbidden, "forbidden")
		refusals = append(refusals, strings.ReplaceAll(p.Detail, name, "NAME"))
	}
	if refusals[0] != refusals[1] || !strings.Contains(refusals[0], "lacks Describe") {
		t.Errorf("the refusals differ: %q", refusals)
	}
	call(t, n, "PUT /v1/topics/there", nil, reader).want(200)
	call(t, n, "PUT /v1/topics/gone", nil, reader).problem(http.StatusForbidden, "forbidden")
	grant("creator", "describe", `"type":"topic","name":"gone"`)
	call(t, n, "PUT /v1/topics/gone", nil, creator).want(201)
}

// Pages ask what their user may do: with a token, what the token may.
func TestOneselfIsAsked(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t))
	for _, without := range []*servertest.Node{n, servertest.Start(t)} { // and one without a secret file
		if who := string(call(t, without, "GET /v1/login", nil).want(200).body); !strings.Contains(who, `"accounts":false`) {
			t.Errorf("without users: %s", who)
		}
	}
	admin := header{"Authorization", n.Administrator()}
	if who := string(call(t, n, "GET /v1/login", nil).want(200).body); !strings.Contains(who, `"accounts":true`) {
		t.Errorf("with a user: %s", who)
	}
	made := call(t, n, "POST /v1/tokens", []byte(`{"scope":[{"operations":["Read"],"type":"Topic","name":"orders"}]}`), asJSON, admin)
	var token struct{ Token string }
	if err := json.Unmarshal(made.want(201).body, &token); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		as        header
		operation string
		want      string
	}{
		{admin, "Write", "true"}, {header{"Authorization", "Bearer " + token.Token}, "Read", "true"},
		{header{"Authorization", "Bearer " + token.Token}, "Write", "false"},
	} {
		question := `{"principal":"User:administrator","type":"Topic","name":"orders","operation":"` + c.operation + `"}`
		got := string(call(t, n, "POST /v1/acls/check", []byte(question), asJSON, c.as).want(200).body)
		if !strings.Contains(got, `"allowed":`+c.want) {
			t.Errorf("%s by %.20s: %s", c.operation, c.as[1], got)
		}
	}
}

// Programs are told how to log in. The console's calls are not, on plain HTTP
// beyond loopback either: browsers would open a dialog.
func TestChallenge(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	for _, c := range []struct {
		sent header
		want bool
	}{
		{header{"Accept", "*/*"}, true}, {header{"Sec-Fetch-Mode", "navigate"}, true}, {header{"Sec-Fetch-Mode", "cors"}, false},
		{header{"X-Requested-With", "console"}, false},
	} {
		a := call(t, n, "GET /v1/topics", nil, c.sent)
		a.problem(http.StatusUnauthorized, "unauthenticated")
		if got := a.Header.Get("WWW-Authenticate") != ""; got != c.want {
			t.Errorf("%v: a challenge: %v", c.sent, got)
		}
	}
}

// In an open cluster, the audit log needs an ACL or the admin role on every route.
func TestAuditLogInAnOpenCluster(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.Unchecked())
	admin, bob := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("bob")}
	const topic = "/v1/topics/__audit"
	wait.Until(t, "the audit log", func() bool {
		return strings.Contains(string(call(t, n, "GET "+topic+"/records?from=earliest", nil, admin).body), "bob")
	})
	reads := []string{
		"GET " + topic, "GET " + topic + "/records?from=earliest", "GET " + topic + "/partitions/0/records/0",
		"GET /v1/records?topics=__audit&from=earliest", "GET " + topic + "/partitions/0/copy?offset=0", "GET " + topic + "/partitions/0/backup",
		"GET /v1/topics/%5F_audit/partitions/0/copy?offset=0",
	}
	changes := []string{
		"POST " + topic + "/records", "DELETE " + topic, "PATCH " + topic, "DELETE " + topic + "/partitions/0/records?before=1",
		"PUT " + topic + "/partitions/0/restore?start=0", "PUT " + topic + "/partitions/0/fence", "POST " + topic + "/partitions",
	}
	denied := func(requests []string, headers ...header) {
		t.Helper()
		for _, request := range requests {
			if a := call(t, n, request, nil, headers...); a.StatusCode != http.StatusForbidden {
				t.Errorf("%s with %d headers: %s %s", request, len(headers), a.Status, a.body)
			}
		}
	}
	for _, headers := range [][]header{nil, {bob}} {
		denied(reads, headers...)
		denied(changes, headers...)
		denied([]string{"GET " + topic + "/keys"}, headers...)
		call(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["__audit"]}`), append(headers, asJSON)...).want(http.StatusForbidden)
		if a := call(t, n, "GET /v1/topics", nil, headers...); a.StatusCode != http.StatusOK || strings.Contains(string(a.body), "__audit") {
			t.Errorf("the list of topics: %s %s", a.Status, a.body)
		}
		call(t, n, "GET /v1/cluster/backup", nil, headers...).want(http.StatusOK)
	}
	call(t, n, "POST /v1/acls", []byte(`{"principal":"User:bob","type":"topic","name":"__audit","operation":"read"}`), asJSON, admin).
		want(http.StatusCreated)
	for _, request := range reads {
		call(t, n, request, nil, bob).want(http.StatusOK)
	}
	denied(changes, bob)

	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client)
	if err != nil || len(all.Topics) != 0 {
		t.Errorf("an anonymous pattern subscription finds %+v, %v", all, err)
	}
	offsets := kmsg.NewPtrListOffsetsRequest()
	offsets.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: "__audit", Partitions: []kmsg.ListOffsetsRequestTopicPartition{kmsg.NewListOffsetsRequestTopicPartition()},
	}}
	listed, err := offsets.RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil || listed.Topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("anonymous ListOffsets: %+v, %v", listed, err)
	}
}

// Acks and cursors that were issued for a topic are worthless once the topic is denied.
func TestIssuedTokensAreAuthorizedAgain(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	alice := n.user("alice", "allow all topic *", "allow read group g")
	n.send(n.admin, "PUT /v1/topics/mine", `{"partitions":1}`).want(http.StatusCreated)
	n.send(n.admin, "PUT /v1/topics/canary", `{"partitions":1,"configs":{"cleanup.policy":"compact"}}`).want(http.StatusCreated)
	for _, key := range []string{"a", "b"} {
		n.send(n.admin, "PUT /v1/topics/canary/keys/"+key, `"x"`).want(http.StatusCreated)
	}
	var polled struct{ Member, Ack string }
	n.send(alice, "POST /v1/groups/g/poll", `{"topics":["canary"]}`).want(http.StatusOK).decode(&polled)
	cursors := map[string]string{}
	for _, read := range []string{
		"/v1/topics/canary/records?", "/v1/topics/canary/partitions/0/records?", "/v1/topics/canary/keys?", "/v1/records?topics=canary,mine&",
	} {
		var page struct{ Cursor string }
		n.send(alice, "GET "+read+"limit=1", "").want(http.StatusOK).decode(&page)
		if cursors[read] = page.Cursor; page.Cursor == "" || polled.Ack == "" {
			t.Fatalf("%s: no cursor, or no ack", read)
		}
	}
	poll := func(topic, more string) answer {
		return n.send(alice, "POST /v1/groups/g/poll",
			fmt.Sprintf(`{"topics":[%q],"member":%q,"ack":%q,"wait_ms":0%s}`, topic, polled.Member, polled.Ack, more))
	}
	for _, denied := range []string{"read", "describe"} {
		n.acl("alice", "deny "+denied+" topic canary")
		poll("canary", "").problem(http.StatusForbidden, "forbidden")
		for _, a := range []answer{
			poll("mine", ""), poll("mine", `,"ack_records":1`),
			n.send(alice, "POST /v1/transactions", `{"commit":{"ack":"`+polled.Ack+`"}}`),
		} {
			if p := a.problem(http.StatusForbidden, "forbidden"); strings.Contains(p.Detail, canary) != (denied == "read") {
				t.Errorf("without %s, the denial says: %s", denied, p.Detail)
			}
		}
	}
	for read, cursor := range cursors {
		n.send(alice, "GET "+read+"cursor="+cursor, "").problem(http.StatusForbidden, "forbidden")
		call(t, n.Node, "GET "+read, nil, alice, header{"Last-Event-ID", cursor}).problem(http.StatusForbidden, "forbidden")
		if a := n.send(alice, "GET /v1/topics/mine/records?cursor="+cursor, ""); a.StatusCode < 400 || strings.Contains(string(a.body), canary) {
			t.Errorf("the cursor of %s on another topic: %s %s", read, a.Status, a.body)
		}
	}
	if offsets := string(n.send(n.admin, "GET /v1/groups/g/offsets", "").want(http.StatusOK).body); strings.Contains(offsets, canary) {
		t.Errorf("an offset was committed: %s", offsets)
	}
	// The member continues without the ack, and is not told of its earlier subscription.
	next := n.send(alice, "POST /v1/groups/g/poll", `{"topics":["mine"],"member":"`+polled.Member+`","wait_ms":0}`).want(http.StatusOK)
	if strings.Contains(string(next.body), canary) {
		t.Errorf("the next poll: %s", next.body)
	}
}
