package compat

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/testcert"
)

const (
	sourcePassword = "s3cret,with=signs" // of every user
	wrongPassword  = "n0t-the-password"
)

// kafkaSource is Apache Kafka with an authorizer. Clients of its plaintext listener may do everything.
type kafkaSource struct {
	*kafkaBroker
	*brokers
	ca *testcert.CA
	// Its other listeners. The one at unlisted advertises an address that no node may connect to.
	saslTLS, mutualTLS, saslPlaintext, unlisted, advertised string
}

func startKafkaSource(t *testing.T, lib string) *kafkaSource {
	t.Helper()
	k := &kafkaSource{kafkaBroker: newKafka(t, lib), ca: testcert.NewCA(t)}
	addrs, err := k.host.Addresses(4)
	noError(t, err)
	k.saslTLS, k.mutualTLS, k.saslPlaintext, k.unlisted = addrs[0], addrs[1], addrs[2], addrs[3]
	trap, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	accepted := make(chan error, 1)
	go func() {
		conn, err := trap.Accept()
		if err == nil {
			conn.Close()
		}
		accepted <- err
	}()
	t.Cleanup(func() {
		if trap.Close(); <-accepted == nil {
			t.Error("a node has connected to an advertised broker that is not in --mirror-allow")
		}
	})
	k.advertised = trap.Addr().String()

	keystore := writeIdentity(t, k.ca.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "kafka"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}))
	listeners := fmt.Sprintf("PLAINTEXT://%s,SASL_SSL://%s,SSL://%s,SASL_PLAINTEXT://%s,UNLISTED://", k.addr, k.saslTLS, k.mutualTLS, k.saslPlaintext)
	properties := []string{
		"listeners=CONTROLLER://" + k.controllerAddr + "," + listeners + k.unlisted, "advertised.listeners=" + listeners + k.advertised,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,UNLISTED:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + keystore, "ssl.truststore.type=PEM", "ssl.truststore.location=" + writeCA(t, k.ca),
		"listener.name.ssl.ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=2000000", "num.network.threads=1",
	}
	for _, name := range []string{"sasl_ssl", "sasl_plaintext"} {
		jaas := "listener.name." + name + ".%s.sasl.jaas.config=org.apache.kafka.common.security.%s required %s;"
		properties = append(properties, fmt.Sprintf(jaas, "plain", "plain.PlainLoginModule", `user_mirror="`+sourcePassword+`"`),
			fmt.Sprintf(jaas, "oauthbearer", "oauthbearer.OAuthBearerLoginModule", `unsecuredLoginStringClaim_sub="kafka"`),
			fmt.Sprintf(jaas, "scram-sha-256", "scram.ScramLoginModule", ""), fmt.Sprintf(jaas, "scram-sha-512", "scram.ScramLoginModule", ""))
	}
	k.format(properties...)
	k.start()
	k.brokers = newBrokers(t, nil, k.addr, nil)
	return k
}

func writeFile(t *testing.T, content []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	noError(t, os.WriteFile(name, content, 0o600))
	return name
}

func writeCA(t *testing.T, ca *testcert.CA) string {
	return writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw}))
}

// writeIdentity returns a PEM file with the key and then the certificate.
func writeIdentity(t *testing.T, c tls.Certificate) string {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	noError(t, err)
	return writeFile(t, slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})))
}

// minimalACLs are what a mirror's user needs at the source. Only --acls needs the last one.
func minimalACLs() map[string]*kadm.ACLBuilder {
	prefixed := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed) }
	return map[string]*kadm.ACLBuilder{
		"topic-read":       prefixed().Topics("secured.").Operations(kadm.OpRead),
		"topic-configs":    prefixed().Topics("secured.").Operations(kadm.OpDescribeConfigs),
		"group-describe":   prefixed().Groups("secured.").Operations(kadm.OpDescribe),
		"cluster-describe": kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Clusters().Operations(kadm.OpDescribe),
	}
}

// addUser creates a user with SCRAM passwords and all of minimalACLs but one.
func (k *kafkaSource) addUser(t *testing.T, user, without string) {
	t.Helper()
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		resp, err := k.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: 4096, Password: sourcePassword}})
		noError(t, errors.Join(err, resp.Error()))
	}
	for name, acl := range minimalACLs() {
		if name != without {
			k.addACL(t, acl.Allow("User:"+user))
		}
	}
}

func (k *kafkaSource) addACL(t *testing.T, acl *kadm.ACLBuilder) {
	t.Helper()
	results, err := k.admin.CreateACLs(t.Context(), acl)
	noError(t, err)
	for _, r := range results {
		noError(t, r.Err)
	}
}

