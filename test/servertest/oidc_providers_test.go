package servertest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
)

// providerToken is a token in a provider's shape, and the identity that it must yield.
type providerToken struct {
	claims string // JSON, without iss, iat and exp
	user   string // empty: the token is rejected
	roles  []string
}

// providerShape has the console's ID token, if there is a login page, and bearer tokens.
type providerShape struct {
	console providerToken
	bearer  []providerToken
}

func providerShapes() map[string]providerShape {
	ops := []string{"oidc:ops"}
	return map[string]providerShape{
		"Keycloak": {
			providerToken{`{"aud":"chronik-console","sub":"f1","typ":"ID","realm_access":{"roles":["ops"]}}`, "f1", ops},
			[]providerToken{
				{`{"aud":["chronik","account"],"azp":"job","sub":"f2","realm_access":{"roles":["ops"]}}`, "f2", ops},
				{`{"aud":"account","azp":"job","sub":"f2"}`, "", nil},
			},
		},
		"Microsoft Entra ID": {
			providerToken{`{"aud":"APPLICATION_ID","sub":"pairwise","oid":"o1","groups":["ops"],"ver":"2.0"}`, "o1", ops},
			[]providerToken{
				{`{"aud":"APPLICATION_ID","azp":"job","sub":"o2","oid":"o2","roles":["writer"],"ver":"2.0"}`, "o2", nil},
				{`{"aud":"APPLICATION_ID","sub":"pairwise","oid":"o1","_claim_names":{"groups":"src1"},
					"_claim_sources":{"src1":{"endpoint":"https://graph.example/"}}}`, "o1", []string{"oidc-groups-omitted"}},
				{`{"aud":"api://APPLICATION_ID","sub":"o2","oid":"o2","ver":"1.0"}`, "", nil},
			},
		},
		"Okta": {
			providerToken{`{"aud":"CONSOLE_CLIENT_ID","sub":"00u1","chronik_user":"a@shop.example","groups":["ops"]}`, "a@shop.example", ops},
			[]providerToken{
				{`{"aud":"AUTHORIZATION_SERVER_AUDIENCE","sub":"0oa2","cid":"0oa2","chronik_user":"0oa2","scp":["write"]}`, "0oa2", nil},
				{`{"aud":"CONSOLE_CLIENT_ID","sub":"00u1","chronik_user":"a@shop.example"}`, "", nil},
			},
		},
		"Auth0": {
			providerToken{`{"aud":"CONSOLE_CLIENT_ID","sub":"auth0|1","https://chronik.example/groups":["ops"]}`, "auth0|1", ops},
			[]providerToken{
				{`{"aud":"API_IDENTIFIER","sub":"job@clients","azp":"job"}`, "job@clients", nil},
				{`{"aud":["API_IDENTIFIER","https://TENANT.auth0.com/userinfo"],"sub":"auth0|1"}`, "auth0|1", nil},
				{`{"aud":"https://other.example","sub":"job@clients","azp":"job"}`, "", nil},
			},
		},
		"Amazon Cognito": {
			providerToken{`{"aud":"CONSOLE_CLIENT_ID","sub":"c1","token_use":"id","cognito:groups":["ops"]}`, "c1", ops},
			[]providerToken{
				{`{"client_id":"PROGRAM_CLIENT_ID","sub":"PROGRAM_CLIENT_ID","token_use":"access"}`, "PROGRAM_CLIENT_ID", nil},
				{`{"client_id":"CONSOLE_CLIENT_ID","sub":"c1","token_use":"access","cognito:groups":["ops"]}`, "c1", ops},
				{`{"client_id":"other","sub":"other","token_use":"access"}`, "", nil},
			},
		},
		"Google": {
			providerToken{`{"aud":"CONSOLE_CLIENT_ID","sub":"101","email":"a@shop.example","email_verified":true}`, "a@shop.example", nil},
			[]providerToken{
				{`{"aud":"CONSOLE_CLIENT_ID","sub":"102","email":"job@shop.example","email_verified":true}`, "job@shop.example", nil},
				{`{"aud":"CONSOLE_CLIENT_ID","sub":"103","email":"a@shop.example","email_verified":false}`, "", nil},
			},
		},
		"Kubernetes": {bearer: []providerToken{
			{`{"aud":["chronik"],"sub":"system:serviceaccount:ops:web","kubernetes.io":{"namespace":"ops","pod":{"name":"web-0"}}}`,
				"system:serviceaccount:ops:web", ops},
			{`{"aud":["https://kubernetes.default.svc"],"sub":"system:serviceaccount:ops:web"}`, "", nil},
		}},
	}
}

