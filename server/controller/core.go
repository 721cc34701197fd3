// Package controller detects failed and recovered nodes, returns leadership to preferred
// replicas, and raises the replication factor of topics as nodes join. It runs on the node
// that leads the metadata group.
//
// Core is pure: it decides from heartbeats, the metadata image and a time passed
// as an argument. Controller runs it in one goroutine, which ticks, proposes Core's
// commands, and stops when another node becomes the leader.
//
// # Liveness
//
// A node is alive while its heartbeats arrive. They are sent every 250 ms, the
// session timeout is 1.5 s, and each one confirms that a synced write to the node's
// disk succeeded recently. If a node's address refuses connections, its process is
// gone and the node is fenced immediately. The controller probes an address when a
// connection closes or a node has been silent for a while. A new controller probes
// all addresses, and waits a whole session before it fences a silent node. Fencing
// too early costs a leader change but never a record, because leader epochs protect
// the data, not these timeouts. Sessions do not age while the controller is paused or
// has no majority, and a command applies only in the term in which it was decided.
//
// # Full disks
//
// A node reports in its heartbeats when its disk rejects appends. As long as another
// node has space, the controller drains it, which every release understands. An
// entry in the metadata (meta.FullSpace) distinguishes this from a drain by an
// operator. A controller with a full disk is drained too, and hands over its role.
//
// # Slow and flapping nodes
//
// Heartbeats carry the latency of each node's disk and links (Meter). The controller records
// a node that is much slower than a majority, or that it has fenced repeatedly, in
// meta.HealthSpace. Elections then avoid that node, and leaders, which know their
// min.insync.replicas, evict it from their ISRs. Its probation doubles with each failure.
package controller

import (
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
)

// Rules are Core's periods, in milliseconds, and targets.
type Rules struct {
	// SessionMs is how long a silent broker counts as alive.
	SessionMs int64
	// DoubtMs is how long a broker is silent before its address is looked at;
	// and the least time between two looks.
	DoubtMs int64
	// CareMs is how often preferred leaders and replication factors are seen
	// to, at most.
	CareMs int64
	// ReplicationFactor is what topics without an explicit one are raised to,
	// as far as there are brokers.
	ReplicationFactor int
	// SpaceMs is how long a broker whose disk was full has to have space before
	// it leads again, as long as others have some.
	SpaceMs int64
	// ProbationMs is how long a broker must stay healthy after it was slow once. Each further
	// failure doubles it. With 0, slow and flapping brokers are treated like all others.
	ProbationMs int64
	// ForgetMs is how long a broker must be healthy for one failure to be forgotten.
	ForgetMs int64
	// OutlivesTerm lets a controller decide and propose after it was replaced, to check that tests then fail.
	OutlivesTerm bool
}

// DefaultRules are a session of 1.5 s, doubts after two heartbeats that did not
// come, three replicas, and half a minute of space.
func DefaultRules() Rules {
	return Rules{SessionMs: 1500, DoubtMs: 600, CareMs: 1000, ReplicationFactor: 3, SpaceMs: 30_000, ProbationMs: 15_000, ForgetMs: 600_000}
}

// Heartbeat is a broker's sign of life.
type Heartbeat struct {
	Broker meta.NodeID
	Epoch  uint64 // broker epoch
	// Healthy: a sync write has succeeded within the session.
	Healthy bool
	// Reads is the newest version of commands that the broker's release reads;
	// 0: it does not tell.
	Reads byte
	// Full: the disk takes no appends for want of space.
	Full  bool
	Speed Speed
}

// Core is the controller's mind. Times are Unix milliseconds of one monotonic
// clock. Not safe for concurrent use.
type Core struct {
	rules   Rules
	leading bool
	seen    map[meta.NodeID]session
	refused map[meta.NodeID]uint64 // broker epoch whose address refused
	watches map[meta.NodeID]*watch

	handingOver bool // a command that replaces leaders is in flight
	cared       int64
	todo        todo
	// passAgain is when Successor may name one again.
	passAgain int64
}

// session is what is known of a broker's process.
type session struct {
	epoch uint64
	last  int64 // last healthy heartbeat
	heard int64 // last sign of life, also of the doubt that it led to
	beat  bool  // there was a healthy heartbeat, not just the benefit of the doubt
	reads byte  // Heartbeat.Reads
	full  bool  // Heartbeat.Full
	hung  bool  // the last heartbeat was not Healthy
	speed Speed
	// filled is when that was last so, or may have been.
	filled int64
	// fenced: it is known to be, and beat tells of the time since.
	fenced bool
}

