package endurance

import (
	"fmt"
	"regexp"
	"runtime/pprof"
	"strings"

	"github.com/chroniklog/chronik/test/wait"
)

// Each jump of the clock expires the peer certificates, and the connections that are replaced stay open for
// wire.ReviewGrace. Their number depends on how many rounds fit into that time, so the short form leaves peer
// connections out of the usage of a round, and checks them at the end.

// peerConnections counts both ends of each connection between the nodes.
func (c *cluster) peerConnections() (ends int) {
	c.t.Helper()
	for _, n := range c.local {
		other := cluster{t: c.t, client: &client{ctx: c.ctx, url: n.URL, http: c.http}}
		ends += other.metric("chronik_peer_connections")
	}
	return ends
}

// usageWithoutPeers returns the goroutines and open files of this process that belong to no peer connection.
func (c *cluster) usageWithoutPeers() (goroutines, openFiles int) {
	c.t.Helper()
	wait.Until(c.t, "no peer connection opens or closes while the files are counted", func() bool {
		ends := c.peerConnections()
		openFiles = c.metric("process_open_fds") - ends
		return c.peerConnections() == ends
	})
	_, goroutines = c.countGoroutines()
	return goroutines, openFiles
}

// countGoroutines divides the goroutines of this process into those of peer connections and all others.
func (c *cluster) countGoroutines() (ofPeers, others int) {
	c.t.Helper()
	var stacks strings.Builder
	c.must(pprof.Lookup("goroutine").WriteTo(&stacks, 2))
	ofPeer := regexp.MustCompile(`/server/peer\.\(\*(link|outbox)\)\.|/raft/wire\.\(\*(Endpoint\)\.serve|Conn\)\.Read)\(`)
	for stack := range strings.SplitSeq(stacks.String(), "\n\n") {
		if ofPeer.MatchString(stack) {
			ofPeers++
		} else {
			others++
		}
	}
	return ofPeers, others
}

// checkPeerConnections fails if connections or their goroutines have accumulated.
func (c *cluster) checkPeerConnections() {
	c.t.Helper()
	const (
		connectionsPerPeer = 8 // A node dials once for each of the seven classes of traffic, and once to read the peer's clock.
		goroutinesPerEnd   = 2 // They read and write.
	)
	limit := 2 * len(c.local) * (len(c.local) - 1) * connectionsPerPeer
	wait.UntilState(c.t, "the replaced peer connections are closed", func() (bool, any) {
		ends := c.peerConnections()
		goroutines, _ := c.countGoroutines()
		return ends <= limit && goroutines <= goroutinesPerEnd*ends, fmt.Sprintf("%d ends have %d goroutines", ends, goroutines)
	})
}
