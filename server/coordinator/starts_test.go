package coordinator_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// The next coordinator tells a partition whose start was never looked up from one that was added.
func TestAddedPartitionsStartAtZeroAfterAFailover(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked(), servertest.NoSync())
	ctx := within(t, 60*time.Second)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := start(t, n, coordinator.Options{})
	expect := func(want ...int64) {
		t.Helper()
		var got []int64
		wait.Until(t, "the member has all partitions", func() bool {
			seat, err := c.Attend(ctx, coordinator.Attendance{
				Group: "g", SkipsHistory: true, Attend: group.Attend{MemberID: hosted(1), Session: time.Minute, Topics: []string{"t"}},
			})
			must(seat, err)
			got = nil
			for _, a := range seat.Assigned {
				got = append(got, a.Offset)
			}
			return len(got) == len(want)
		})
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("the offsets are %v, want %v", got, want)
		}
	}
	must(n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 2}))
	expect(-1, -1)
	c.Close()
	must(n.Broker.AddPartitions(ctx, "t", server.Growth{Total: 4}))
	c = start(t, n, coordinator.Options{})
	expect(-1, -1, 0, 0)
}
