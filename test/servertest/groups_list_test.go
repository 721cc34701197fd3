package servertest

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

type listedGroup struct {
	Group, State string
	Members      *int
	Topics       []string
	Lag          *int64
	Committed    *int64
	Error        string
}

func listGroups(t testing.TB, n *Node, query string) (list []listedGroup) {
	t.Helper()
	for token := ""; ; {
		var page struct {
			Groups []listedGroup
			Next   string `json:"next_page_token"`
		}
		call(t, n, "GET /v1/groups?"+query+token, "").want(t, 200).decode(t, &page)
		list = append(list, page.Groups...)
		if page.Next == "" {
			return list
		}
		token = "&page_token=" + page.Next
	}
}

// One list tells of all groups what each tells of itself, whichever node is asked.
func TestGroupListTellsLag(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	fill(t, c.Nodes[0], 3, 30)
	for i := range 7 {
		call(t, c.Nodes[i%3], fmt.Sprintf("PUT /v1/groups/g-%d/offsets", i),
			fmt.Sprintf(`{"topic":"t","to":"offset","offset":%d}`, i), jsonType).want(t, 200)
	}
	w := newWorker(t, "session_ms", 60_000) // it never polls again, and must stay a member
	w.seated(c.Nodes[1], 3)
	for _, n := range c.Nodes {
		list := listGroups(t, n, "lag=true&limit=3")
		if len(list) != 8 {
			t.Fatalf("%+v", list)
		}
		for _, g := range list {
			var one struct {
				Lag        int64
				Members    []struct{}
				Partitions []struct{ Committed *int64 }
			}
			call(t, n, "GET /v1/groups/"+g.Group, "").want(t, 200).decode(t, &one)
			var committed *int64
			for _, p := range one.Partitions {
				if committed == nil {
					committed = p.Committed
				} else if p.Committed != nil {
					*committed += *p.Committed
				}
			}
			if !reflect.DeepEqual(g.Committed, committed) {
				t.Errorf("%s has committed %v, by itself %v", g.Group, g.Committed, committed)
			}
			if g.Lag == nil || *g.Lag != one.Lag || g.Members == nil || *g.Members != len(one.Members) || !slices.Equal(g.Topics, []string{"t"}) || g.Error != "" {
				t.Errorf("%+v, by itself %+v", g, one)
			}
		}
		if g := listGroups(t, n, "limit=100")[0]; g.Lag != nil || g.Members != nil {
			t.Errorf("nobody asked for the lag: %+v", g)
		}
	}
}

// A node that is down says since when, and all others say the same; and how large the
// copies are that they only follow.
func TestClusterTellsSinceWhen(t *testing.T) {
	parallel(t)
	began := time.Now()
	c := StartCluster(t, 3)
	fill(t, c.Nodes[0], 3, 30)
	wait.Until(t, "every node has a copy of each partition", func() bool {
		for _, n := range c.Nodes {
			var list struct{ Partitions []struct{ Bytes int64 } }
			call(t, n, "GET /v1/topics/t/partitions", "").want(t, 200).decode(t, &list)
			if slices.ContainsFunc(list.Partitions, func(p struct{ Bytes int64 }) bool { return p.Bytes == 0 }) {
				return false
			}
		}
		return true
	})
	since := func(n *Node) (down []time.Time) {
		var info struct {
			Nodes []struct {
				Alive bool
				Since *time.Time `json:"down_since"`
			}
		}
		call(t, n, "GET /v1/cluster", "").want(t, 200).decode(t, &info)
		for _, n := range info.Nodes {
			if n.Since != nil {
				down = append(down, *n.Since)
			}
		}
		return down
	}
	if down := since(c.Nodes[0]); len(down) != 0 {
		t.Errorf("all are alive, down since %v", down)
	}
	c.Stop(c.Nodes[2])
	wait.Until(t, "both others tell since when", func() bool {
		a, b := since(c.Nodes[0]), since(c.Nodes[1])
		return len(a) == 1 && slices.EqualFunc(a, b, time.Time.Equal)
	})
	if at := since(c.Nodes[0])[0]; at.Before(began.Truncate(time.Millisecond)) || at.After(time.Now()) {
		t.Errorf("down since %s", at)
	}
	c.Nodes[2].Restart()
	wait.Until(t, "it is back", func() bool { return len(since(c.Nodes[0]))+len(since(c.Nodes[2])) == 0 })
}
