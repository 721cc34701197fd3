package servertest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/wait"
)

const registryDenied = "403 40301"

// registryUser returns the header of a new user, named after the one operation that it may perform on the topic orders.
func registryUser(t *testing.T, n *Node, admin, operation string) string {
	t.Helper()
	acl := fmt.Sprintf(`{"principal":"User:%s","type":"topic","name":"orders","operation":%[1]q}`, operation)
	login := "Authorization: " + n.Login(operation)
	call(t, n, "POST /v1/acls", acl, jsonType, admin).want(t, http.StatusCreated)
	return login
}

func TestRegistryRoutesNeedTheirPermissions(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin := "Authorization: " + n.Administrator()
	users := map[string]string{"admin": admin, "nobody": "Authorization: " + n.Login("nobody")}
	for _, operation := range []string{"describe", "read", "write", "delete", "alterconfigs"} {
		users[operation] = registryUser(t, n, admin, operation)
	}
	var first struct{ GUID string }
	call(t, n, "POST /registry/subjects/orders-value/versions", registryInt, admin).want(t, http.StatusOK).decode(t, &first)
	const readers, subject = "describe read write delete", "/subjects/orders-value"
	for _, c := range []struct{ request, body, allowed string }{
		{"GET /schemas/ids/1", "", readers},
		{"GET /schemas/ids/1/schema", "", readers},
		{"GET /schemas/ids/1/subjects", "", readers},
		{"GET /schemas/ids/1/versions", "", readers},
		{"GET /schemas/guids/" + first.GUID, "", readers},
		{"GET /schemas/guids/" + first.GUID + "/ids", "", readers},
		{"GET " + subject + "/versions", "", readers},
		{"GET " + subject + "/metadata", "", readers},
		{"GET " + subject + "/versions/1", "", readers},
		{"GET " + subject + "/versions/latest/schema", "", readers},
		{"GET " + subject + "/versions/1/referencedby", "", readers},
		{"POST " + subject, registryInt, readers},
		{"POST /compatibility" + subject + "/versions", registryInt, readers},
		{"POST /compatibility" + subject + "/versions/1", registryInt, readers},
		{"POST " + subject + "/versions", registryInt, "write"},
		{"POST /subjects/orders-key/versions", registryInt, "write"},
		{"POST /subjects/orders-other/versions", registryInt, ""},
		{"POST " + subject + "/versions", registryBody(`"long"`, `"id":9`), ""},
		{"DELETE " + subject + "/versions/1", "", "delete"},
		{"DELETE " + subject, "", "delete"},
		{"GET /config/orders-value", "", readers},
		{"PUT /config/orders-value", `{"compatibility":"NONE"}`, "alterconfigs"},
		{"DELETE /config/orders-value", "", "alterconfigs"},
		{"GET /mode/orders-value", "", readers},
		{"PUT /mode/orders-value", `{"mode":"READONLY"}`, "alterconfigs"},
		{"PUT /mode/orders-value", `{"mode":"import"}`, ""},
		{"DELETE /mode/orders-value", "", "alterconfigs"},
		{"GET /config", "", readers + " alterconfigs nobody"},
		{"PUT /config", `{"compatibility":"NONE"}`, ""},
		{"PUT /config/:.:", `{"compatibility":"NONE"}`, ""},
		{"DELETE /config", "", ""},
		{"PUT /mode", `{"mode":"READONLY"}`, ""},
		{"DELETE /mode", "", ""},
	} {
		runRegistrySteps(t, n, []registryStep{{c.request, c.body, "401 401"}})
		for name, login := range users {
			a := call(t, n, strings.Replace(c.request, " ", " /registry", 1), c.body, login)
			if allowed := strings.Contains(c.allowed+" admin", name); allowed == (a.StatusCode == http.StatusForbidden) || a.StatusCode >= 500 {
				t.Errorf("%s as %s: %s %s", c.request, name, a.Status, a.body)
			}
		}
	}
}

