package sim

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
)

// node is a machine: its disks, and the process that runs on it now.
type node struct {
	w         *world
	id        int32
	directory meta.ID
	mem       *vfs.Mem     // of the logs
	log       *raft.Memory // of the metadata
	skew      time.Duration
	// syncDelay and linkDelay are added to its syncs, and to the messages between it and other nodes.
	syncDelay, linkDelay time.Duration

	life   int // of the process; a new one for every start
	up     bool
	paused bool
	// busyUntil: its partitions hear late of metadata until then.
	busyUntil time.Duration
	reviving  bool
	gone      bool     // it stays dead while the others heal
	held      []func() // what happens once it is no longer paused
	// synced is how far each partition's log was on the disk when the last
	// process ended.
	synced map[int32]int64
	// durable has the last synced records of each log when the last process
	// ended, until a recovery has been checked against them.
	durable   []syncedRecords
	crashedAt time.Duration
	// crashesLeft is how many of its next processes crash, too, each with that disk.trigger.
	crashesLeft  int
	crashTrigger string
	// Older copies of its disks; nil if there are none.
	oldMem *vfs.Mem
	oldLog *raft.Memory

	process
}

// process is what a crash ends.
type process struct {
	disk        *disk
	incarnation meta.ID
	core        *raft.Core
	crashStage  raft.Stage
	crashArmed  bool
	trials      int    // see endCycle
	compared    uint64 // the index at which its image was last compared with the others
	raftDisk    *raftDisk
	pace        *replication.Pace
	controller  *controller.Core
	meter       controller.Meter
	acting      bool // a command of the controller is in flight
	store       *plog.Store
	epoch       uint64 // of the broker; 0: not registered yet
	replaced    bool   // it has to register anew
	started     bool   // partitions have their roles
	parts       []*part
	asks        map[meta.ID]*ask
	asked       map[meta.ID][]int32 // who waits for a command's result here
	links       []*link             // to the leaders of what is copied, by node; nil: none
	touched     []meta.PartitionChanged
	reload      bool
	background  []snapshot
	pending     []*answer

	planned struct{ raft, cycle, reconcile bool }
}

// after plans fn for this life of the node.
func (n *node) after(d time.Duration, fn func()) {
	life := n.life
	n.w.after(d, func() {
		if n.life == life {
			n.receive(fn)
		}
	})
}

// receive runs fn now if the node is up, or when it goes on.
func (n *node) receive(fn func()) {
	switch {
	case !n.up:
	case n.paused:
		n.held = append(n.held, fn)
	default:
		fn()
		n.crashIfDead()
	}
}

func (n *node) pause() {
	if n.up && !n.paused {
		n.w.note("pause", n.id)
		n.paused = true
	}
}

func (n *node) resume() {
	if !n.paused {
		return
	}
	n.w.note("resume", n.id)
	n.paused = false
	held := n.held
	n.held = nil
	life := n.life
	for _, fn := range held {
		if n.life == life {
			n.receive(fn)
			n.pollStreams()
		}
	}
}

// every runs fn again and again, about every period.
func (n *node) every(period time.Duration, fn func()) {
	n.after(period/2+time.Duration(n.w.rng.Int64N(int64(period))), func() {
		fn()
		n.every(period, fn)
	})
}

// wall is the node's clock, Unix milliseconds.
func (n *node) wall() int64 { return wallBase + (n.w.now + n.skew).Milliseconds() }

// start boots the node.
func (n *node) start() {
	if n.up || n.gone {
		return
	}
	n.w.note("start", n.id)
	n.restoreOldDisks()
	n.life++
	n.up, n.paused, n.held = true, false, nil
	n.process = process{
		disk: &disk{FS: n.mem}, incarnation: n.w.newID(), controller: controller.NewCore(controllerRules()),
		asks: map[meta.ID]*ask{}, asked: map[meta.ID][]int32{}, links: make([]*link, len(n.w.nodes)+1),
		pace: replication.NewPace(func() time.Time { return time.Unix(0, int64(n.w.now)) }),
	}
	crashes := n.crashesLeft > 0 && !n.w.healing
	if crashes && n.w.chance(0.1) {
		n.arm("")
	}
	var err error
	n.store, err = n.openStore(n.disk)
	if n.disk.dead {
		n.w.report.CrashesInRecovery++
		n.crashIfDead()
		return
	}
	if err == nil {
		n.disk.armed = false // a read may write an index
		n.checkRecovery(n.store, n.durable)
		n.durable = nil
		err = n.openRaft()
	}
	if crashes {
		n.arm(n.crashTrigger)
	}
	if vfs.IsFull(err) {
		n.w.note("no space to start", n.id)
		n.up = false
		n.w.revive()
		return
	}
	if err != nil {
		n.up = false
		n.w.fail("node %d: %w", n.id, err)
		return
	}
	n.every(raft.TickInterval, n.tick)
	n.every(50*time.Millisecond, n.control)
	n.every(250*time.Millisecond, n.beat)
	n.every(time.Second, n.tickReplicas)
	n.every(60*time.Millisecond, n.writeBehind)
	n.every(pick(n.w, n.w.profile.maintenance...), n.maintain)
	n.after(0, n.register)
	if n.w.o.Slow {
		n.every(500*time.Millisecond, n.probe)
	}
	if n.w.o.Observer != nil {
		n.every(300*time.Millisecond, n.observe)
	}
	if n.w.o.Transactors > 0 {
		n.every(500*time.Millisecond, n.orphans)
	}
}

