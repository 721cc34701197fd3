package browser

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// The overview names damaged offsets until they are set aside.
func TestBrowserDamage(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a cluster is started
	var dir string
	c := servertest.StartCluster(t, 1, servertest.WithConfig(func(c *config.Config) { dir = c.DataDir }))
	(&site{tab: openTab(t, c.Nodes[0].URL), cluster: c}).call("POST", "/v1/topics/t/records", `"unreadable"`)
	c.Stop(c.Nodes...)
	names, _ := filepath.Glob(dir + "/logs/logs/*/*.seg")
	for _, name := range names {
		data, _ := os.ReadFile(name)
		if err := os.WriteFile(name, bytes.Replace(data, []byte("unreadable"), []byte("Unreadable"), 1), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c} // the node has another port now
	s.call("POST", "/v1/topics/t/records", `"next"`)        // the replay of the partition finds the damage

	s.show("")
	s.await(`document.querySelector("[data-damage] [data-of=offsets]")?.innerText.includes("0 to 0")`)
	s.checkAccessibility("damage")
	s.call("POST", "/v1/cluster/recovery", `{"accept_data_loss":true}`)
	s.await(`!document.querySelector("[data-damage]")`)
}