func TestRegistryLetsProducersNameTheInheritedLevel(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	runRegistrySteps(t, n, []registryStep{
		{"PUT /config/orders-value", `{"compatibility":"BACKWARD"}`, `200 {"compatibility":"BACKWARD"}`},
		{"PUT /config/orders-value", `{"compatibility":"NONE"}`, registryDenied},
		{"PUT /config/orders-value", `{"compatibility":"BACKWARD","normalize":true}`, registryDenied},
		{"PUT /config/other-value", `{"compatibility":"BACKWARD"}`, registryDenied},
		{"GET /config/orders-value", "", "404 40408"},
	}, registryUser(t, n, "Authorization: "+n.Administrator(), "write"))
}

func TestRegistryHidesOtherSubjects(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin := "Authorization: " + n.Administrator()
	producer := registryUser(t, n, admin, "write")
	runRegistrySteps(t, n, []registryStep{
		{"PUT /config", `{"compatibility":"NONE"}`, "200"},
		{"POST /subjects/Currency/versions", registryRecord("Currency"), "200"},
		{"POST /subjects/Money/versions", registryRecord("Money", "Currency"), "200"},
		{"POST /subjects/orders-value/versions", registryRecord("Order", "Money"), `200 {"id":3,"version":1}`},
		{"POST /subjects/Hidden/versions", registryRecord("Hidden"), `200 {"id":4,"version":1}`},
		{"POST /subjects/Hidden/versions", registryRecord("Order", "Money"), `200 {"id":3,"version":2}`},
		{"POST /subjects/Hidden/versions", registryBody(`["Order"]`, `"references":[{"name":"O","subject":"orders-value","version":1}]`), "200"},
		{"POST /subjects/Money/versions", registryRecord("Money"), "200"},
	}, admin)
	runRegistrySteps(t, n, []registryStep{
		{"GET /subjects?limit=1", "", `200 ["orders-value"]`},
		{"GET /schemas?offset=1", "", "200 []"},
		{"GET /schemas/ids/3/subjects", "", `200 ["orders-value"]`},
		{"GET /schemas/ids/3/versions", "", `200 [{"subject":"orders-value","version":1}]`},
		{"GET /subjects/orders-value/versions/1/referencedby", "", "200 []"},

		{"GET /schemas/ids/1", "", "200"},
		{"GET /subjects/Currency/versions/1", "", "200"},
		{"POST /subjects/Money", registryRecord("Money", "Currency"), "200"},
		{"POST /subjects/Money/versions", registryRecord("Money", "Currency"), `200 {"id":2,"version":1}`},
		{"POST /subjects/orders-value/versions", registryRecord("Order", "Currency"), "200"},

		{"GET /subjects/Currency/versions/latest", "", registryDenied},
		{"GET /subjects/Money/versions/2", "", registryDenied},
		{"GET /subjects/Hidden/versions/2", "", registryDenied},
		{"GET /subjects/Missing/versions/1", "", registryDenied},
		{"POST /subjects/Money", registryRecord("Money"), registryDenied},
		{"POST /subjects/Missing", registryInt, registryDenied},
		{"POST /subjects/Money/versions", registryRecord("Money"), registryDenied},
		{"POST /subjects/Money/versions", registryInt, registryDenied},
		{"POST /subjects/orders-value/versions", registryRecord("Order", "Hidden"), registryDenied},
		{"POST /subjects/orders-value/versions", registryRecord("Order", "Missing"), registryDenied},
		{"POST /subjects/orders-value", registryRecord("Order", "Hidden"), registryDenied},
		{"POST /compatibility/subjects/orders-value/versions", registryRecord("Order", "Hidden"), registryDenied},
	}, producer)
	if a := call(t, n, "GET /registry/schemas/ids/4", "", producer).want(t, http.StatusForbidden); strings.Contains(string(a.body), "Hidden") {
		t.Errorf("the denial names the subject: %s", a.body)
	}
}