// openStore recovers the logs on a disk.
func (n *node) openStore(d *disk) (*plog.Store, error) {
	seed := rand.New(rand.NewPCG(n.w.rng.Uint64(), 1))
	store, err := plog.Open(context.Background(), plog.Options{
		FS: d, Dir: "data", Manual: true, NoSync: n.w.o.Mutation.NoSync, AckOutOfOrder: n.w.o.Mutation.AckOutOfOrder,
		CommitDepth: n.w.profile.commitDepth,
		Now:         func() time.Time { return time.UnixMilli(n.wall()) }, Monotonic: func() time.Duration { return n.w.now },
		Random:           reader64{seed},
		JournalFileBytes: 64 << 10, MaxUnwritten: 1 << 20, WriteBehindBytes: 8 << 10, CheckpointBytes: 128 << 10,
		DirectBytes: n.w.profile.directBytes, TailBytes: 24 << 10, ReserveBytes: -1, MaintenanceInterval: -1, MaintenanceRate: -1,
		Room: n.makeRoom, Fatal: func(error) { d.dead = true },
	})
	if err == nil {
		store.PersistPurgedOffsets(true)
		store.AllowOverlap()
	}
	return store, err
}

// makeRoom ends a full disk.
func (n *node) makeRoom() {
	n.w.note("room", n.id)
	n.mem.SetCapacity(0)
}

// reader64 makes bytes of a source of chance.
type reader64 struct{ rng *rand.Rand }

func (r reader64) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(r.rng.Uint32())
	}
	return len(b), nil
}

var _ io.Reader = reader64{}

// writeBehind is the store's background writer.
func (n *node) writeBehind() { n.store.Background() }

// refuse lets the controller find out that nobody listens here any more.
func (n *node) refuse() {
	if n.w.chance(0.5) {
		return
	}
	n.w.after(between(n.w.rng, time.Millisecond, 100*time.Millisecond), func() {
		for _, c := range n.w.nodes {
			if n.up || !c.up || c.paused || !c.controller.Leading() {
				continue
			}
			if b, ok := c.core.Image().Broker(n.id); ok && !b.Fenced {
				c.controller.Refused(b.ID, b.Epoch)
			}
		}
	})
}

// pump plans what this node has to do next.
func (n *node) pump() {
	if !n.up || n.paused {
		return
	}
	n.pollStreams()
	n.poll()
	if !n.planned.raft && n.core.HasReady() {
		n.planned.raft = true
		n.after(max(between(n.w.rng, 50*time.Microsecond, 2*time.Millisecond), n.raftDisk.stalledUntil-n.w.now, n.syncDelay), n.processRaft)
	}
	if !n.planned.cycle && n.store.Pending() {
		n.planned.cycle = true
		n.after(between(n.w.rng, 0, time.Millisecond), n.beginCycle)
	}
	if !n.planned.reconcile && n.started && (len(n.touched) > 0 || n.reload) {
		n.planned.reconcile = true
		d := n.w.net.delay()
		if n.w.now < n.busyUntil {
			d += between(n.w.rng, 0, 500*time.Millisecond)
		}
		n.after(d, n.reconcile)
	}
	for _, l := range n.links {
		if l != nil {
			l.pump()
		}
	}
}

// beginCycle starts a commit cycle, whose sync takes its time. Overlapping cycles reach the disk in any order.
func (n *node) beginCycle() {
	n.planned.cycle = false
	if !n.store.StartCycle() {
		return
	}
	d := between(n.w.rng, 200*time.Microsecond, 4*time.Millisecond)
	if n.w.chance(n.w.net.slow) {
		d = between(n.w.rng, 10*time.Millisecond, 600*time.Millisecond)
	}
	if n.store.Running() > 1 && n.w.chance(0.5) {
		n.after(between(n.w.rng, 0, d), func() { n.store.SyncCycle(n.store.Running() - 1) })
	}
	n.after(d+n.syncDelay, n.endCycle)
}

func b64(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func (n *node) String() string { return fmt.Sprintf("node %d", n.id) }
