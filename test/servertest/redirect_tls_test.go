package servertest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
)

// leaderHeaders writes to a partition that node 2 leads, through node 1 with Prefer: redirect,
// and returns the status, Location without its path, and Log-Leader.
func leaderHeaders(t *testing.T, c *Cluster, transport *http.Transport, scheme, header string) string {
	t.Helper()
	defer transport.CloseIdleConnections()
	for p := range int32(2) {
		if l, err := c.Nodes[0].Broker.Leader("t", p); err != nil || l.Node != 2 {
			continue
		}
		path := fmt.Sprintf("/v1/topics/t/partitions/%d/records", p)
		url := scheme + strings.TrimPrefix(c.Nodes[0].URL, "http") + path
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Prefer", "redirect")
		if name, value, ok := strings.Cut(header, ": "); ok {
			r.Header.Set(name, value)
		}
		resp, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		_, _ = io.Copy(io.Discard, resp.Body)
		base, _, _ := strings.Cut(resp.Header.Get("Location"), "/v1/")
		return fmt.Sprintf("%d %s %s", resp.StatusCode, base, resp.Header.Get("Log-Leader"))
	}
	t.Fatal("node 2 leads no partition")
	return ""
}

// A client that uses TLS, to a node or to a proxy, is never pointed to http://.
func TestRedirectKeepsTLS(t *testing.T) {
	parallel(t)
	const forwarded = "201  2"
	redirected := func(url string) string { return fmt.Sprintf(`307 %s 2;url="%[1]s"`, url) }
	for name, tc := range map[string]struct {
		leader         func(*config.Config)
		plain, overTLS string
	}{
		"secured leader": {
			func(c *config.Config) { c.HTTPAdvertise, c.Insecure = "localhost:2", false },
			redirected("http://localhost:2"), redirected("https://localhost:2"),
		},
		"secured leader on another machine": {
			func(c *config.Config) { c.HTTPAdvertise, c.Insecure = "node2.invalid:2", false },
			redirected("https://node2.invalid:2"), redirected("https://node2.invalid:2"),
		},
		"leader without TLS": {
			func(c *config.Config) { c.HTTPAdvertise, c.SecretFile = "localhost:2", "" },
			redirected("http://localhost:2"), forwarded,
		},
		"leader behind its own proxy": {
			func(c *config.Config) { c.HTTPAdvertise, c.SecretFile = "https://node2.invalid", "" },
			redirected("https://node2.invalid:443"), redirected("https://node2.invalid:443"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			c := StartCluster(t, 2, WithSecret(t), WithPeerTLS(func() (bool, bool) { return false, false }), WithConfig(func(c *config.Config) {
				if c.NodeID == 2 {
					tc.leader(c)
				}
			}))
			create(t, c.Nodes[0], `{"name":"t","partitions":2,"replication_factor":1}`)
			trust := caOf(t, c.Nodes[0])
			for client, result := range map[string][2]string{
				"plaintext": {leaderHeaders(t, c, &http.Transport{}, "http", ""), tc.plain},
				"proxy":     {leaderHeaders(t, c, &http.Transport{}, "http", "X-Forwarded-Proto: https"), tc.overTLS},
				"HTTP/1.1":  {leaderHeaders(t, c, &http.Transport{TLSClientConfig: trust.Clone()}, "https", ""), tc.overTLS},
				"HTTP/2":    {leaderHeaders(t, c, &http.Transport{TLSClientConfig: trust.Clone(), ForceAttemptHTTP2: true}, "https", ""), tc.overTLS},
			} {
				if result[0] != result[1] {
					t.Errorf("%s: got %s, want %s", client, result[0], result[1])
				}
			}
		})
	}
}