// An open cluster serves anonymous clients, but a token's scope and quotas still apply.
func TestRegistryAppliesScopesAndQuotas(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t))
	admin := "Authorization: " + n.Administrator()
	var made struct{ Token string }
	call(t, n, "POST /v1/tokens", `{"scope":[{"type":"topic","name":"orders","operations":["write"]}]}`, jsonType, admin).
		want(t, http.StatusCreated).decode(t, &made)
	runRegistrySteps(t, n, []registryStep{{"POST /subjects/other/versions", registryLong, "200"}, {"DELETE /config", "", "200"}})
	runRegistrySteps(t, n, []registryStep{
		{"POST /subjects/orders-value/versions", registryInt, "200"},
		{"GET /subjects", "", `200 ["orders-value"]`},
		{"GET /schemas/ids/1", "", registryDenied},
		{"DELETE /subjects/orders-value", "", registryDenied},
		{"DELETE /config", "", registryDenied},
	}, "Authorization: Bearer "+made.Token)

	bob := "Authorization: " + n.Login("bob")
	call(t, n, "PATCH /v1/quotas", `{"user":"bob","limits":{"request_rate":1}}`, jsonType, admin).want(t, http.StatusOK)
	wait.Until(t, "the quota is used up", func() bool {
		a := call(t, n, "GET /registry/subjects", "", bob)
		return a.StatusCode == http.StatusTooManyRequests && a.Header.Get("Retry-After") != ""
	})
}

func TestRegistryAuditsChangesAndDenials(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin, alice, bob := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("alice", "admin"), "Authorization: "+n.Login("bob")
	runRegistrySteps(t, n, []registryStep{
		{"POST /subjects/a/versions", registryInt, "200"},
		{"POST /subjects/a/versions", registryInt, "200"},
		{"POST /subjects/a/versions", registryString, "409"},
		{"PUT /config/a", `{"compatibility":"NONE","defaultRuleSet":{"token":"secret"}}`, "200"},
		{"DELETE /config/a", "", "200"},
		{"PUT /mode", `{"mode":"READONLY"}`, "200"},
		{"DELETE /subjects/a", "", "422"},
		{"DELETE /mode", "", "200"},
		{"DELETE /subjects/a/versions/latest", "", "200"},
		{"DELETE /subjects/a?permanent=true", "", "200"},
	}, alice)
	runRegistrySteps(t, n, []registryStep{{"DELETE /subjects/a", "", registryDenied}, {"DELETE /mode", "", registryDenied}}, bob)
	n.Restart() // flushes the audit log
	var have []string
	log := call(t, n, "GET /v1/topics/__audit/records?from=earliest&format=value", "", admin).want(t, http.StatusOK)
	for line := range strings.Lines(string(log.body)) {
		var e security.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		switch e.Principal {
		case "User:alice":
			have = append(have, e.Detail)
		case "User:bob":
			have = append(have, fmt.Sprint(e.Reason, ": ", e.Request))
		}
	}
	if want := []string{
		`register schema 1 as version 1 of subject "a"`,
		`set config of subject "a": compatibility=NONE "defaultRuleSet"=(set)`,
		`delete config of subject "a"`,
		`set mode of the schema registry: READONLY`,
		`delete mode of the schema registry`,
		`delete version 1 of subject "a": permanent=false`,
		`delete subject "a": permanent=true`,
		"acl: DELETE /registry/subjects/{subject}",
		"admin: DELETE /registry/mode",
	}; !slices.Equal(have, want) {
		t.Errorf("the audit log has\n%s", strings.Join(have, "\n"))
	}
}

func TestRegistryOnItsOwnListener(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced(), Unchecked(), WithConfig(func(c *config.Config) { c.SchemaRegistry = "127.0.0.1:0" }))
	admin := "Authorization: " + n.Administrator()
	transport := &http.Transport{TLSClientConfig: caOf(t, n), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	for _, scheme := range []string{"http", "https"} {
		own := &Node{URL: strings.Replace(n.Node().SchemaRegistryURL(), "http", scheme, 1), Client: &http.Client{Transport: transport}}
		call(t, own, "GET /subjects", "").want(t, http.StatusUnauthorized)
		call(t, own, "POST /subjects/"+scheme+"%2Fa/versions", registryInt, admin).want(t, http.StatusOK)
		for _, other := range []string{"POST /v1/topics/orders/records", "GET /v1/topics", "GET /../v1/topics", "GET /metrics"} {
			if a := call(t, own, other, "", admin).want(t, http.StatusNotFound); a.Header.Get("Content-Type") != registryType {
				t.Errorf("%s: %s", other, a.body)
			}
		}
	}
	runRegistrySteps(t, n, []registryStep{{"GET /subjects", "", `200 ["http/a","https/a"]`}}, admin)
	if a := call(t, n, "GET /subjects", "", admin).want(t, http.StatusNotFound); !strings.Contains(string(a.body), "Add /registry") {
		t.Errorf("without the prefix: %s", a.body)
	}
}

