package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/group"
)

// countedTopics is a fake group.Catalog that counts topic lookups.
type countedTopics struct {
	topics
	lookups int
}

func (c *countedTopics) Topic(name string) (group.CatalogTopic, bool) {
	c.lookups++
	return c.topics.Topic(name)
}

func (c *countedTopics) TopicByID(id [16]byte) (group.CatalogTopic, bool) {
	c.lookups++
	return c.topics.TopicByID(id)
}

func (c *countedTopics) Each(visit func(group.CatalogTopic)) {
	c.topics.Each(func(t group.CatalogTopic) {
		c.lookups++
		visit(t)
	})
}

// gathers creates topics and then adds members to a group one by one. Each member's regex matches all
// topics. It returns the topic catalog, which counts how often the group looked a topic up.
func gathers(t testing.TB, members, topics int) *countedTopics {
	c := new(countedTopics)
	for i := range topics {
		c.set(fmt.Sprintf("t%03d", i), 1)
	}
	g := group.NewConsumerGroup("g", group.Config{}, c)
	regex, stores := "t.*", uint64(0)
	step := func(ev group.Event) (reply group.Reply) {
		for _, e := range g.Step(1, ev) {
			switch e := e.(type) {
			case group.Store:
				stores = e.Seq
			case group.Reply:
				reply = e
			}
		}
		return reply
	}
	for i := range members {
		step(group.ConsumerHeartbeat{
			Token: group.Token(i + 1), MemberID: fmt.Sprint("m", i), Regex: &regex, Said: true, Rebalance: time.Minute,
		})
		if r := step(group.Stored{Seq: stores}); r.Err != nil || r.Generation == 0 {
			t.Fatalf("member %d: %+v", i, r)
		}
	}
	return c
}

// The number of topic lookups does not grow with the number of members, because members with the same
// subscription share one lookup result.
func TestMembersLookTopicsUpOnce(t *testing.T) {
	few, many := gathers(t, 5, 100).lookups, gathers(t, 200, 100).lookups
	if many != few || few > 1000 {
		t.Errorf("%d lookups for 5 members, %d for 200", few, many)
	}
}

func BenchmarkGather(b *testing.B) {
	for b.Loop() {
		gathers(b, 1000, 100)
	}
}
