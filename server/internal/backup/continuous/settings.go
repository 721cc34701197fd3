package continuous

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Policy has the flags that must not depend on which node is the controller.
type Policy struct {
	PointInterval  time.Duration `json:"point_interval"`
	Retention      time.Duration `json:"retention"`
	VerifyInterval time.Duration `json:"verify_interval"`
}

// safest takes each setting from the policy that protects more.
func (p Policy) safest(other Policy) Policy {
	shorter := func(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) } // 0 means never
	return Policy{shorter(p.PointInterval, other.PointInterval), max(p.Retention, other.Retention), shorter(p.VerifyInterval, other.VerifyInterval)}
}

func (p Policy) sweepInterval() time.Duration { return min(time.Hour, p.Retention) }

// checkInterval is how often the controller looks at its claim.
func (p Policy) checkInterval() time.Duration { return min(30*time.Second, p.Retention) }

// settings is the metadata entry with the flags of the nodes, and the policy that results from them.
type settings struct {
	Policy Policy                   `json:"policy"`
	Nodes  map[server.NodeID]Policy `json:"nodes,omitempty"` // zero for a node without a store
	// Ended is set if an administrator has confirmed that no node has a store.
	Ended bool `json:"ended,omitempty"`
}

// wanted returns the safest settings of any node, or zero if none has a store.
func (s *settings) wanted() (p Policy) {
	for _, flags := range s.Nodes {
		p = p.safest(flags)
	}
	return p
}

// report records a node's flags, and forgets the nodes that are not among members. A retention that falls to its
// default may be a lost flag, so it needs confirm. So does a shorter one while a member has no flags.
func (s *settings) report(node server.NodeID, flags Policy, members []server.NodeID, defaultRetention time.Duration) {
	s.keep(members)
	s.Nodes[node] = flags
	wanted := s.wanted()
	if wanted == (Policy{}) {
		return
	}
	undecided := slices.ContainsFunc(members, func(id server.NodeID) bool { return s.Nodes[id] == Policy{} })
	if wanted.Retention == defaultRetention || undecided {
		wanted.Retention = max(wanted.Retention, s.Policy.Retention)
	}
	s.Policy, s.Ended = wanted, false
}

func (s *settings) keep(nodes []server.NodeID) {
	kept := map[server.NodeID]Policy{}
	for _, id := range nodes {
		if flags, ok := s.Nodes[id]; ok {
			kept[id] = flags
		}
	}
	s.Nodes = kept
}

// confirm adopts the flags of the live nodes if they are equal.
func (s *settings) confirm(live []server.NodeID) error {
	next := *s
	next.keep(live)
	next.Policy = cmp.Or(next.wanted(), s.Policy) // the history may be used again
	next.Ended = next.wanted() == Policy{}
	if err := next.check(live); err != nil {
		return err
	}
	*s = next
	return nil
}

// check returns an error if one of the nodes has other flags than the cluster uses.
func (s *settings) check(nodes []server.NodeID) error {
	for _, id := range slices.Sorted(maps.Keys(s.Nodes)) {
		flags := s.Nodes[id]
		differs := func(flag string, own, used time.Duration) error {
			return fmt.Errorf("node %d has --%s=%v, but the cluster uses %v: start every node with the same value, "+
				"and run chronik storage confirm settings if this message remains", id, flag, own, used)
		}
		switch {
		case s.Ended || !slices.Contains(nodes, id):
		case flags == Policy{}:
			return errNoStore(id)
		case flags.Retention != s.Policy.Retention:
			return differs("restore-point-retention", flags.Retention, s.Policy.Retention)
		case flags.PointInterval != s.Policy.PointInterval:
			return differs("restore-point-interval", flags.PointInterval, s.Policy.PointInterval)
		case flags.VerifyInterval != s.Policy.VerifyInterval:
			return differs("restore-point-verify-interval", flags.VerifyInterval, s.Policy.VerifyInterval)
		}
	}
	return nil
}

func errNoStore(node server.NodeID) error {
	return fmt.Errorf("the cluster has a continuous backup, but node %d has no --object-store: add the flag; "+
		"to end the backup, remove it from every node and run chronik storage confirm settings", node)
}
