package servertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/wait"
)

// A group with an HTTP member and a classic one gains and loses a member of the consumer protocol, and its
// coordinator is killed in between. The HTTP member's acks all succeed, and every record is read.
func TestGroupChangesProtocol(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, NoSync(), WithConfig(func(c *config.Config) { c.GroupInitialDelay = 0 }))
	for _, n := range c.Nodes {
		wait.Until(t, "the cluster agrees on its version", n.Broker.StoresKnownPartitions)
	}
	const partitions = 6
	n := c.Nodes[0]
	fill(t, n, partitions, 0)
	w := newWorker(t, "session_ms", 30000)
	w.seated(n, partitions)
	coordinator := int32(seeGroup(t, n).Coordinator)
	victim := c.Nodes[coordinator-1]
	n = c.Nodes[coordinator%3]

	var readers []*reader
	round, overHTTP := 0, map[string]int{}
	// step writes to each partition, and polls until the members have equal shares and have read those records.
	step := func(groupType string, live ...*reader) {
		t.Helper()
		round++
		for p := range partitions {
			put(t, n, p, fmt.Sprint(round, "-", p))
		}
		wait.Until(t, "the members share the partitions and have read them", func() bool {
			page := w.done(n, 50*time.Millisecond)
			for _, record := range page.Records {
				overHTTP[record.Value]++
			}
			owned, seen := page.partitions(), map[string]bool{}
			for _, r := range live {
				owned = append(owned, r.partitions()...)
			}
			for value := range overHTTP {
				seen[value] = true
			}
			for _, r := range readers {
				r.mu.Lock()
				for value := range r.seen {
					seen[value] = true
				}
				r.mu.Unlock()
			}
			slices.Sort(owned)
			return len(seen) == round*partitions && len(page.Assignment) == partitions/(len(live)+1) &&
				slices.Equal(owned, []int32{0, 1, 2, 3, 4, 5})
		})
		var g struct {
			Type    string
			Members []struct{ Member string }
		}
		call(t, n, "GET /v1/groups/g", "").want(t, 200).decode(t, &g)
		if g.Type != groupType || len(g.Members) != len(live)+1 {
			t.Fatalf("round %d: %+v, want the type %s", round, g, groupType)
		}
	}

	classic := newReader(t, n)
	readers = append(readers, classic)
	step("classic", classic)
	consumer := newReader(t, n, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	readers = append(readers, consumer)
	step("consumer", classic, consumer)
	victim.Kill()
	for p := range int32(partitions) { // a write to the dead leader would have an unknown outcome
		wait.Until(t, "the partition has a live leader", func() bool {
			state, err := n.Broker.PartitionState("t", p)
			return err == nil && state.Leader > 0 && state.Leader != coordinator
		})
	}
	step("consumer", classic, consumer)
	consumer.stop()
	step("classic", classic)
	for value, times := range overHTTP {
		if times != 1 {
			t.Errorf("%s was served %d times over HTTP", value, times)
		}
	}
}
