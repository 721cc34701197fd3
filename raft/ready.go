package raft

import (
	"fmt"
	"log/slog"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/chroniklog/chronik/raft/meta"
)

// HasReady reports whether Process has work to do.
func (c *Core) HasReady() bool { return c.err == nil && (c.pendingErr != nil || c.rn.HasReady()) }

// Process handles one etcd raft Ready, in the order that raft's safety requires. First it syncs new entries
// and hard state, and records their position in the Fence. Only then does it send messages, except those
// of sendAhead. Committed entries are applied durably before raft counts them as applied. Any error is
// fatal: the contents of the disk are then unknown, and the process must exit.
func (c *Core) Process() error {
	switch {
	case c.err != nil:
	case c.pendingErr != nil:
		c.err = c.pendingErr
	default:
		c.err = c.process()
	}
	return c.err
}

func (c *Core) process() error {
	rd := c.rn.Ready()
	if rd.SoftState != nil {
		c.soft = *rd.SoftState
	}
	c.sendAhead(&rd)
	if err := c.save(&rd); err != nil {
		return err
	}
	if err := c.hook(StageSend); err != nil {
		return err
	}
	if len(rd.Messages) > 0 {
		c.cfg.Send(rd.Messages)
	}
	if err := c.apply(rd.CommittedEntries); err != nil {
		return err
	}
	for _, read := range rd.ReadStates {
		if c.onRead != nil {
			c.onRead(read)
		}
	}
	if err := c.hook(StageAdvance); err != nil {
		return err
	}
	c.rn.Advance(rd)
	return c.compact()
}

// sendAhead sends a leader's entries and heartbeats before its own write, so that the followers write at the
// same time (section 10.2.1 of the Raft thesis). They promise nothing about the leader's log: its term was
// synced before it counted its own vote, and it counts toward an entry's majority only after Advance.
func (c *Core) sendAhead(rd *etcd.Ready) {
	if c.soft.RaftState != etcd.StateLeader || !rd.MustSync {
		return
	}
	var ahead, rest []*pb.Message
	for _, m := range rd.Messages {
		if m.GetType() == pb.MsgApp || m.GetType() == pb.MsgHeartbeat {
			ahead = append(ahead, m)
		} else {
			rest = append(rest, m)
		}
	}
	rd.Messages = rest
	if len(ahead) > 0 {
		c.cfg.Send(ahead)
	}
}

func (c *Core) hook(s Stage) error {
	if c.cfg.Hook == nil {
		return nil
	}
	return c.cfg.Hook(s)
}

// save makes the snapshot, entries and hard state of rd durable. It writes nothing if only the commit index
// has changed. That is safe: after a restart, the applied entries are known to be committed, and the leader
// sends the current commit index again.
func (c *Core) save(rd *etcd.Ready) error {
	snap := !etcd.IsEmptySnap(rd.Snapshot)
	if !snap && !rd.MustSync {
		return nil
	}
	if snap {
		if err := c.install(rd); err != nil {
			return err
		}
	}
	if len(rd.Entries) > 0 || !snap {
		if err := c.hook(StageSave); err != nil {
			return err
		}
		if err := c.cfg.Storage.Save(rd.Entries, rd.HardState); err != nil {
			return fmt.Errorf("save log: %w", err)
		}
	}
	if err := c.hook(StageFence); err != nil {
		return err
	}
	return c.cfg.Fence.Write(c.cfg.Storage.Mark())
}

// install replaces the stored state and the image with a received snapshot.
func (c *Core) install(rd *etcd.Ready) error {
	if err := c.hook(StageInstall); err != nil {
		return err
	}
	image, err := c.cfg.Storage.Install(rd.Snapshot, rd.HardState)
	if err != nil {
		return fmt.Errorf("install snapshot: %w", err)
	}
	m := rd.Snapshot.GetMetadata()
	c.cfg.Lock.Lock()
	*c.image = *image
	c.cfg.Lock.Unlock()
	c.applied = Position{Index: m.GetIndex(), Term: m.GetTerm()}
	c.sizes = entrySizes{}
	c.conf = proto.Clone(pb.EnsureConfState(m.ConfState)).(*pb.ConfState)
	c.cfg.Logger.Info("installed metadata snapshot", "index", c.applied.Index, "term", c.applied.Term)
	c.emit([]meta.Event{meta.ImageReplaced{}})
	return nil
}

func (c *Core) emit(events []meta.Event) {
	if c.cfg.OnApply != nil && len(events) > 0 {
		c.cfg.OnApply(c.applied.Index, events)
	}
}

// compact deletes old entries once enough have accumulated. A leader keeps the entries that an active follower still
// needs, to avoid sending it a snapshot. It stops doing so once the log is four times its usual maximum length or size.
func (c *Core) compact() error {
	first := c.cfg.Storage.FirstIndex()
	size, third := c.sizes.after(0), c.cfg.CompactBytes/3
	exceeds := func(times uint64) bool {
		return c.applied.Index >= first+times*(c.cfg.CompactEvery+c.cfg.CompactKeep) || size >= times*c.cfg.CompactBytes
	}
	if !exceeds(1) {
		return nil
	}
	to := max(c.applied.Index-min(c.applied.Index, c.cfg.CompactKeep), c.sizes.cutKeeping(third))
	if c.soft.RaftState == etcd.StateLeader && !exceeds(4) {
		for _, pr := range c.rn.Status().Progress {
			if pr.RecentActive && pr.Match > 0 {
				to = min(to, pr.Match)
			}
		}
	}
	if to < first+c.cfg.CompactEvery/2 && size-c.sizes.after(to) < third {
		return nil
	}
	if err := c.hook(StageCompact); err != nil {
		return err
	}
	if err := c.cfg.Storage.Compact(to); err != nil {
		return fmt.Errorf("compact log: %w", err)
	}
	c.sizes.dropTo(to)
	c.cfg.Logger.Debug("compacted metadata log", "first", c.cfg.Storage.FirstIndex(), "applied", c.applied.Index)
	return nil
}

// appliedLog rate-limits the log line about applied entries. It logs the first batch immediately, and then at
// most one summary every appliedLogTicks (about a second).
type appliedLog struct {
	n     int
	index uint64
	wait  int // ticks until the next log line is allowed
}

const appliedLogTicks = 20

func (a *appliedLog) add(l *slog.Logger, n int, index uint64) {
	a.n += n
	a.index = index
	if a.wait == 0 {
		a.flush(l)
	}
}

func (a *appliedLog) tick(l *slog.Logger) {
	if a.wait > 0 {
		a.wait--
	}
	if a.wait == 0 && a.n > 0 {
		a.flush(l)
	}
}

func (a *appliedLog) flush(l *slog.Logger) {
	l.Info("applied committed entries", "n", a.n, "index", a.index)
	a.n, a.wait = 0, appliedLogTicks
}
