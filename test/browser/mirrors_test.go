package browser

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/servertest"
)

// largeMirror is a mirror of 1,000 topics after a forced promotion of 30. Its last topic is stopped and has 250
// partitions, of which only the last is stopped. Every text that a source controls is markup.
const largeMirror = `(() => {
	const ask = window.fetch, markup = "<img src=x>&amp;", at = "2026-01-01T00:00:00Z";
	const running = {state: "mirroring", lag_records: 1200, lag_seconds: 240};
	const stop = {state: "stopped", reason: "bad_batch", detail: "stop " + markup};
	const partition = (partition) => ({...running, partition, local_end: 5, source_end: -1});
	const topics = Array.from({length: 1000}, (_, i) => ({...running, name: "t" + String(i).padStart(3, "0"), partitions: [partition(0)]}));
	Object.assign(topics[999], stop, {skipped_configs: ["config " + markup], partitions: Array.from({length: 250}, (_, i) => partition(i))});
	Object.assign(topics[999].partitions[249], stop);
	Object.assign(topics[998], {state: "promoted", reason: "source_written", detail: "written"});
	topics[997].partitions[0].needs_verify = true;
	const mirror = {
		...running, name: "-large", created_at: at, source_cluster_id: "id " + markup, error: "error " + markup, topic_count: 1000,
		stopped_partitions: 1, settings: {source: ["kafka:9092"], topics: topics.map((t) => t.name)}, topics,
		sync: [{kind: "groups", count: 1, error: "sync " + markup, skipped: ["group " + markup]}],
		promotion: {
			state: "complete", force: true, topics: ["t000"], started_at: at, warnings: ["warning " + markup], clamped_groups: ["clamped " + markup],
			partitions: Array.from({length: 30}, (_, i) => ({topic: "t000", partition: i, local_end: 5, source_end: 5 + i, missing: i})),
		},
	};
	window.fetch = async (address, options) => (address === "/v1/mirrors/-large" ? Response.json(mirror) : ask(address, options));
})()`

// administrator adds the Access section and a long user name to the top bar.
const administrator = `(() => {
	const ask = window.fetch;
	window.fetch = async (address, options) => (address === "/v1/login"
		? Response.json({principal: "User:administrator-of-all", roles: ["admin"], enforced: true}) : ask(address, options));
})()`

func TestBrowserMirrors(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a node is started
	c := servertest.StartCluster(t, 1, servertest.WithTuning(node.Tuning{MirrorInterval: 100 * time.Millisecond}),
		servertest.WithConfig(func(c *config.Config) { c.MirrorAllow = []string{"127.0.0.0/8"} }))
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c}
	s.mirrorLifecycle(&site{tab: &tab{t: t}, cluster: servertest.StartCluster(t, 1)})
	s.with(largeMirror, s.largeMirror)
	s.with(administrator, func() {
		s.call("DELETE", "/v1/mirrors/old", "")
		s.show("mirrors")
		s.awaitText("Access", "chronik mirror create --user administrator-of-all old")
		for _, width := range []int64{768, 1001, 1021, 1261} { // the narrowest of each layout
			s.resize(width)
			s.checkLayout("top bar", width)
		}
	})
}