// The flags that docs/reference/AUTHENTICATION.md gives for each provider accept its tokens.
func TestDocumentedProviders(t *testing.T) {
	parallel(t)
	page, err := os.ReadFile("../../docs/reference/AUTHENTICATION.md")
	if err != nil {
		t.Fatal(err)
	}
	_, settings, _ := strings.Cut(string(page), "\n## Settings per provider\n")
	shapes := providerShapes()
	sections := regexp.MustCompile("(?s)\n### ([^\n]+)\n.*?```text\n(.*?)```").FindAllStringSubmatch(settings, -1)
	if len(sections) != len(shapes) {
		t.Fatalf("%d providers are documented, %d are tested", len(sections), len(shapes))
	}
	for _, section := range sections {
		t.Run(section[1], func(t *testing.T) {
			parallel(t)
			shape, ok := shapes[section[1]]
			if !ok {
				t.Fatal("no tokens for this provider")
			}
			n, issuer := startWithProviderFlags(t, section[2])
			for _, token := range shape.bearer {
				token.check(t, n, issuer.Sign(token.claimsFrom(t, issuer)))
			}
			if shape.console.claims == "" {
				call(t, n, "GET /v1/login/oidc", "").want(t, http.StatusNotFound)
				return
			}
			shape.console.check(t, n, logInByProvider(t, n, issuer, shape.console.claimsFrom(t, issuer)))
		})
	}
}

// startWithProviderFlags starts a mock provider and a node with the given flags, one per
// line. Only the issuer's host and the files are replaced.
func startWithProviderFlags(t *testing.T, lines string) (*Node, *oidctest.Issuer) {
	t.Helper()
	flags := map[string]string{}
	for line := range strings.Lines(lines) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		flags[strings.TrimPrefix(name, "--")] = value
	}
	file := func(text string) string {
		name := filepath.Join(TempDir(t), "file")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	documented, err := url.Parse(flags["oidc-issuer"])
	if err != nil {
		t.Fatal(err)
	}
	var issuer *oidctest.Issuer
	if flags["oidc-token-file"] != "" {
		issuer = oidctest.NewKubernetes(t, "pod-token")
		flags["oidc-token-file"], flags["oidc-ca-file"] = file("pod-token"), file(issuer.CA())
	} else {
		issuer = oidctest.NewAt(t, documented.Path)
	}
	flags["oidc-issuer"] = issuer.Name()
	if flags["oidc-client-secret-file"] != "" {
		issuer.Demand("client-secret", "")
		flags["oidc-client-secret-file"] = file("client-secret\n")
	}
	return Start(t, WithSecret(t), WithEnforced(), WithConfig(func(c *config.Config) {
		settings := reflect.ValueOf(&c.Security).Elem()
		fields := reflect.VisibleFields(settings.Type())
		for name, value := range flags {
			i := slices.IndexFunc(fields, func(f reflect.StructField) bool { return f.Tag.Get("name") == name })
			if i < 0 {
				t.Fatalf("there is no flag --%s", name)
			}
			settings.FieldByIndex(fields[i].Index).SetString(value)
		}
	})), issuer
}

func (p providerToken) claimsFrom(t *testing.T, issuer *oidctest.Issuer) map[string]any {
	t.Helper()
	claims := issuer.Claims("", "", time.Now(), "aud", nil)
	if err := json.Unmarshal([]byte(p.claims), &claims); err != nil {
		t.Fatal(err)
	}
	return claims
}

func (p providerToken) check(t *testing.T, n *Node, bearer string) {
	t.Helper()
	a := call(t, n, "GET /v1/login", "", "Authorization: Bearer "+bearer)
	if p.user == "" {
		a.want(t, http.StatusUnauthorized)
		return
	}
	var who struct {
		Principal string
		Roles     []string
	}
	if err := json.Unmarshal(a.body, &who); err != nil || who.Principal != "User:oidc:"+p.user || !slices.Equal(who.Roles, p.roles) {
		t.Errorf("%s: %s, %v", p.claims, a.body, err)
	}
}

// logInByProvider logs in like the console, and returns the session.
func logInByProvider(t *testing.T, n *Node, issuer *oidctest.Issuer, claims map[string]any) string {
	t.Helper()
	const verifier, page = "0123456789012345678901234567890123456789012", "https://node/"
	var told struct {
		ClientID string `json:"client_id"`
		Token    string `json:"token"`
	}
	a := call(t, n, "GET /v1/login/oidc", "").want(t, http.StatusOK)
	if err := json.Unmarshal(a.body, &told); err != nil || told.ClientID != claims["aud"] {
		t.Fatalf("the login page: %s, %v", a.body, err)
	}
	body := `{"code":"` + issuer.Code(claims, verifier, page) + `","code_verifier":"` + verifier + `","redirect_uri":"` + page + `"}`
	if err := json.Unmarshal(call(t, n, "POST /v1/login/oidc", body, jsonType).want(t, http.StatusCreated).body, &told); err != nil {
		t.Fatal(err)
	}
	return told.Token
}
