package servertest

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
	"github.com/chroniklog/chronik/test/wait"
)

// A logout through one node ends a provider's session, and its stream, on another node,
// and is not forgotten in a restart.
func TestProviderLogoutReachesAllNodes(t *testing.T) {
	parallel(t)
	issuer := oidctest.New(t)
	c := StartCluster(t, 2, WithSecret(t), WithEnforced(), WithConfig(func(c *config.Config) {
		c.OIDCIssuer, c.OIDCAudience, c.OIDCAdminGroup = issuer.URL, "chronik", "ops"
	}))
	one, two := c.Nodes[0], c.Nodes[1]
	login := func(user string, groups ...string) string {
		return "Bearer " + logInByProvider(t, one, issuer, issuer.Claims(user, "chronik", time.Now(), "groups", groups))
	}
	const name = "auth0|carol/1" // must be escaped in a path
	admin, carol := "Authorization: "+login("olga", "ops"), login(name, "ops")
	call(t, two, "POST /v1/topics/orders/records", "hello", admin).want(t, http.StatusCreated)

	ctx, cancel := context.WithTimeout(t.Context(), endTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, two.URL+"/v1/topics/orders/records?from=earliest", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", carol)
	r.Header.Set("Accept", "text/event-stream")
	stream, err := two.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	if stream.StatusCode != http.StatusOK {
		t.Fatal(stream.Status)
	}

	logout := "DELETE /v1/logins/" + url.PathEscape("oidc:"+name)
	call(t, one, logout, "", "Authorization: "+login("dave")).want(t, http.StatusForbidden)
	call(t, one, "DELETE /v1/logins/carol", "", admin).want(t, http.StatusNotFound)
	call(t, one, logout, "", admin).want(t, http.StatusNoContent)
	if _, err := io.Copy(io.Discard, stream.Body); ctx.Err() != nil {
		t.Fatalf("the stream continues: %v", err)
	}
	two.Restart()
	call(t, two, "GET /v1/login", "", "Authorization: "+carol).want(t, http.StatusUnauthorized)
	call(t, two, "GET /v1/login", "", "Authorization: "+login(name)).want(t, http.StatusOK)

	call(t, two, "DELETE /v1/login", "", admin).want(t, http.StatusNoContent)
	wait.Until(t, "the other node rejects the session", func() bool {
		return call(t, one, "GET /v1/login", "", admin).StatusCode == http.StatusUnauthorized
	})
}
