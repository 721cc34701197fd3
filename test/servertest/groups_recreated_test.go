package servertest

import (
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

func TestGroupFromLatestReadsAllOfARecreatedTopic(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	fill(t, n, 1, 3)
	w := newWorker(t, "from", "latest", "session_ms", 60_000)
	w.seated(n, 1)
	n.must(n.Broker.DeleteTopic(t.Context(), "t"))
	fill(t, n, 2, 2)
	got := map[int32][]string{}
	wait.Until(t, "the member has both partitions and nothing left to read", func() bool {
		page := w.done(n, 50*time.Millisecond)
		for p, values := range page.values() {
			got[p] = append(got[p], values...)
		}
		return len(page.Assignment) == 2 && len(page.Records) == 0
	})
	if want := "map[0:[0-0 0-1] 1:[1-0 1-1]]"; fmt.Sprint(got) != want {
		t.Errorf("the group has read %v, want %s", got, want)
	}
}
