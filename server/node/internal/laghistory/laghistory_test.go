package laghistory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/long"
)

// cluster has partitions with the offsets 10 to 100. Topic offline has no leader, and that of topic slow does not respond.
type cluster struct {
	groups      []coordinator.Overview // by name
	silent      string                 // a group whose coordinator does not respond
	unavailable atomic.Bool
	lookups     atomic.Int64
}

func (c *cluster) Page(_ context.Context, l coordinator.Listing) (list []*group.Metadata, _ error) {
	if c.unavailable.Load() {
		return nil, errors.New("no coordinator")
	}
	for _, o := range c.groups {
		if o.Group > l.After && len(list) < l.Limit {
			list = append(list, &group.Metadata{Group: o.Group})
		}
	}
	return list, nil
}

func (c *cluster) Overviews(_ context.Context, ids []string) (list []coordinator.Overview) {
	for _, o := range c.groups {
		if o.Group >= ids[0] && o.Group <= ids[len(ids)-1] && o.Group != c.silent {
			list = append(list, o)
		}
	}
	return list
}

func (*cluster) PartitionState(topic string, _ int32) (info server.PartitionInfo, _ error) {
	if topic != "offline" {
		info.Leader = 1
	}
	return info, nil
}

func (c *cluster) Offsets(ctx context.Context, topic string, _ int32) (partition.Offsets, error) {
	c.lookups.Add(1)
	if topic == "slow" {
		<-ctx.Done()
		return partition.Offsets{}, ctx.Err()
	}
	return partition.Offsets{LogStart: 10, HighWatermark: 100}, nil
}

func reads(topic string, offsets ...int64) coordinator.TopicReads {
	r := coordinator.TopicReads{Topic: topic, Offsets: offsets}
	for p := range offsets {
		r.Partitions = append(r.Partitions, int32(p))
	}
	return r
}

func overview(name string, topics ...coordinator.TopicReads) coordinator.Overview {
	return coordinator.Overview{Group: name, Topics: topics}
}

type total struct {
	lag        int64
	incomplete bool
}

func totals(h *History, hidden ...string) (list []total) {
	h.Totals(func(group, topic string) bool {
		return !slices.Contains(hidden, group) && !slices.Contains(hidden, topic)
	},
		func(_ time.Time, lag int64, incomplete bool) { list = append(list, total{lag, incomplete}) })
	return list
}

func TestTotalsHaveOnlyVisibleGroupsAndTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{silent: "d", groups: []coordinator.Overview{
			overview("a", reads("orders", 99, -1, 200), reads("mail", 80)), overview("b", reads("orders", 95, 100, 100)),
			overview("c", reads("offline", 0)), overview("d"), overview("e", reads("slow", 0)),
		}}
		h := Start(c, c)
		defer h.Close()
		time.Sleep(shortestPause + sampleTimeout + time.Second)
		for _, tt := range []struct {
			hidden []string
			want   total
		}{
			{nil, total{116, true}},
			{[]string{"c", "d", "e"}, total{116, false}},
			{[]string{"offline", "slow", "mail"}, total{96, true}},
			{[]string{"offline", "d", "a"}, total{5, true}},
			{[]string{"slow", "d", "orders"}, total{20, true}},
			{[]string{"a", "b", "c", "d", "e"}, total{}},
		} {
			if got := totals(h, tt.hidden...); !slices.Equal(got, []total{tt.want}) {
				t.Errorf("without %q: %+v, want %+v", tt.hidden, got, tt.want)
			}
		}
		if n := c.lookups.Load(); n != 5 {
			t.Errorf("%d lookups, want one for each of the 5 partitions with a leader", n)
		}
	})
}

func TestHistoryHasTheLastHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{groups: []coordinator.Overview{overview("a", reads("orders", 99))}}
		h := Start(c, c)
		defer h.Close()
		time.Sleep(3*time.Hour + time.Second)
		if n := len(totals(h)); n != 360 {
			t.Errorf("%d samples, want 360", n)
		}
		c.unavailable.Store(true)
		time.Sleep(window / 2)
		if n := len(totals(h)); n != 180 {
			t.Errorf("%d samples after half an hour without a coordinator, want 180", n)
		}
	})
}

//test:norace
//test:long
func TestManyGroupsAreSampledRarely(t *testing.T) {
	long.Only(t)
	for groups, want := range map[int]total{2500: {2500, false}, maxGroups: {maxGroups, false}, maxGroups + 1: {maxGroups, true}} {
		synctest.Test(t, func(t *testing.T) {
			c := new(cluster)
			for i := range groups {
				c.groups = append(c.groups, overview(fmt.Sprintf("%05d", i), reads("orders", 99)))
			}
			h := Start(c, c)
			time.Sleep(window + window/4)
			h.Close()
			parts := 0
			for _, s := range h.samples[1:] {
				parts += len(s.parts)
			}
			if got := totals(h); len(got) < 30 || got[0] != want || parts > int(window/pausePerPart) {
				t.Errorf("%d groups: %d samples with %d parts, the first of which is %+v", groups, len(got), parts, got[0])
			}
		})
	}
}
