package source

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// fakeBroker is broker 0 of a cluster in memory. It waits for pause before each KiB that it sends.
type fakeBroker struct {
	pause time.Duration
	login func(first []byte) (challenge string)
	// cluster, if set, makes it report that cluster id and no brokers.
	cluster string
}

func (b fakeBroker) connect(t *testing.T, s mirrorspec.Settings) *Client {
	t.Helper()
	s.Source = []string{"broker.test:9092"}
	c, err := Connect(&s, Known{}, func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go b.serve(t.Context(), far)
		return near, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func (b fakeBroker) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	for size := int32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		body, out := frame[10+len(clientID):], slices.Clone(frame[:8])
		if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
			body, out = body[1:], append(out, 0)
		}
		_ = req.ReadFrom(body) // Only the body of a login matters.
		out = b.respond(req).AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		for piece := range slices.Chunk(out, 1<<10) {
			if !retry.Sleep(ctx, b.pause) {
				return
			}
			_, _ = conn.Write(piece) // The next read fails too.
		}
	}
}

func (b fakeBroker) respond(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range map[kmsg.Key]int16{kmsg.Fetch: 13, kmsg.Metadata: 12, kmsg.SASLHandshake: 1, kmsg.SASLAuthenticate: 1} {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.SASLAuthenticateResponse:
		r.SASLAuthBytes = []byte(b.login(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes))
	case *kmsg.MetadataResponse:
		r.Brokers = []kmsg.MetadataResponseBroker{{Host: "broker.test", Port: 9092, Rack: new(strings.Repeat("r", 30<<10))}}
		if b.cluster != "" {
			r.ClusterID, r.Brokers = &b.cluster, nil
		}
	case *kmsg.FetchResponse:
		r.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: make([]byte, 2<<20)}}}}
	}
	return resp
}

func TestRequestsOutlastASlowLinkButNotASilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeBroker{pause: time.Second}.connect(t, mirrorspec.Settings{})
		if _, err := c.Describe(t.Context(), nil); err != nil {
			t.Error(err)
		}
		if _, err := c.Fetch(t.Context(), 0, NewFetch(1, true)); err != nil {
			t.Error(err)
		}
		began := time.Now()
		_, err := fakeBroker{pause: time.Hour}.connect(t, mirrorspec.Settings{}).Describe(t.Context(), nil)
		if err == nil || time.Since(began) > 2*RequestTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestOffsetsWaitOnceForASilentBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		c, err := Connect(&mirrorspec.Settings{Source: []string{"seed.test:9092"}}, Known{}, func(_ context.Context, address string) (net.Conn, error) {
			var b fakeBroker
			if address != "seed.test:9092" {
				b.pause = time.Hour
				dials.Add(1)
			}
			near, far := net.Pipe()
			go b.serve(t.Context(), far)
			return near, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		began, p := time.Now(), Partition{Topic: "t"}
		if o := c.Offsets(t.Context(), map[Partition]Leader{p: {}})[p]; o.Err == nil || dials.Load() == 0 || time.Since(began) > 2*RequestTimeout {
			t.Errorf("after %v and %d connections: %+v", time.Since(began), dials.Load(), o)
		}
	})
}

func TestAWSLoginUsesOnlyTheSettings(t *testing.T) {
	t.Setenv("AWS_REGION", "test-1")
	t.Setenv("AWS_ACCESS_KEY_ID", "ambient")
	t.Setenv("AWS_SESSION_TOKEN", "ambient")
	for _, token := range []string{"", "session"} {
		var got map[string]string
		c := fakeBroker{login: func(first []byte) string { _ = json.Unmarshal(first, &got); return "{}" }}.connect(t,
			mirrorspec.Settings{SourceMechanism: mirrorspec.AWSIAM, SourceUser: "KEY", SourcePassword: "secret", SourceSessionToken: token})
		if _, err := c.Describe(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		scope := fmt.Sprintf("%.8s/test-1/kafka-cluster/aws4_request", got["x-amz-date"])
		if got["x-amz-credential"] != "KEY/"+scope || got["x-amz-security-token"] != token || got["x-amz-signature"] != signature(got, scope, "secret") {
			t.Errorf("%v", got)
		}
	}
}

// signature computes AWS Signature Version 4 as a broker does.
func signature(login map[string]string, scope, secret string) string {
	query := url.Values{}
	for _, name := range strings.Fields("Action X-Amz-Algorithm X-Amz-Credential X-Amz-Date X-Amz-Expires X-Amz-Security-Token X-Amz-SignedHeaders") {
		if value := login[strings.ToLower(name)]; value != "" {
			query.Set(name, value)
		}
	}
	request := fmt.Appendf(nil, "GET\n/\n%s\nhost:broker.test\n\nhost\n%x", query.Encode(), sha256.Sum256(nil))
	key := []byte("AWS4" + secret)
	for _, text := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", login["x-amz-date"], scope, sha256.Sum256(request))) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	return hex.EncodeToString(key)
}

func TestBearerLogin(t *testing.T) {
	b := fakeBroker{login: func(first []byte) string {
		if string(first) == "n,,\x01auth=Bearer good\x01pool=1\x01\x01" {
			return ""
		}
		return `{"status":"invalid_token"}`
	}}
	for token, want := range map[string]error{"good": nil, "bad": kerr.SaslAuthenticationFailed} {
		c := b.connect(t, mirrorspec.Settings{SourceMechanism: mirrorspec.OAuthBearer, SourcePassword: token, SourceExtensions: map[string]string{"pool": "1"}})
		if _, err := c.Describe(t.Context(), nil); !errors.Is(err, want) {
			t.Errorf("%s: %v", token, err)
		}
	}
}

// tokenEndpoint numbers its tokens, which last for 100 seconds.
type tokenEndpoint struct {
	issued int
	down   bool
}

func (e *tokenEndpoint) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	if e.down {
		w.WriteHeader(http.StatusBadGateway)
	} else {
		e.issued++
		fmt.Fprintf(w, `{"access_token":"%d","expires_in":100}`, e.issued)
	}
	return w.Result(), nil
}

func TestTokensAreRenewedBeforeTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var endpoint tokenEndpoint
		c := tokenCache{client: &http.Client{Transport: &endpoint}}
		c.config.TokenURL = "https://login.test"
		for _, step := range []struct {
			seconds int
			down    bool
			want    string
		}{{0, false, "1"}, {49, false, "1"}, {1, false, "2"}, {99, true, "2"}, {1, true, ""}, {0, false, ""}, {2, false, "3"}} {
			time.Sleep(time.Duration(step.seconds) * time.Second)
			endpoint.down = step.down
			if got, err := c.get(t.Context()); got != step.want || (err != nil) != (got == "") {
				t.Errorf("%+v: %q, %v", step, got, err)
			}
		}
	})
}