// see takes what the metadata says of the broker. One that was fenced has to be heard
// from anew before it counts as alive: one that leaves in good order fences itself.
func (s *session) see(b *meta.Broker) {
	if b.Fenced && !s.fenced {
		s.beat = false
	}
	s.fenced = b.Fenced
}

// NewCore makes the mind of a node that doesn't lead.
func NewCore(r Rules) *Core {
	return &Core{rules: r, seen: map[meta.NodeID]session{}, refused: map[meta.NodeID]uint64{}, watches: map[meta.NodeID]*watch{}}
}

// Leading tells whether this node leads, as far as Core was told.
func (c *Core) Leading() bool { return c.leading }

// Lead begins a leadership: every registered broker gets a whole session.
func (c *Core) Lead(now int64, img *meta.Image) {
	c.leading, c.cared, c.passAgain = true, now, 0
	c.todo.addAll()
	clear(c.seen)
	clear(c.refused)
	clear(c.watches)
	for _, b := range img.Brokers() {
		c.seen[b.ID] = session{epoch: b.Epoch, last: now, heard: now, filled: now, fenced: b.Fenced}
	}
}

// Resign ends the leadership.
func (c *Core) Resign() { c.leading = false }

// Heard takes a heartbeat. It reports whether this node leads; if not, the
// broker has to look for the controller.
func (c *Core) Heard(now int64, h Heartbeat) bool {
	if !c.leading {
		return false
	}
	s := c.seen[h.Broker]
	if h.Epoch < s.epoch {
		return true // an older process of the broker
	}
	if h.Epoch > s.epoch {
		s = session{epoch: h.Epoch, last: now}
	}
	s.heard, s.reads, s.full, s.hung, s.speed = now, h.Reads, h.Full, !h.Healthy, h.Speed
	if h.Full {
		s.filled = now
	}
	if h.Healthy {
		s.last, s.beat = now, true
	}
	c.seen[h.Broker] = s
	if c.refused[h.Broker] <= h.Epoch {
		delete(c.refused, h.Broker)
	}
	return true
}

// Refused takes that a broker's address refused a connection, so that the
// process of that broker epoch has ended.
func (c *Core) Refused(id meta.NodeID, epoch uint64) {
	if c.leading && epoch >= c.seen[id].epoch {
		c.refused[id] = epoch
	}
}

// Doubted are the brokers whose addresses have to be looked at: silent ones
// that count as alive, or whose fencing is not finished. Each is named again
// only after a while.
func (c *Core) Doubted(now int64, img *meta.Image) (ids []meta.NodeID) {
	if !c.leading {
		return nil
	}
	for _, b := range img.Brokers() {
		s, ok := c.seen[b.ID]
		if !ok || b.Fenced && !img.Unfinished(b.ID) || c.HasRefused(b.ID, b.Epoch) || now-s.heard < c.rules.DoubtMs {
			continue
		}
		s.heard = now
		c.seen[b.ID] = s
		ids = append(ids, b.ID)
	}
	return ids
}

// HasRefused tells whether the address of that process of a broker refused.
func (c *Core) HasRefused(id meta.NodeID, epoch uint64) bool {
	at, ok := c.refused[id]
	return ok && at >= epoch
}

// Changed takes events of the metadata: they decide whether there is anything
// to care for.
func (c *Core) Changed(events []meta.Event) {
	if !c.leading { // Lead looks at everything
		return
	}
	for _, e := range events {
		switch e := e.(type) {
		case meta.TopicCreated:
			c.todo.add(e.ID)
		case meta.PartitionsAdded:
			c.todo.add(e.ID)
		case meta.PartitionChanged:
			c.todo.add(e.TopicID)
		case meta.EntryChanged:
			if e.Space == meta.HealthSpace {
				c.todo.addAll()
				c.cared -= c.rules.CareMs // writes wait until the leaders have moved
			}
		case meta.BrokerRemoved:
			delete(c.seen, e.Broker.ID)
			delete(c.refused, e.Broker.ID)
			delete(c.watches, e.Broker.ID)
		case meta.BrokerChanged:
			c.todo.addAll()
			if w := c.watches[e.New.ID]; w != nil && e.New.Fenced && w.fencing == e.New.Epoch {
				w.fencing, w.failed = 0, e.New.Epoch
			}
			if s, ok := c.seen[e.New.ID]; ok {
				s.see(&e.New)
				c.seen[e.New.ID] = s
			}
		}
	}
}

