package servertest

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// After a crash the node is not ready until it has replayed its long logs. Short ones are
// still opened on first use.
func TestNotReadyWhilePartitionsAreRecovered(t *testing.T) {
	parallel(t)
	disk := vfs.NewFault(vfs.NewMem())
	n := Start(t, WithFS(disk))
	fill := func(topic string, records int) {
		for range records {
			produce(t, n, topic, strings.Repeat("x", 400<<10))
		}
	}
	for _, topic := range []string{"long", "short"} {
		create(t, n, `{"name":"`+topic+`","partitions":1}`)
		fill(topic, 3)
	}
	n.Restart() // saves the snapshots that the replays start from
	fill("long", 3)
	fill("short", 1)
	n.Kill()

	stalled := disk.Add(vfs.Rule{Op: vfs.OpRead, Glob: "*state", Block: true})
	defer stalled.Remove()
	n.Restart()
	<-stalled.Entered()
	if a := call(t, n, "GET /readyz", "").want(t, 503); !strings.Contains(string(a.body), "1 partition(s) on this node are still") {
		t.Errorf("the reason is %s", a.body)
	}
	stalled.Remove()
	wait.Until(t, "the node to be ready", func() bool { return call(t, n, "GET /readyz", "").StatusCode == 200 })
	for topic, want := range map[string]int64{"long": 6, "short": 4} {
		if got := read(t, n, topic, 0, "limit=1").HighWatermark; got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
}
