package browser

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// The console shows racks and their warnings, and a rack's name stays text.
func TestBrowserRacks(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a cluster is started
	const markup = `<img src=x>&amp;`
	c := servertest.StartCluster(t, 3, servertest.WithRacks(markup, markup, "b"))
	c.AwaitRacks()
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c}
	s.call("POST", "/v1/topics", `{"name":"t","partitions":2,"replication_factor":2}`)
	s.call("PUT", "/v1/topics/t/partitions/0/replicas", `{"replicas":[1,2]}`)
	wait.Until(t, "the partition has moved", func() bool {
		p, err := c.Nodes[0].Broker.PartitionState("t", 0)
		return err == nil && len(p.Target) == 0
	})
	want := func(selector string, texts ...string) {
		t.Helper()
		s.await(fmt.Sprintf(`document.querySelector(%q)`, selector))
		got := value[[]string](s.tab, fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.innerText.trim())`, selector))
		if !slices.Equal(got, texts) {
			t.Errorf("%s: %q, want %q", selector, got, texts)
		}
	}

	for _, screen := range []string{"", "nodes"} {
		s.show(screen)
		want("[data-rack]", markup, markup, "b")
		want("[data-under-spread] strong", "1 partition is in too few racks")
		want("[data-quorum-rack] strong", "The metadata quorum depends on rack "+markup)
	}
	want("[data-rack-row] > *", markup, "1, 2", "1, 2", "lost", "b", "3", "3", "survives")
	s.checkAccessibility("racks")
	s.shot("racks")

	s.show("topics/t/partitions")
	want("[data-partition='0'] [data-racks]", markup+", "+markup+" too few racks")
	want("[data-racks] .badge", "too few racks")
	s.checkAccessibility("racks of partitions")
	s.shot("racks-of-partitions")
}