// testSourceSecurity copies to a secured node with each kind of authentication, and with each permission missing.
func testSourceSecurity(t *testing.T, source *kafkaSource, bin string) {
	dir := t.TempDir()
	addrs, err := loopback.Usual().Addresses(1)
	noError(t, err)
	o := operator{bin, []string{"CHRONIK_SERVER=" + addrs[0], "CHRONIK_SECRET_FILE=" + filepath.Join(dir, "chronik.secret")}}
	command{dir: dir}.must(t, bin, "secret", "new", "chronik.secret")
	node := launchProgram(t, dir, bin, "serve", "--data-dir", "data", "--secret-file", "chronik.secret", "--log-level", "debug",
		"--http", addrs[0], "--kafka", "127.0.0.1:0", "--peer", "127.0.0.1:0",
		"--mirror-allow", strings.Join([]string{source.saslTLS, source.mutualTLS, source.saslPlaintext, source.unlisted}, ","))

	source.addUser(t, "mirror", "")
	for name := range minimalACLs() {
		source.addUser(t, "no-"+name, name)
	}
	source.addUser(t, "only-describe", "topic-read") // Read implies Describe, without which the source hides a topic
	source.addACL(t, minimalACLs()["topic-read"].Operations(kadm.OpDescribe).Allow("User:only-describe"))
	// prepare creates a topic and a group with an offset on it.
	prepare := func(t *testing.T, name string) (topic string, create []string) {
		l := source.create(t, "secured."+name, recipe{})
		l.append(t, "a=1", "b=2")
		eventually(t, func() error {
			return source.admin.CommitAllOffsets(t.Context(), l.topic, kadm.OffsetsList{{Topic: l.topic, At: 1, LeaderEpoch: -1}}.Offsets())
		})
		return l.topic, []string{"mirror", "create", name, "--topic", l.topic, "--group", l.topic, "--output", "json"}
	}
	eventually(t, func() error { _, err := o.run(t, "mirror", "list"); return err })

	ca, password, wrong := writeCA(t, source.ca), writeFile(t, []byte(sourcePassword+"\n")), writeFile(t, []byte(wrongPassword))
	identity := writeIdentity(t, source.ca.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "mirror"}}))
	stranger := writeIdentity(t, testcert.NewCA(t).Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "mirror"}}))
	sasl := func(user, mechanism, passwordFile string) []string {
		return []string{"--source", source.saslTLS, "--source-ca", ca, "--source-user", user, "--source-mechanism", mechanism, "--source-password-file", passwordFile}
	}
	bearer := func(lifetime time.Duration) []string { // By default, Kafka accepts unsigned tokens.
		encode := base64.RawURLEncoding.EncodeToString
		claims := fmt.Appendf(nil, `{"sub":"mirror","exp":%d}`, time.Now().Add(lifetime).Unix())
		return sasl("", "OAUTHBEARER", writeFile(t, []byte(encode([]byte(`{"alg":"none"}`))+"."+encode(claims)+".")))
	}
	certificate := func(file string) []string {
		return []string{"--source", source.mutualTLS, "--source-ca", ca, "--source-cert", file, "--source-key", file}
	}
	withoutTLS := []string{"--source", source.saslPlaintext, "--source-user", "mirror", "--source-password-file", password}
	var shown []string // everything that an operator sees

	for name, flags := range map[string][]string{
		"plain": sasl("mirror", "PLAIN", password), "scram-256": sasl("mirror", "SCRAM-SHA-256", password),
		"scram-512": sasl("mirror", "SCRAM-SHA-512", password), "certificate": certificate(identity), "bearer": bearer(time.Hour),
		"without-tls": append(slices.Clip(withoutTLS), "--allow-plaintext"), "minimal": sasl("no-cluster-describe", "SCRAM-SHA-512", password),
	} {
		t.Run(name, func(t *testing.T) {
			topic, create := prepare(t, name)
			shown = append(shown, o.must(t, append(create, flags...)...))
			o.awaitEnds(t, name, source.ends(t, topic))
			o.verify(t, name, 1)
			o.promote(t, name, "--quiet-for", "0s")
			if out := o.must(t, "group", "describe", topic, "--output", "json"); !strings.Contains(out, `"committed":1,`) {
				t.Errorf("the group's offset was not copied: %s", out)
			}
			shown = append(shown, o.must(t, "mirror", "describe", name), o.must(t, "mirror", "describe", name, "--output", "json"))
		})
	}

	for _, c := range []struct {
		name  string
		flags []string
		want  string
	}{
		{"wrong PLAIN password", sasl("mirror", "PLAIN", wrong), "check the user, the password and the mechanism"},
		{"wrong SCRAM-SHA-256 password", sasl("mirror", "SCRAM-SHA-256", wrong), "check the user, the password and the mechanism"},
		{"wrong SCRAM-SHA-512 password", sasl("mirror", "SCRAM-SHA-512", wrong), "check the user, the password and the mechanism"},
		{"expired token", bearer(-time.Hour), "rejected the token"},
		{"no user", []string{"--source", source.saslTLS, "--source-ca", ca}, "whether it needs TLS, a certificate or a login"},
		{"no TLS", []string{"--source", source.saslTLS}, "TLS"},
		{"no certificate", []string{"--source", source.mutualTLS, "--source-ca", ca}, "certificate"},
		{"certificate of another CA", certificate(stranger), "certificate"},
		{"broker of another CA", append(certificate(identity), "--source-ca", writeCA(t, testcert.NewCA(t))), "unknown authority"},
		{"password without TLS", withoutTLS, "without TLS"},
		{"unlisted address", []string{"--source", source.addr}, "--mirror-allow"},
		{"unlisted advertised broker", []string{"--source", source.unlisted}, "the source advertises a broker that cannot be used"},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, err := o.run(t, append([]string{"mirror", "create", "rejected", "--topic", "secured.rejected"}, c.flags...)...)
			if shown = append(shown, out); err == nil || !strings.Contains(out, c.want) {
				t.Errorf("want an error with %q, got %v: %s", c.want, err, out)
			}
		})
	}

	for name, want := range map[string]string{
		"no-topic-read": "TOPIC_AUTHORIZATION_FAILED", "only-describe": "TOPIC_AUTHORIZATION_FAILED", "no-topic-configs": "needs DescribeConfigs",
		"no-group-describe": "GROUP_AUTHORIZATION_FAILED", "no-cluster-describe": "Describe on the source cluster",
	} {
		t.Run(name, func(t *testing.T) {
			_, create := prepare(t, name)
			o.must(t, slices.Concat(create, sasl(name, "SCRAM-SHA-512", password), []string{"--acls"})...)
			m := o.await(t, name, want, func(m *client.Mirror) bool { return strings.Contains(fmt.Sprint(m), want) })
			shown = append(shown, fmt.Sprint(m))
		})
	}

	// Apache Kafka does not describe a KIP-848 group to a user who may not describe all of the group's topics.
	t.Run("groups with hidden topics", func(t *testing.T) {
		topic, create := prepare(t, "hidden")
		source.create(t, "hidden", recipe{}).append(t, "a=1")
		member := func(group string, topics ...string) *kgo.Client {
			c := source.connect(t, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.ServerSideBalancer())
			eventually(t, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if c.PollFetches(ctx); len(c.UncommittedOffsets())+len(c.CommittedOffsets()) == 0 {
					return fmt.Errorf("%s has read nothing", group)
				}
				if err := c.CommitUncommittedOffsets(t.Context()); err != nil {
					return err
				} else if offsets := source.committed(t, group); len(offsets) < len(topics) {
					return fmt.Errorf("%s has committed only %v", group, offsets)
				}
				return nil
			})
			return c
		}
		member("secured.unrelated", "hidden")
		related := member("secured.related", "hidden", topic)
		o.must(t, slices.Concat(create, certificate(identity), []string{"--group", "secured.*"})...)
		o.awaitEnds(t, "hidden", source.ends(t, topic))
		blockers := strings.Join(o.promote(t, "hidden", "--dry-run").Blockers, "\n")
		if !strings.Contains(blockers, "secured.related") || strings.Contains(blockers, "unrelated") || strings.Contains(blockers, "AUTHORIZATION") {
			t.Fatalf("want only the members of secured.related as a blocker, got:\n%s", blockers)
		}
		related.LeaveGroup()
		o.promote(t, "hidden", "--quiet-for", "0s")
	})

	t.Run("ACLs", func(t *testing.T) {
		topic, create := prepare(t, "acls")
		literal := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral) }
		source.addACL(t, literal().Topics(topic, "not-mirrored").Groups(topic).Allow("User:app").Operations(kadm.OpRead))
		source.addACL(t, literal().Topics(topic).Deny("User:app").Operations(kadm.OpWrite))
		o.must(t, slices.Concat(create, certificate(identity), []string{"--acls"})...)
		o.await(t, "acls", "the ACLs", func(m *client.Mirror) bool {
			return slices.ContainsFunc(m.Sync, func(s client.MirrorSync) bool { return s.Kind == "acls" && s.Count > 0 })
		})
		got := o.must(t, "acl", "list", "app")
		if strings.Count(got, "\n") != 3 || strings.Count(got, topic) != 3 || strings.Count(got, "deny") != 1 {
			t.Errorf("the copied ACLs of the user app are:\n%s", got)
		}
	})

	key, err := os.ReadFile(identity)
	noError(t, err)
	all := strings.Join(append(shown, o.must(t, "mirror", "list", "--output", "json"), node.said()), "\n")
	for _, secret := range []string{sourcePassword, wrongPassword, "PRIVATE KEY", strings.Split(string(key), "\n")[2]} {
		if i := strings.Index(all, secret); i >= 0 {
			t.Errorf("a response or the log has a secret: %s", all[max(i-300, 0):i+len(secret)])
		}
	}
}
