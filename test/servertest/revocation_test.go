package servertest

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/long"
)

// The credential types.
const (
	generatedPassword = "generated password"
	chosenPassword    = "chosen password"
	apiToken          = "API token"
	delegationToken   = "delegation token"
	passwordSession   = "session"
	providerJWT       = "OIDC JWT"
	providerSession   = "OIDC console session"
	clientCertificate = "client certificate"
	clusterSecretFile = "secret file"
)

// revocationTable lists each way to revoke, with the credential types that it ends. The
// rows share one node; the last three change it for good.
func revocationTable(r *revocations) []revocationRow {
	passwords := []string{generatedPassword, chosenPassword, passwordSession}
	stored := []string{generatedPassword, passwordSession, apiToken, delegationToken}
	return []revocationRow{
		{name: "new password", ends: passwords, each: func(c *credential) { r.asAdmin("PUT /v1/users/"+c.user+"/password", `{}`) }},
		{name: "Kafka sets SCRAM-SHA-256", ends: passwords, each: func(c *credential) { r.alterSCRAM(c.user, []int8{1}, nil) }},
		{name: "Kafka sets SCRAM-SHA-512", long: true, ends: passwords, each: func(c *credential) { r.alterSCRAM(c.user, []int8{2}, nil) }},
		{name: "Kafka sets both mechanisms", long: true, ends: passwords, each: func(c *credential) { r.alterSCRAM(c.user, []int8{1, 2}, nil) }},
		{name: "Kafka deletes both mechanisms", long: true, ends: passwords, each: func(c *credential) { r.alterSCRAM(c.user, nil, []int8{1, 2}) }},
		{name: "user deleted", ends: append([]string{chosenPassword}, stored...), each: func(c *credential) {
			r.asAdmin("DELETE /v1/users/"+c.user, "")
		}},
		{name: "user deleted and created again", long: true, ends: stored, each: func(c *credential) {
			r.asAdmin("DELETE /v1/users/"+c.user, "")
			r.asAdmin("PUT /v1/users/"+c.user, `{"roles":["members"],"no_password":true}`)
		}},
		{name: "role removed", ends: stored, each: func(c *credential) { r.asAdmin("PATCH /v1/users/"+c.user, `{"roles":[]}`) }},
		{name: "deny rule", ends: append([]string{providerJWT, providerSession, clientCertificate}, stored...), each: func(c *credential) {
			r.rule("User:"+c.user, true)
		}},
		{name: "logout everywhere", ends: []string{passwordSession, providerSession}, each: func(c *credential) {
			header, _ := c.http(nil)
			call(r.t, r.Node, "DELETE /v1/login", "", "Authorization: "+header).want(r.t, http.StatusNoContent)
		}},
		{name: "logout by an administrator", ends: []string{passwordSession, providerSession}, each: func(c *credential) {
			r.must(r.service().EndSessionsOf(r.t.Context(), r.root, c.user))
		}},
		{name: "token deleted", ends: []string{apiToken, delegationToken}, each: func(c *credential) {
			r.asAdmin("DELETE /v1/tokens/"+c.tokenID, "")
		}},
		{name: "Kafka expires the token", ends: []string{delegationToken}, each: func(c *credential) {
			resp := &kmsg.ExpireDelegationTokenResponse{Version: 1}
			r.kafkaAdmin(&kmsg.ExpireDelegationTokenRequest{Version: 1, HMAC: c.hmac, ExpiryPeriodMillis: -1}, resp)
			r.must(kerr.ErrorForCode(resp.ErrorCode))
		}},
		{name: "revocation list", ends: []string{clientCertificate}, each: func(c *credential) {
			r.company.revoke(c.certificates...)
			r.must(r.node.ReloadSecret())
		}},
		{name: "expiry", ends: []string{apiToken, delegationToken, passwordSession, providerJWT, providerSession, clientCertificate},
			all: func() {
				r.advance(25 * time.Hour)
				r.service().Expire() // the node does it every second
			}},
		{name: "secret file rotated", ends: []string{clusterSecretFile, passwordSession, providerSession}, all: r.rotateSecret},
		{name: "provider removed", ends: []string{providerJWT, providerSession}, all: func() {
			r.o.cfg.OIDCIssuer, r.o.cfg.OIDCAudience = "", ""
			r.closeConns()
			r.Restart()
		}},
	}
}

type revocationRow struct {
	name string
	ends []string
	each func(*credential) // revokes one credential
	all  func()            // or all of them at once
	long bool              // a variant of another row; hashing its passwords takes half a second
}