// Next is the command that is due at now, nil if none. Fencing goes first. The
// executor proposes it, and asks again when its outcome is known.
func (c *Core) Next(now int64, img *meta.Image) meta.Command {
	if !c.leading {
		return nil
	}
	brokers := img.Brokers()
	live := 0
	for i := range brokers {
		if brokers[i].Live() {
			live++
		}
	}
	for i := range brokers {
		// The last live broker is not fenced: nobody could take over, and what
		// a slow disk or a busy processor delays is not dead.
		if cmd := c.liveness(now, img, &brokers[i], live > 1); cmd != nil {
			return cmd
		}
	}
	if img.Version() < meta.CommandVersion() {
		if v := c.common(img, brokers); v > img.Version() {
			return meta.AgreeOn(v)
		}
	}
	if cmd := c.nextHealth(now, img, brokers); cmd != nil {
		return cmd
	}
	if now-c.cared < c.rules.CareMs {
		return nil
	}
	if cmd := c.seeFull(now, img, brokers); cmd != nil {
		return cmd
	}
	if c.todo.empty() {
		return nil
	}
	if cmd := c.care(img, brokers); cmd != nil {
		return cmd
	}
	if c.todo.empty() {
		c.cared = now
	}
	return nil
}

// common is the newest version of commands that every node was heard to read,
// those among them that are away or have not registered yet; 0 if one does not
// tell.
func (c *Core) common(img *meta.Image, brokers []meta.Broker) byte {
	if len(brokers) == 0 {
		return 0
	}
	v := meta.CommandVersion()
	for i := range brokers {
		s := c.seen[brokers[i].ID]
		if s.epoch != brokers[i].Epoch {
			return 0
		}
		v = min(v, s.reads)
	}
	for _, m := range img.Members() {
		if _, ok := img.Broker(m.Node); !ok {
			return 0
		}
	}
	return v
}

// Failed tells that a command that Next wanted was refused, or is not through
// yet, or its outcome is unknown: care waits for the next period.
func (c *Core) Failed(now int64) { c.cared = now }

// liveness fences, if it may, or unfences a broker. Both visit partitions in
// several steps, which end where their proposer does: what the image shows to
// be left is gone on with, whoever began it.
func (c *Core) liveness(now int64, img *meta.Image, b *meta.Broker, mayFence bool) meta.Command {
	s, ok := c.seen[b.ID]
	if !ok || s.epoch < b.Epoch {
		// It registered since: its session begins now.
		s = session{epoch: b.Epoch, last: now, heard: now}
	}
	s.see(b) // the image may be ahead of its events
	c.seen[b.ID] = s
	silent := now-s.last > c.rules.SessionMs
	dead := silent || c.HasRefused(b.ID, b.Epoch)
	if w := c.watchOf(now, b.ID); !b.Fenced {
		w.fencing = 0
		// A process that ended before this controller heard it may have been stopped with the whole cluster.
		if dead && !b.Draining && (s.beat || !c.HasRefused(b.ID, b.Epoch)) {
			w.fencing = b.Epoch
		}
	}
	switch {
	case dead && (b.Fenced && img.Unfinished(b.ID) || !b.Fenced && mayFence):
		return &meta.FenceBroker{ID: b.ID, Epoch: b.Epoch}
	case !dead && s.beat && b.Fenced && !b.Registering() && s.epoch == b.Epoch,
		!b.Fenced && img.Unfinished(b.ID):
		return &meta.UnfenceBroker{ID: b.ID, Epoch: b.Epoch}
	}
	return nil
}

// describe names a command for the log.
func describe(cmd meta.Command) string {
	switch c := cmd.(type) {
	case *meta.FenceBroker:
		return fmt.Sprintf("fence broker %d", c.ID)
	case *meta.UnfenceBroker:
		return fmt.Sprintf("unfence broker %d", c.ID)
	case *meta.RaiseTopic:
		return "raise replication factor"
	case *meta.ElectLeaders:
		return "elect preferred leaders"
	case *meta.SetEntry:
		if c.Space == meta.FullSpace {
			return "note a full disk of broker " + c.Key
		}
		if c.Space == meta.HealthSpace {
			return "record the health of broker " + c.Key
		}
		return "agree on the version of commands"
	case *meta.DrainBroker:
		if !c.Draining {
			return fmt.Sprintf("end draining broker %d", c.ID)
		}
		return fmt.Sprintf("go on draining broker %d", c.ID)
	case *meta.ReassignPartition:
		return "finish a reassignment"
	}
	return fmt.Sprintf("%T", cmd)
}
