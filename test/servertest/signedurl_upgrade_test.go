package servertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/long"
)

func TestSuccessStatusAwaitsTheUpgrade(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	const plain, withStatus = `{"topic":"t","operation":"write"}`, `{"topic":"t","operation":"write","success_status":200}`
	call(t, c.Nodes[0], "POST /v1/signed-urls", withStatus, jsonType).want(t, http.StatusCreated)
	// The next controller has not heard which version the stopped one reads, so it leaves the lowered version.
	old := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Node().MetadataStatus().Controller() })
	n := c.Nodes[(old+1)%3]
	c.Stop(c.Nodes[old])
	metadata, _, _ := n.Broker.Internals()
	n.must(metadata.ProposeAndAwait(t.Context(), "lower the version", meta.AgreeOn(8)))

	var p struct{ Detail string }
	call(t, n, "POST /v1/signed-urls", withStatus, jsonType).want(t, http.StatusBadRequest).decode(t, &p)
	if !strings.Contains(p.Detail, "must be upgraded") {
		t.Errorf("the detail is %q", p.Detail)
	}
	call(t, n, "POST /v1/signed-urls", plain, jsonType).want(t, http.StatusCreated)
}