// Each credential type, revoked in each way, loses access on each protocol: new
// connections, open connections and open streams. Other users keep theirs.
func TestRevocation(t *testing.T) {
	parallel(t)
	r := startRevocations(t)
	for _, row := range revocationTable(r) {
		if row.long && !long.Enabled() {
			continue
		}
		var credentials []*credential
		probes := map[string]probe{}
		for _, kind := range row.ends {
			c := r.issue(kind)
			credentials = append(credentials, c)
			for protocol, p := range r.probes(c) {
				probes[row.name+": "+kind+": "+protocol] = p
			}
		}
		marker := r.mark()
		for name, p := range probes {
			if err := p(marker); err != nil {
				t.Fatalf("%s: no access before the revocation: %v", name, err)
			}
		}
		if row.all != nil {
			row.all()
		} else {
			for _, c := range credentials {
				row.each(c)
			}
		}
		marker = r.mark()
		for name, p := range probes {
			if err := p(marker); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: still has access, or was left open: %v", name, err)
			}
		}
		if err := errors.Join(r.httpRequests(r.admin, true)(marker), r.kafkaRequests(r.admin, r.admin.kafka["PLAIN"])(marker)); err != nil {
			t.Fatalf("%s: another user has lost access: %v", row.name, err)
		}
		t.Logf("%s: %d combinations", row.name, len(probes))
		r.closeConns()
	}
}

// credential is one credential in the form that each protocol takes.
type credential struct {
	user         string // its principal without "User:"
	http         client.Credentials
	kafka        map[string]sasl.Mechanism
	certificates []tls.Certificate
	needsTLS     bool
	tokenID      string
	hmac         []byte // of a delegation token
}

func (c *credential) setPassword(name, password string, delegation bool) {
	login := scram.Auth{User: name, Pass: password, IsToken: delegation}
	c.http = client.Basic(name, password)
	c.kafka = map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: name, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": login.AsSha256Mechanism(), "SCRAM-SHA-512": login.AsSha512Mechanism(),
	}
}

// revocations is a node that accepts every credential type, with a clock that can jump.
type revocations struct {
	*Node
	t       *testing.T
	issuer  *oidctest.Issuer
	company *clientCA
	root    *auth.Identity
	admin   *credential
	ahead   atomic.Int64
	issued  int
	conns   []net.Conn
}

func startRevocations(t *testing.T) *revocations {
	r := &revocations{t: t, issuer: oidctest.New(t), company: newClientCA(t), root: &auth.Identity{Principal: auth.RootPrincipal}}
	r.Node = Start(t, WithSecret(t), WithEnforced(), WithClock(r.now), WithConfig(func(c *config.Config) {
		c.OIDCIssuer, c.OIDCAudience, c.TLSClientCA, c.LogLevel = r.issuer.URL, "chronik", r.company.file, "error"
	}))
	t.Cleanup(r.closeConns)
	password, err := r.service().CreateUser(t.Context(), r.root, security.UserSpec{Name: "admin", Roles: []string{auth.AdminRole}})
	r.must(err)
	r.admin = new(credential)
	r.admin.setPassword("admin", password, false)
	r.asAdmin("POST /v1/topics", `{"name":"t","partitions":1}`)
	r.rule("Role:members", false)
	r.rule("Role:oidc:members", false)
	return r
}

func (r *revocations) now() time.Time             { return time.Now().Add(time.Duration(r.ahead.Load())) }
func (r *revocations) advance(d time.Duration)    { r.ahead.Add(int64(d)) }
func (r *revocations) service() *security.Service { return r.node.Security() }

func (r *revocations) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *revocations) closeConns() {
	for _, conn := range r.conns {
		_ = conn.Close()
	}
	r.conns = nil
}

func (r *revocations) asAdmin(what, body string) {
	r.t.Helper()
	header, _ := r.admin.http(nil)
	if a := call(r.t, r.Node, what, body, jsonType, "Authorization: "+header); a.StatusCode >= http.StatusMultipleChoices {
		r.t.Fatalf("%s: %s: %s", what, a.Status, a.body)
	}
}

// mark appends a record with a unique value.
func (r *revocations) mark() string {
	marker := rand.Text()
	r.asAdmin("POST /v1/topics/t/batches", `{"records":[{"value":"`+marker+`"}]}`)
	return marker
}

// rule allows or denies a principal everything on the topic.
func (r *revocations) rule(principal string, deny bool) {
	r.must(r.service().AddACL(r.t.Context(), r.root, auth.ACL{
		Pattern: auth.Pattern{Type: auth.Topic, Name: "t", Kind: auth.Literal}, Principal: principal, Host: "*", Operation: auth.All, Deny: deny,
	}))
}

