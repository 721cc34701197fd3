package servertest

import (
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// withSkew moves the clock of node 2.
func withSkew(skew time.Duration) Option {
	return func(o *options) {
		if o.cfg.NodeID == 2 {
			o.now = func() time.Time { return time.Now().Add(skew) }
		}
	}
}

func TestWrongClockGrantsNoLeaseTwice(t *testing.T) {
	parallel(t)
	for _, skew := range []time.Duration{45 * time.Second, -45 * time.Second} {
		t.Run(skew.String(), func(t *testing.T) {
			parallel(t)
			c := StartCluster(t, 3, withSkew(skew))
			create(t, c.Nodes[0], `{"name":"locks","partitions":3,"configs":{"cleanup.policy":"compact"}}`)
			const leases = 18
			acquire := func(i, through, status int) {
				t.Helper()
				call(t, c.Nodes[through%3], fmt.Sprintf("PUT /v1/topics/locks/keys/k%d?ttl=40s", i), "v", "If-None-Match: *").want(t, status)
			}
			for i := range leases {
				if i%2 == 0 {
					acquire(i, i, 201)
				} else {
					call(t, c.Nodes[i%3], fmt.Sprintf("POST /v1/topics/locks/batches?ttl=40s&key=k%d", i), "v\n", "Content-Type: text/plain").want(t, 200)
				}
				acquire(i, i+1, 412)
			}
			// The node must learn the time again before it leads.
			call(t, c.Nodes[0], "POST /v1/cluster/controller", `{"node":2}`, jsonType).want(t, 200)
			c.Nodes[1].Restart()
			for i := range leases {
				acquire(i, 1, 412)
			}
			c.Stop(c.Nodes...)
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			for i := range leases {
				acquire(i, i, 412)
			}
			call(t, c.Nodes[1], "PUT /v1/topics/locks/keys/brief?ttl=1ms", "v").want(t, 201)
			wait.Until(t, "the tombstone", func() bool { return keyHistory(t, c.Nodes[0], "locks", "brief") == "v-" })

			wait.Until(t, "the status has the difference", func() bool {
				var cluster struct {
					Nodes []struct {
						Offset int64 `json:"clock_offset_ms"`
					}
				}
				call(t, c.Nodes[0], "GET /v1/cluster", "").want(t, 200).decode(t, &cluster)
				seconds := func(i int) time.Duration {
					return (time.Duration(cluster.Nodes[i].Offset) * time.Millisecond).Round(time.Second)
				}
				return seconds(0) == 0 && seconds(1) == skew && seconds(2) == 0
			})
			wantText(t, call(t, c.Nodes[1], "GET /metrics", ""), 200, fmt.Sprintf("chronik_clock_offset_seconds %d", skew.Truncate(10*time.Second)/(10*time.Second)))
		})
	}
}
