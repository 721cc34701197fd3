package servertest

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/security"
)

func putMirror(t *testing.T, n *Node, s client.MirrorSettings) answer {
	t.Helper()
	s.Groups = []string{"*"}
	body, _ := json.Marshal(s)
	return call(t, n, "PUT /v1/mirrors/m", string(body), jsonType)
}

func TestMirrorConnectsOnlyToAllowedAddresses(t *testing.T) {
	parallel(t)
	source := Start(t, withMirrors(t))
	host, _, _ := net.SplitHostPort(source.Kafka)
	advertising := Start(t, withMirrors(t), WithConfig(func(c *config.Config) { c.KafkaAdvertise = source.Kafka }))
	for want, c := range map[string]struct {
		allow    []string
		settings func(self *Node) client.MirrorSettings
	}{
		"mirroring is off":         {nil, func(*Node) client.MirrorSettings { return mirrorSettings([]*Node{source}, "t") }},
		"is not in --mirror-allow": {[]string{host + ":1"}, func(*Node) client.MirrorSettings { return mirrorSettings([]*Node{source}, "t") }},
		"advertises a broker":      {[]string{advertising.Kafka}, func(*Node) client.MirrorSettings { return mirrorSettings([]*Node{advertising}, "t") }},
		"listener of this cluster": {[]string{"127.0.0.0/8"}, func(self *Node) client.MirrorSettings { return mirrorSettings([]*Node{self}, "t") }},
		strings.TrimPrefix(source.URL, "http://"): {[]string{source.Kafka}, func(*Node) client.MirrorSettings {
			return client.MirrorSettings{Source: []string{source.Kafka}, Topics: []string{"t"}, Schemas: source.URL + "/registry"}
		}},
	} {
		n := Start(t, WithConfig(func(cfg *config.Config) { cfg.MirrorAllow = c.allow }))
		if p := putMirror(t, n, c.settings(n)).want(t, http.StatusBadRequest).problem(t); p.Code != "invalid_mirror" || !strings.Contains(p.Detail, want) {
			t.Errorf("%+v, want %q", p, want)
		}
	}

	// The list also applies to a mirror that exists.
	createSourceTopic(t, source, "t", 1, nil)
	n := Start(t, withMirrors(t))
	createMirror(t, n, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, n, "t")
	n.o.cfg.MirrorAllow = []string{host + ":1"}
	n.Restart()
	produceValues(t, source, "t", "a")
	awaitMirror(t, n, "the denial", func(m client.Mirror) bool {
		return strings.Contains(m.Error, "--mirror-allow") && strings.Contains(mirroredTopic(m, "t").Detail, "--mirror-allow")
	})
	wantValues(t, n, "t")
}

func TestMirrorAuthenticatesAndShowsNoSecret(t *testing.T) {
	parallel(t)
	ca, dir := newClientCA(t), TempDir(t)
	sign := func(template *x509.Certificate) (cert, key string) {
		pair := ca.Sign(template)
		der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	}
	source := Start(t, withMirrors(t), WithSecret(t), WithEnforced(), WithConfig(func(c *config.Config) {
		host, _, _ := net.SplitHostPort(c.Kafka)
		cert, key := sign(&x509.Certificate{IPAddresses: []net.IP{net.ParseIP(host)}})
		c.TLSCert, c.TLSKey, c.TLSClientCA = filepath.Join(dir, "cert"), filepath.Join(dir, "key"), ca.file
		for name, text := range map[string]string{c.TLSCert: cert, c.TLSKey: key} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}))
	root := &auth.Identity{Principal: auth.RootPrincipal}
	password, err := source.Node().Security().CreateUser(t.Context(), root, security.UserSpec{Name: "mirror"})
	for _, principal := range []string{"User:mirror", "User:CN=standby"} {
		for _, op := range []auth.Operation{auth.Read, auth.DescribeConfigs} {
			rule := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "t", Kind: auth.Literal}, Principal: principal, Host: "*", Operation: op}
			if err == nil {
				err = source.Node().Security().AddACL(t.Context(), root, rule)
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	createSourceTopic(t, source, "t", 1, nil)
	writer := source.Administrator()
	var log lockedBuffer
	n := Start(t, withMirrors(t), WithLog(&log), WithConfig(func(c *config.Config) { c.LogLevel = "debug" }))
	base := mirrorSettings([]*Node{source}, "t")
	base.SourceCA = strings.ReplaceAll("\ufeff"+string(ca.PEM()), "\n", "\r\n")
	cert, key := sign(&x509.Certificate{Subject: pkix.Name{CommonName: "standby"}})
	var shown strings.Builder
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", ""} {
		s := base
		if s.SourceMechanism = mechanism; mechanism == "" {
			s.SourceCert, s.SourceKey = cert, key
		} else {
			s.SourceUser, s.SourcePassword = "mirror", password
		}
		shown.Write(putMirror(t, n, s).body)
		if m, err := checked(t, n).Mirror(t.Context(), "m"); err != nil || m.Settings.SourceMechanism != mechanism {
			t.Fatalf("%s: %v", &shown, err)
		}
		call(t, source, "POST /v1/topics/t/records", "x", "Authorization: "+writer).want(t, http.StatusCreated)
		awaitCopied(t, source, n, "t")
		shown.Write(call(t, n, "GET /v1/mirrors", "").want(t, http.StatusOK).body)
	}
	wrongPassword, untrusted := base, mirrorSettings([]*Node{source}, "t")
	wrongPassword.SourceUser, wrongPassword.SourcePassword, untrusted.SourceTLS = "mirror", password+"x", true
	for want, s := range map[string]client.MirrorSettings{"check the user": wrongPassword, "certificate": untrusted} {
		a := putMirror(t, n, s).want(t, http.StatusServiceUnavailable)
		if shown.Write(a.body); !strings.Contains(a.problem(t).Detail, want) {
			t.Errorf("%s", a.body)
		}
	}
	for _, secret := range []string{password, strings.Split(key, "\n")[1]} {
		if strings.Contains(shown.String()+log.String(), secret) {
			t.Errorf("%q was shown", secret)
		}
	}
}

// A source's list of topics omits those that the login may not describe.
func TestMirrorStopsANamedTopicThatTheSourceHides(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), WithSecret(t), WithEnforced()), Start(t, withMirrors(t))
	root := &auth.Identity{Principal: auth.RootPrincipal}
	password, err := source.Node().Security().CreateUser(t.Context(), root, security.UserSpec{Name: "mirror"})
	if err != nil {
		t.Fatal(err)
	}
	createSourceTopic(t, source, "t", 1, nil)
	s := mirrorSettings([]*Node{source}, "t", "absent")
	s.SourceUser, s.SourcePassword, s.AllowPlaintext = "mirror", password, true
	createMirror(t, n, s)
	if detail := awaitStop(t, n, "t", "create_failed").Detail; !strings.Contains(detail, "TOPIC_AUTHORIZATION_FAILED") {
		t.Errorf("the detail is %q", detail)
	}
	for _, op := range []auth.Operation{auth.Read, auth.DescribeConfigs} {
		acl := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "*", Kind: auth.Literal}, Principal: "User:mirror", Host: "*", Operation: op}
		if err := source.Node().Security().AddACL(t.Context(), root, acl); err != nil {
			t.Fatal(err)
		}
	}
	awaitMirror(t, n, "only the existing topic", func(m client.Mirror) bool {
		return len(m.Topics) == 1 && mirroredTopic(m, "t").State == "mirroring" && m.Error == ""
	})
}
