package servertest

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
	"github.com/chroniklog/chronik/test/wait"
)

// editedConn passes each Kafka response through a function. A nil result breaks the connection.
type editedConn struct {
	net.Conn
	edit func([]byte) []byte
	rest bytes.Buffer
}

func (c *editedConn) Read(b []byte) (int, error) {
	if c.rest.Len() == 0 {
		var size uint32
		if err := binary.Read(c.Conn, binary.BigEndian, &size); err != nil {
			return 0, err
		}
		frame := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
		if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
			return 0, err
		}
		c.rest.Write(c.edit(frame))
	}
	return c.rest.Read(b)
}

func withEditedSource(edit func([]byte) []byte) Option {
	return func(o *options) {
		o.tuning.DialMirror = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.String())
			if err != nil {
				return nil, err
			}
			return &editedConn{Conn: conn, edit: edit}, nil
		}
	}
}

func TestMirrorContinuesAfterOrdinaryRetention(t *testing.T) {
	parallel(t)
	source := Start(t, withMirrors(t), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = 10 * time.Millisecond }))
	target, archive := Start(t, withMirrors(t)), Start(t, withMirrors(t))
	createSourceTopic(t, source, "time", 1, map[string]string{"retention.ms": "100"})
	createSourceTopic(t, source, "size", 1, map[string]string{"retention.bytes": "65536", "segment.bytes": "65536", "compression.type": "uncompressed"})
	createSourceTopic(t, source, "trim", 1, map[string]string{"retention.bytes": "100000000"})
	topics := []string{"time", "size", "trim"}
	s := mirrorSettings([]*Node{source}, topics...)
	createMirror(t, target, s)
	s.Configs = map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}
	createMirror(t, archive, s)
	for _, topic := range topics {
		produceValues(t, source, topic, "a")
	}
	for _, n := range []*Node{target, archive} {
		awaitMirror(t, n, "the start of each copy", func(m client.Mirror) bool {
			return len(m.Topics) == len(topics) && !slices.ContainsFunc(m.Topics, func(t client.MirrorTopic) bool {
				return t.Reason == "" && t.Partitions[0].LocalEnd < 1
			})
		})
		pauseMirror(t, n)
	}
	for _, topic := range topics {
		produceValues(t, source, topic, "b", "b", "b")
	}
	trimSource(t, source, "trim", 3)
	wait.Until(t, "the retention by time", func() bool { return logStartOf(t, source, "time") == 4 })
	wait.Until(t, "the retention by size", func() bool { // Where a segment ends depends on when its batches are written out.
		produceValues(t, source, "size", strings.Repeat("c", 40<<10))
		return logStartOf(t, source, "size") > 1
	})
	resumeMirror(t, target, false)
	resumeMirror(t, archive, false)
	awaitStop(t, target, "trim", "gap")
	for _, topic := range topics[:2] {
		awaitCopied(t, source, target, topic)
		awaitStop(t, archive, topic, "gap")
	}
	beginPromotion(t, target, client.MirrorPromoteOptions{Topics: topics[:2]})
	if p := awaitPromotion(t, target, "complete"); !strings.Contains(fmt.Sprint(p.Warnings), "size/0") {
		t.Errorf("%q", p.Warnings)
	}
	awaitMirror(t, target, "the lost range", func(m client.Mirror) bool {
		lost := mirroredTopic(m, "size").Partitions[0].Lost
		return len(lost) > 0 && lost[0].From == 1 && lost[0].To <= logStartOf(t, source, "size")
	})
}

func TestMirrorsFirstCopyOutlastsRetentionAndShowsFailedFetches(t *testing.T) {
	parallel(t)
	source := Start(t, withMirrors(t))
	fetching, proceed := make(chan struct{}), make(chan struct{})
	var fetches atomic.Int32
	target := Start(t, withMirrors(t), withEditedSource(func(frame []byte) []byte {
		if !bytes.Contains(frame, []byte("expiring")) {
			return frame
		}
		if fetches.Add(1) == 2 {
			close(fetching)
			select {
			case <-proceed:
			case <-t.Context().Done():
			}
		}
		return nil
	}))
	createSourceTopic(t, source, "t", 1, map[string]string{"compression.type": "uncompressed"})
	produceValues(t, source, "t", "expiring", "kept")
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	<-fetching
	awaitMirror(t, target, "the failure during the next attempt", func(m client.Mirror) bool { return strings.Contains(mirroredTopic(m, "t").Detail, "broker") })
	trimSource(t, source, "t", 1) // The mirror cannot tell this from an expiry, because it has seen no timestamp.
	close(proceed)
	awaitCopied(t, source, target, "t")
	awaitMirror(t, target, "the lost range and no failure", func(m client.Mirror) bool {
		p := mirroredTopic(m, "t").Partitions[0]
		return p.Detail == "" && slices.Equal(p.Lost, []client.MirrorRange{{From: 0, To: 1}})
	})
}

