package servertest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/wait"
)

// caOf is how clients trust a node with a secret file.
func caOf(t *testing.T, n *Node) *tls.Config {
	t.Helper()
	keys, err := secret.Load(n.o.cfg.SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	for _, ca := range keys.Accepted() {
		pool.AddCert(ca)
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13}
}

// One user writes over Kafka, by SCRAM and TLS, and reads over HTTP, by the same
// password; without a right neither works.
//
//test:quick
func TestOneUserOverBothProtocols(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin, alice := n.Administrator(), n.Login("alice")
	pair, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(alice, "Basic "))
	if err != nil {
		t.Fatal(err)
	}
	_, password, _ := strings.Cut(string(pair), ":")
	client := func(login kgo.Opt) *kgo.Client {
		t.Helper()
		c, err := kgo.NewClient(login, kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("orders"),
			kgo.DialTLSConfig(caOf(t, n)), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(1), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	ctx, cancel := context.WithTimeout(t.Context(), endTimeout)
	defer cancel()
	produce := func(login kgo.Opt) error {
		return client(login).ProduceSync(ctx, &kgo.Record{Value: []byte("hello")}).FirstErr()
	}
	login := kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism())
	if err := produce(login); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("without a right: %v", err)
	}
	for _, operation := range []string{"read", "write", "create"} {
		call(t, n, "POST /v1/acls", `{"principal":"User:alice","type":"topic","name":"orders","operation":"`+operation+`"}`,
			jsonType, "Authorization: "+admin).want(t, http.StatusCreated)
	}
	if err := produce(login); err != nil {
		t.Errorf("with the right: %v", err)
	}
	wrong := kgo.SASL(scram.Auth{User: "alice", Pass: password + "x"}.AsSha256Mechanism())
	if err := client(wrong).Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a wrong password: %v", err)
	}
	// A token that she makes over Kafka does as well, over both.
	answer, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(ctx, client(login))
	if err != nil || answer.ErrorCode != 0 {
		t.Fatalf("a delegation token: %+v, %v", answer, err)
	}
	hmac := base64.StdEncoding.EncodeToString(answer.HMAC)
	if err := produce(kgo.SASL(scram.Auth{User: answer.TokenID, Pass: hmac, IsToken: true}.AsSha256Mechanism())); err != nil {
		t.Errorf("by a delegation token: %v", err)
	}
	asToken := kgo.SASL(scram.Auth{User: "alice", Pass: password, IsToken: true}.AsSha256Mechanism())
	if err := client(asToken).Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a user, taken for a token: %v", err)
	}
	call(t, n, "GET /v1/topics", "", "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(answer.TokenID+":"+hmac))).
		want(t, http.StatusOK)

	page := call(t, n, "GET /v1/topics/orders/records?from=earliest", "", "Authorization: "+alice).want(t, http.StatusOK)
	if !strings.Contains(string(page.body), "hello") {
		t.Errorf("over HTTP: %s", page.body)
	}
	call(t, n, "GET /v1/topics/orders/records?from=earliest", "").want(t, http.StatusUnauthorized)
}

// A cluster that was open gets users and is closed, and opened again, while
// clients with credentials go on on every node.
func TestOpenClusterIsEnforced(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithSecret(t))
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"orders","partitions":3}`, jsonType).want(t, http.StatusCreated)
	admin := "Authorization: " + c.Nodes[0].Administrator() // nodes speak TLS with each other from here on
	load := &securedLoad{t: t, stop: make(chan struct{})}
	for i, n := range c.Nodes {
		load.write(fmt.Sprint("node ", i+1), func() error {
			a := call(t, n, "POST /v1/topics/orders/records", "hello", admin)
			if a.StatusCode != http.StatusCreated {
				return fmt.Errorf("%s: %s", a.Status, a.body)
			}
			return nil
		})
	}
	load.settle("open")
	for _, enforced := range []bool{true, false} {
		call(t, c.Nodes[1], "PUT /v1/security", fmt.Sprintf(`{"enforced":%v}`, enforced), jsonType, admin).want(t, http.StatusOK)
		want := http.StatusOK
		if enforced {
			want = http.StatusUnauthorized
		}
		for _, n := range c.Nodes {
			wait.Until(t, fmt.Sprintf("enforced: %v", enforced), func() bool { return call(t, n, "GET /v1/topics", "").StatusCode == want })
		}
		load.settle("changed")
	}
	close(load.stop)
	load.wg.Wait()
}

// Three nodes that begin with the file are never open, and work. Who is new can log in
// at each of them at once.
func TestClusterIsFoundedEnforced(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithSecret(t), WithEnforced(), WithPeerTLS(func() (bool, bool) { return true, true }))
	for _, n := range c.Nodes {
		call(t, n, "GET /v1/topics", "").want(t, http.StatusUnauthorized)
	}
	admin := "Authorization: " + c.Nodes[1].Administrator()
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"orders","partitions":3,"replication_factor":3}`, jsonType, admin).want(t, http.StatusCreated)
	for p := range 3 {
		call(t, c.Nodes[2], fmt.Sprintf("POST /v1/topics/orders/partitions/%d/records", p), "hello", admin).want(t, http.StatusCreated)
	}
	for i := range 9 {
		login := "Authorization: " + c.Nodes[i%3].Login(fmt.Sprint("user", i))
		for _, n := range c.Nodes {
			call(t, n, "GET /v1/topics", "", login).want(t, http.StatusOK)
		}
	}
}

// What happened just before a node ended can be read when it is back.
func TestAuditLogOutlivesTheNode(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin := "Authorization: " + n.Administrator()
	var rules []auth.ACL
	for i := range 100 {
		rules = append(rules, auth.ACL{
			Pattern: auth.Pattern{Type: auth.Topic, Name: fmt.Sprintf("orders-%02d", i), Kind: auth.Literal}, Principal: "User:alice",
			Host: "*", Operation: auth.Read,
		})
	}
	root := &auth.Identity{Principal: auth.RootPrincipal}
	if err := errors.Join(n.Node().Security().AddACLs(t.Context(), root, rules)...); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	log := string(call(t, n, "GET /v1/topics/__audit/records?from=earliest&limit=1000", "", admin).want(t, http.StatusOK).body)
	for _, rule := range rules {
		if !strings.Contains(log, rule.Name) {
			t.Errorf("the audit log lacks the rule for %s", rule.Name)
		}
	}
}
