package browser

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// A page of another origin follows a topic of a secured cluster with nothing but EventSource and a signed URL, at each
// of the three nodes. It misses nothing when the leader is killed, also at the leader itself once that is back.
func TestBrowserSignedURL(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a cluster is started
	host := loopback.New()
	keepAddress := servertest.WithConfig(func(cfg *config.Config) { // through a restart
		var err error
		if cfg.HTTP, err = host.Address(); err != nil {
			t.Fatal(err)
		}
	})
	c := servertest.StartCluster(t, 3, servertest.WithSecret(t), servertest.WithEnforced(), servertest.Unchecked(), keepAddress,
		servertest.WithNetwork(new(servertest.Network)))
	admin := c.Nodes[0].Administrator()
	s := &site{tab: openTab(t, ""), cluster: c}
	s.call("POST", "/v1/topics", `{"name":"t","partitions":1,"replication_factor":3}`, "Authorization", admin)
	sign := func(operation string) string {
		var signed struct{ Path string }
		body := s.call("POST", "/v1/signed-urls", `{"topic":"t","operation":"`+operation+`"}`, "Authorization", admin)
		if err := json.Unmarshal([]byte(body), &signed); err != nil {
			t.Fatal(err)
		}
		return signed.Path
	}
	follow, write := sign("follow"), sign("write")
	secure := func(n *servertest.Node) string { return strings.Replace(n.URL, "http:", "https:", 1) }
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html><title>Shop</title><script>const seen = [[], [], []];")
		for i, n := range c.Nodes {
			fmt.Fprintf(w, "new EventSource(%q).onmessage = (event) => seen[%d].push(JSON.parse(event.data).value);", secure(n)+follow, i)
		}
		_, _ = io.WriteString(w, "</script>")
	}))
	defer page.Close()
	s.expect("net::ERR_", "status of 50") // of requests that the kill interrupts
	s.do(chromedp.Navigate(page.URL))

	var written []string
	send := func(n *servertest.Node, count int) {
		for range count {
			v := fmt.Sprint("record ", len(written))
			written = append(written, v)
			s.await(fmt.Sprintf(`(() => {
				const request = new XMLHttpRequest();
				request.open('POST', %q, false);
				request.setRequestHeader('Idempotency-Key', %q);
				request.send(%[2]q);
				return request.status < 300;
			})()`, secure(n)+write, v))
		}
	}
	awaitAll := func() {
		t.Helper()
		s.await(fmt.Sprintf(`seen.every((values) => values.length >= %d)`, len(written)))
	}
	send(c.Nodes[0], 5)
	awaitAll()

	var leader, survivor *servertest.Node
	wait.Until(t, "all replicas are in sync", func() bool {
		p, err := c.Nodes[0].Broker.PartitionState("t", 0)
		if err == nil && p.Leader > 0 {
			leader, survivor = c.Nodes[p.Leader-1], c.Nodes[p.Leader%3]
		}
		return leader != nil && len(p.ISR) == 3
	})
	c.Kill(leader)
	send(survivor, 10)
	if err := leader.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	send(survivor, 5)
	awaitAll()
	for i, got := range value[[][]string](s.tab, "seen") {
		if fmt.Sprint(got) != fmt.Sprint(written) {
			t.Errorf("the stream at node %d delivered %q", i+1, got)
		}
	}
}