func TestValueSchemaNeedsAReadableSubject(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin, login := "Authorization: "+n.Administrator(), n.Login("shop")
	for _, topic := range []string{"post", "put", "kafka", "orders"} {
		acl := fmt.Sprintf(`{"principal":"User:shop","type":"topic","name":%q,"operation":"all"}`, topic)
		call(t, n, "POST /v1/acls", acl, jsonType, admin).want(t, http.StatusCreated)
	}
	const name = "chronik.value.schema"
	user, password, _ := (&http.Request{Header: http.Header{"Authorization": {login}}}).BasicAuth()
	client := kafkaClient(t, []*Node{n}, kgo.DialTLSConfig(caOf(t, n)), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	call(t, n, "PUT /v1/topics/orders", `{"configs":{"`+name+`":"current"}}`, jsonType, admin).want(t, http.StatusCreated)
	denied := kerr.TopicAuthorizationFailed.Code
	for _, c := range []struct {
		subject                 string
		create, alter           int
		kafkaCreate, kafkaAlter int16
	}{
		{"hidden-value", 403, 403, denied, denied},
		{"current", 403, 200, denied, 0},
		{"orders-value", 201, 200, 0, 0},
		{"", 0, 200, 0, 0},
	} {
		configs, shop := fmt.Sprintf(`"configs":{%q:%q}}`, name, c.subject), "Authorization: "+login
		alter := kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: name, Value: &c.subject}},
		}}, ValidateOnly: true}
		if resp, err := alter.RequestWith(t.Context(), client); err != nil || resp.Resources[0].ErrorCode != c.kafkaAlter {
			t.Errorf("AlterConfigs with %q: %+v, %v", c.subject, resp, err)
		}
		call(t, n, "PATCH /v1/topics/orders", "{"+configs, "Content-Type: application/merge-patch+json", shop).want(t, c.alter)
		if c.create == 0 {
			continue
		}
		call(t, n, "POST /v1/topics", `{"name":"post",`+configs, jsonType, shop).want(t, c.create)
		call(t, n, "PUT /v1/topics/put", "{"+configs, jsonType, shop).want(t, c.create)
		create := kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "kafka", NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: name, Value: &c.subject}},
		}}}
		if resp, err := create.RequestWith(t.Context(), client); err != nil || resp.Topics[0].ErrorCode != c.kafkaCreate {
			t.Errorf("CreateTopics with %q: %+v, %v", c.subject, resp, err)
		}
	}
}

func TestRegistryAuthorizesAfterTheBodyArrives(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced(), Unchecked())
	admin := "Authorization: " + n.Administrator()
	for user, c := range map[string]struct {
		request, body, method, change string
		want                          int
	}{
		"deleted": {"POST /registry/subjects/a/versions", registryInt, "DELETE", "", http.StatusUnauthorized},
		"demoted": {"PUT /registry/mode", `{"mode":"READONLY"}`, "PATCH", `{"roles":[]}`, http.StatusForbidden},
	} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		responses := bufio.NewReader(conn)
		send := func(text string, want int) {
			fmt.Fprint(conn, text)
			if resp, err := http.ReadResponse(responses, nil); err != nil || resp.StatusCode != want {
				t.Fatalf("%s: %v, %v; want %d", user, resp, err, want)
			}
		}
		send(fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n",
			c.request, n.Login(user, "admin"), len(c.body)), http.StatusContinue)
		call(t, n, c.method+" /v1/users/"+user, c.change, jsonType, admin)
		send(c.body, c.want)
	}
}