func (r *revocations) kafkaAdmin(req kmsg.Request, resp kmsg.Response) {
	conn, _, err := r.dial(r.Kafka, r.admin, true)
	r.must(err)
	r.must(r.kafkaLogin(conn, r.admin.kafka["PLAIN"]))
	r.must(kafkaRoundTrip(conn, req, resp))
}

// alterSCRAM sends what kafka-configs.sh sends, with a random password.
func (r *revocations) alterSCRAM(user string, set, remove []int8) {
	req, resp := &kmsg.AlterUserSCRAMCredentialsRequest{}, &kmsg.AlterUserSCRAMCredentialsResponse{}
	for _, m := range set {
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: user, Mechanism: m, Iterations: auth.LeastIterations, Salt: []byte(rand.Text()), SaltedPassword: []byte(rand.Text()),
		})
	}
	for _, m := range remove {
		req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: m})
	}
	r.kafkaAdmin(req, resp)
	r.must(kerr.ErrorForCode(resp.Results[0].ErrorCode))
}

func (r *revocations) rotateSecret() {
	file := r.o.cfg.SecretFile
	r.must(secret.Rotate(file, r.now()))
	for step := 1; step <= 3; step++ {
		copyFile(r.t, fmt.Sprint(file, ".", step), file)
		r.must(r.node.ReloadSecret())
	}
}

// issue creates a credential of a new user who may use the topic.
func (r *revocations) issue(kind string) *credential {
	r.issued++
	name := fmt.Sprint("user", r.issued)
	switch kind {
	case providerJWT, providerSession:
		return r.issueByProvider(kind, name)
	case clientCertificate:
		r.rule("User:CN="+name, false)
		return &credential{
			user: "CN=" + name, needsTLS: true, kafka: map[string]sasl.Mechanism{"TLS": nil},
			certificates: []tls.Certificate{r.company.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}})},
		}
	case clusterSecretFile:
		keys, err := secret.Load(r.o.cfg.SecretFile)
		r.must(err)
		return &credential{needsTLS: true, http: func(state *tls.ConnectionState) (string, error) {
			proof, err := security.RootProof(keys.Derive("root"), state)
			return "Chronik-Root " + proof, err
		}}
	}
	return r.issueStored(kind, name)
}

func (r *revocations) issueStored(kind, name string) *credential {
	ctx, s, c := r.t.Context(), r.service(), &credential{user: name}
	spec := security.UserSpec{Name: name, Roles: []string{"members"}, NoPassword: kind == apiToken || kind == delegationToken}
	if kind == chosenPassword {
		spec.Password = "a password that " + name + " chose"
	}
	password, err := s.CreateUser(ctx, r.root, spec)
	r.must(err)
	switch kind {
	case generatedPassword, chosenPassword:
		c.setPassword(name, password+spec.Password, false)
	case passwordSession:
		who, err := s.Password(ctx, name, password, r.root.Host)
		r.must(err)
		session, _, err := s.Session(who)
		r.must(err)
		c.http = client.Bearer(session)
	case apiToken:
		token, created, err := s.CreateToken(ctx, r.root, security.TokenSpec{Owner: name, Expires: 24 * time.Hour})
		r.must(err)
		c.setPassword(created.ID, token, false)
		c.tokenID, c.http = created.ID, client.Bearer(token)
	case delegationToken:
		created, hmac, err := s.CreateDelegation(ctx, r.root, security.DelegationSpec{Owner: name, Renewers: []string{"admin"}})
		r.must(err)
		c.setPassword(created.ID, base64.StdEncoding.EncodeToString(hmac), true)
		c.tokenID, c.hmac = created.ID, hmac
	}
	return c
}

func (r *revocations) issueByProvider(kind, name string) *credential {
	c := &credential{user: "oidc:" + name}
	claims := r.issuer.Claims(name, "chronik", r.now(), "groups", "members", "exp", r.now().Add(time.Hour).Unix())
	if kind == providerJWT {
		jwt := r.issuer.Sign(claims)
		c.http, c.kafka = client.Bearer(jwt), map[string]sasl.Mechanism{"OAUTHBEARER": oauth.Auth{Token: jwt}.AsMechanism()}
		return c
	}
	const verifier, page = "0123456789012345678901234567890123456789012", "https://node/"
	body := fmt.Sprintf(`{"code":%q,"code_verifier":%q,"redirect_uri":%q}`, r.issuer.Code(claims, verifier, page), verifier, page)
	var session struct{ Token string }
	r.must(json.Unmarshal(call(r.t, r.Node, "POST /v1/login/oidc", body, jsonType).want(r.t, http.StatusCreated).body, &session))
	c.http = client.Bearer(session.Token)
	return c
}