// awaitCells waits until a row has these cells, among others.
func (s *site) awaitCells(row string, cells ...string) {
	s.t.Helper()
	for _, cell := range cells {
		s.await(fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => e.innerText.trim() === %q)`, row+" > td", cell))
	}
}

// checkMirrorScreen checks the layout at three widths, and the accessibility.
func (s *site) checkMirrorScreen(name string) {
	s.t.Helper()
	s.do(chromedp.EmulateViewport(375, 720, chromedp.EmulateMobile))
	s.checkScreens(name)
	s.shot(name)
}

// mirrorLifecycle follows a mirror from its creation through a gap to its promotion.
func (s *site) mirrorLifecycle(source *site) {
	write := func(records int) {
		for range records {
			source.call("POST", "/v1/topics/orders/records", `{}`)
		}
	}
	s.show("mirrors")
	s.awaitText("No mirrors yet", "--mirror-allow", "chronik mirror create old --source kafka1:9092 --topic 'orders*'")
	s.shot("no mirrors")

	source.call("POST", "/v1/topics", `{"name":"orders","partitions":1}`)
	write(2)
	address := source.cluster.Nodes[0].Kafka
	s.call("PUT", "/v1/mirrors/old", fmt.Sprintf(`{"source":[%q],"topics":["orders"]}`, address))
	s.show("mirrors/old/orders")
	s.await(`document.querySelector("[data-of='Local end']")?.innerText === "2"`)
	s.awaitText("min.insync.replicas=1", "chronik mirror pause old --topic=orders")

	s.press("orders")
	s.awaitText("This topic is a read-only mirror")
	enabled := value[[]string](s.tab, `[...document.querySelectorAll(".title button:enabled")].map((e) => e.innerText)`)
	if !slices.Equal(enabled, []string{"Delete", "Empty"}) {
		s.t.Errorf("a mirrored topic offers %q", enabled)
	}
	s.checkMirrorScreen("mirrored topic")
	s.press("Configs")
	s.await(`document.querySelector("[data-config='chronik.mirror']") && !document.querySelector("[data-config] button")`)

	s.call("POST", "/v1/mirrors/old/pause", `{}`)
	write(3)
	source.call("DELETE", "/v1/topics/orders/partitions/0/records?before=4", "")
	s.call("POST", "/v1/mirrors/old/resume", `{}`)
	s.show("mirrors/old")
	s.awaitCells("[data-topic=orders]", "stopped: gap")
	s.awaitText("the source has deleted offsets 2 to 3", "chronik mirror resume old --skip-gap --server")
	s.awaitCells("[data-sync=topics]", "1")
	s.checkMirrorScreen("mirror")
	s.press("Mirrors")
	s.awaitCells("[data-mirror=old]", "partly stopped", address)
	s.checkMirrorScreen("mirrors")
	s.press("Overview")
	s.awaitText("Mirror old has 1 stopped partition")
	s.shot("overview with a stopped mirror")
	s.press("See the reasons")
	s.press("orders")

	s.call("POST", "/v1/mirrors/old/resume", `{"skip_gap":true}`)
	s.awaitCells("[data-partition='0']", "mirroring", "5", "Lost offsets: 2 to 3")
	s.checkMirrorScreen("partitions of a mirror")

	s.call("POST", "/v1/mirrors/old/promote", `{"quiet_for_ms":200000}`)
	s.show("mirrors/old")
	s.awaitText("Planned promotion", "Cancel the promotion")
	s.await(`document.querySelector("[aria-label='Waiting for'] li")`)
	s.shot("planned promotion")
	s.call("POST", "/v1/mirrors/old/pause", `{}`)
	s.call("POST", "/v1/mirrors/old/promote", `{"force":true}`)
	s.awaitText("Forced promotion", "chronik mirror delete old")
	s.awaitCells("[data-promoted='orders/0']", "5")
	s.show("topics/orders")
	s.await(`document.querySelector(".title .main:enabled") && !document.querySelector("[data-mirrored]")`)
}

// largeMirror checks that problems come first, that lists are limited, and that the source's text stays text.
func (s *site) largeMirror() {
	const markup = ` <img src=x>&amp;`
	rows := func(attribute string, length int, first ...string) {
		s.t.Helper()
		all := fmt.Sprintf(`[...document.querySelectorAll("[%s]")].map((e) => e.getAttribute(%[1]q))`, attribute)
		s.await(fmt.Sprintf(`%s[0] === %q`, all, first[0]))
		if got := value[[]string](s.tab, all); len(got) != length || !slices.Equal(got[:len(first)], first) {
			s.t.Errorf("%s: %q, want %d that start with %q", attribute, got, length, first)
		}
	}
	s.show("mirrors/-large")
	rows("data-topic", 100, "t998", "t999", "t997", "t000")
	rows("data-promoted", 20, "t000/29", "t000/28")
	s.awaitCells("[data-topic=t000]", "1,200", "4 min")
	s.awaitText("1 of 10", "and 980 more", "20 of 30 partitions", "Records of 1 promoted topic were not copied", " -- -large")
	for _, text := range []string{"error", "stop", "id", "sync", "group", "warning", "clamped"} {
		s.awaitText(text + markup)
	}
	s.checkLayout("large mirror", 1280)
	s.press("Next")
	rows("data-topic", 100, "t097")
	s.do(chromedp.SendKeys(chromedp.CSS("[data-search]"), "999"))
	rows("data-topic", 1, "t999")
	s.press("t999")
	rows("data-partition", 100, "249", "0")
	s.awaitCells("[data-partition='249']", "stopped: bad_batch", "unknown", "stop"+markup)
	s.awaitText("config"+markup, "1 of 3")
	s.press("Next")
	rows("data-partition", 100, "99")
}
