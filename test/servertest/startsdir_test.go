package servertest

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
)

// The groups of testdata/make-startsdir have polled without an ack, while the logs of topic t began at 4 and 3.
func TestOpensStoredStartMarkers(t *testing.T) {
	parallel(t)
	d := securedDir{t: t, files: TempDir(t)}
	unpack(t, "testdata/startsdir-v1.tar.gz", d.files)
	made, err := time.Parse(time.RFC3339, d.file("made"))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(d.files, "data")
	n := Start(t, WithClock(clockFrom(made.Add(2*time.Second))), WithConfig(func(c *config.Config) { c.DataDir = dir }))
	if _, err := n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 3}); err != nil {
		t.Fatal(err)
	}
	call(t, n, "POST /v1/topics/t/batches?partition=2", "0\n1\n2\n3\n4\n5\n6\n7\n8\n9", "Content-Type: text/plain").want(t, http.StatusOK)
	for p := range 3 {
		call(t, n, fmt.Sprintf("DELETE /v1/topics/t/partitions/%d/records?before=8", p), "").want(t, http.StatusNoContent)
	}
	type position struct {
		Partition int32
		Offset    int64
		Metadata  string
	}
	for name, want := range map[string]struct{ listed, missedFrom []position }{
		// Only the partition counts in their markers prove that the groups are older than partition 2.
		"polled": {nil, []position{{0, 4, ""}, {1, 0, ""}, {2, 0, ""}}},
		"copied": {[]position{{0, 10, ""}, {1, 0, ""}}, []position{{1, 3, ""}, {2, 0, ""}}},
	} {
		var got struct{ Offsets, Missed []position }
		call(t, n, "GET /v1/groups/"+name+"/offsets", "").want(t, http.StatusOK).decode(t, &got)
		call(t, n, "POST /v1/groups/"+name+"/poll", `{"topics":["t"],"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &got)
		slices.SortFunc(got.Missed, func(a, b position) int { return int(a.Partition - b.Partition) })
		if !slices.Equal(got.Offsets, want.listed) || !slices.Equal(got.Missed, want.missedFrom) {
			t.Errorf("group %s has the offsets %v and has missed %v, want %v", name, got.Offsets, got.Missed, want)
		}
	}
}