func TestMirrorCopiesTopicsWithoutIDs(t *testing.T) {
	parallel(t)
	source := Start(t, withMirrors(t))
	createSourceTopic(t, source, "new", 1, nil)
	createSourceTopic(t, source, "old", 1, nil)
	old, err := source.Broker.Topic("old")
	if err != nil {
		t.Fatal(err)
	}
	target := Start(t, withMirrors(t), withEditedSource(func(frame []byte) []byte { return bytes.ReplaceAll(frame, old.ID[:], make([]byte, 16)) }))
	createMirror(t, target, mirrorSettings([]*Node{source}, "*"))
	for _, topic := range []string{"old", "new", "old"} {
		produceValues(t, source, topic, "a")
		awaitCopied(t, source, target, topic)
	}
	wantVerified(t, target)
}

func TestMirrorVerifiesWithinTheThrottleOnAllNodes(t *testing.T) {
	parallel(t)
	const partitions, size = 6, 100 << 10
	source, target := Start(t, withMirrors(t)), StartCluster(t, 3, withMirrors(t)).Nodes[0]
	createSourceTopic(t, source, "t", partitions, nil)
	for p := range partitions {
		call(t, source, fmt.Sprint("POST /v1/topics/t/records?partition=", p), strings.Repeat("x", size)).want(t, http.StatusCreated)
	}
	s := mirrorSettings([]*Node{source}, "t")
	createMirror(t, target, s)
	awaitCopied(t, source, target, "t")
	s.Throttle = partitions * size
	putMirror(t, target, s).want(t, http.StatusOK)
	pauseMirror(t, target)
	began := time.Now()
	wantVerified(t, target)
	if took := time.Since(began); took < 850*time.Millisecond {
		t.Errorf("the records of one second were verified in %v", took)
	}
}

func TestMirrorLogsInWithOAuth(t *testing.T) {
	parallel(t)
	issuer := oidctest.New(t)
	source := Start(t, withMirrors(t), WithSecret(t), WithEnforced(), WithConfig(func(c *config.Config) { c.OIDCIssuer, c.OIDCAudience = issuer.URL, "chronik" }))
	for _, op := range []auth.Operation{auth.Read, auth.DescribeConfigs} {
		acl := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "t", Kind: auth.Literal}, Principal: "User:oidc:mirror", Host: "*", Operation: op}
		if err := source.Node().Security().AddACL(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, acl); err != nil {
			t.Fatal(err)
		}
	}
	createSourceTopic(t, source, "t", 8, nil)
	token := issuer.Sign(issuer.Claims("mirror", "chronik", time.Now()))
	unlisted := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("an unlisted endpoint has received a request") }))
	t.Cleanup(unlisted.Close)
	var issued atomic.Int32
	endpoint := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch id, secret, _ := r.BasicAuth(); {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, unlisted.URL, http.StatusTemporaryRedirect)
		case id != "id" || secret != "hunter2" || r.FormValue("scope") != "a b":
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"invalid_client","error_description":"not hunter2"}`)
		default:
			issued.Add(1)
			fmt.Fprintf(w, `{"access_token":%q,"expires_in":3600}`, token)
		}
	}))
	t.Cleanup(endpoint.Close)
	var shown lockedBuffer
	n := Start(t, withMirrors(t), WithLog(&shown), WithConfig(func(c *config.Config) {
		c.LogLevel, c.MirrorAllow = "debug", []string{source.Kafka, endpoint.Listener.Addr().String()}
	}))
	fixed := mirrorSettings([]*Node{source}, "t")
	fixed.AllowPlaintext, fixed.SourceMechanism, fixed.SourcePassword = true, "OAUTHBEARER", token
	renewed := fixed
	renewed.SourceUser, renewed.SourcePassword, renewed.SourceTokenURL, renewed.SourceTokenScope = "id", "hunter2", endpoint.URL, "a b"
	renewed.SourceTokenCA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: endpoint.Certificate().Raw}))
	put := func(s client.MirrorSettings, want string) {
		t.Helper()
		body := putMirror(t, n, s).body
		fmt.Fprintf(&shown, "%s", body)
		if !bytes.Contains(body, []byte(want)) {
			t.Fatalf("want %s: %s", want, body)
		}
	}
	writer := source.Administrator()
	for _, s := range []client.MirrorSettings{fixed, renewed} {
		put(s, `"mirroring"`)
		call(t, source, "POST /v1/topics/t/records", "x", "Authorization: "+writer).want(t, http.StatusCreated)
		awaitCopied(t, source, n, "t")
		wantVerified(t, n)
	}
	if got := issued.Load(); got < 1 || got > 4 {
		t.Errorf("%d tokens were issued", got)
	}
	wrong, moved, denied := renewed, renewed, renewed
	wrong.SourcePassword, moved.SourceTokenURL = "other", endpoint.URL+"/moved"
	denied.SourceTokenURL, denied.SourceTokenCA = unlisted.URL, ""
	put(wrong, "401 invalid_client")
	put(moved, "responds with 307")
	put(denied, "--mirror-allow")
	if text := shown.String(); strings.Contains(text, "hunter2") || strings.Contains(text, token) {
		t.Error("a secret was shown")
	}
}
