package servertest

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
	"github.com/chroniklog/chronik/test/wait"
)

// A node starts while its identity provider is down, and others log in. When it is
// back, its users come by JWTs over both protocols, and by its page.
func TestIdentityProvider(t *testing.T) {
	parallel(t)
	issuer := oidctest.New(t)
	issuer.Fail(true)
	n := Start(t, WithSecret(t), WithEnforced(), WithConfig(func(c *config.Config) {
		c.OIDCIssuer, c.OIDCAudience, c.OIDCAdminGroup = issuer.URL, "chronik", "operators"
	}))
	admin := "Authorization: " + n.Administrator()
	jwt := func(user string, groups ...string) string {
		return issuer.Sign(issuer.Claims(user, "chronik", time.Now(), "groups", groups))
	}
	as := func(token string) string { return "Authorization: Bearer " + token }
	call(t, n, "GET /v1/login", "", admin).want(t, http.StatusOK)
	call(t, n, "GET /v1/login", "", as(jwt("alice"))).want(t, http.StatusServiceUnavailable)
	call(t, n, "GET /v1/login/oidc", "").want(t, http.StatusServiceUnavailable)
	ctx, cancel := context.WithTimeout(t.Context(), endTimeout)
	defer cancel()
	produce := func(token string) error {
		cl, err := kgo.NewClient(kgo.SASL(oauth.Auth{Token: token}.AsMechanism()), kgo.SeedBrokers(n.Kafka),
			kgo.DefaultProduceTopic("orders"), kgo.DialTLSConfig(caOf(t, n)), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(1),
			kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := cl.Ping(ctx); err != nil {
			return err
		}
		return cl.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr()
	}
	var code *kerr.Error // Java clients give up on any
	if err := produce(jwt("alice", "dev")); err == nil || errors.As(err, &code) {
		t.Errorf("Kafka, during the outage: %v, want a closed connection", err)
	}
	issuer.Fail(false)
	wait.Until(t, "the provider is asked again", func() bool { return call(t, n, "GET /v1/login", "", as(jwt("alice"))).StatusCode == http.StatusOK })

	call(t, n, "GET /v1/users", "", as(jwt("alice", "dev"))).want(t, http.StatusForbidden)
	call(t, n, "GET /v1/users", "", as(jwt("olga", "operators"))).want(t, http.StatusOK)
	for _, operation := range []string{"write", "create"} {
		call(t, n, "POST /v1/acls", `{"principal":"Role:oidc:dev","type":"topic","name":"orders","operation":"`+operation+`"}`,
			jsonType, as(jwt("olga", "operators"))).want(t, http.StatusCreated)
	}
	if err := produce(jwt("alice", "dev")); err != nil {
		t.Errorf("Kafka: %v", err)
	}
	if err := produce(jwt("bob")); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("Kafka, without the group: %v", err)
	}
	foreign := issuer.Sign(issuer.Claims("alice", "grafana", time.Now(), "groups", "dev"))
	if err := produce(foreign); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("Kafka, by a JWT for another application: %v", err)
	}

	const verifier, page = "0123456789012345678901234567890123456789012", "https://node/"
	var told struct {
		Token   string    `json:"token"`
		Expires time.Time `json:"expires_at"`
	}
	call(t, n, "GET /v1/login/oidc", "").want(t, http.StatusOK)
	body := `{"code":"` + issuer.Code(issuer.Claims("alice", "chronik", time.Now(), "groups", "dev"), verifier, page) +
		`","code_verifier":"` + verifier + `","redirect_uri":"` + page + `"}`
	a := call(t, n, "POST /v1/login/oidc", body, jsonType).want(t, http.StatusCreated)
	if err := json.Unmarshal(a.body, &told); err != nil || time.Until(told.Expires) > time.Hour {
		t.Errorf("%s, %v", a.body, err)
	}
	call(t, n, "POST /v1/login/oidc", body, jsonType).want(t, http.StatusUnauthorized)
	who := call(t, n, "GET /v1/login", "", as(told.Token)).want(t, http.StatusOK)
	if text := string(who.body); !strings.Contains(text, `"User:oidc:alice"`) || !strings.Contains(text, `"oidc:dev"`) {
		t.Errorf("by the page: %s", text)
	}
	call(t, n, "POST /v1/topics/orders/records", "hello", as(told.Token)).want(t, http.StatusCreated)
	call(t, n, "POST /v1/login", "", as(told.Token)).want(t, http.StatusForbidden) // it would be renewed for ever
}
