package controller

import (
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// seeFull drains brokers whose disks are full, as long as another one has
// space, and lets them lead again when they have some. It is the command that
// is due, nil if none. With every disk full all stays as it is.
func (c *Core) seeFull(now int64, img *meta.Image, brokers []meta.Broker) meta.Command {
	if len(brokers) < 2 {
		return nil
	}
	// There is one that may lead, and could take appends.
	ready := slices.ContainsFunc(brokers, func(b meta.Broker) bool { return !b.Draining && c.hasSpace(&b) })
	for i := range brokers {
		b := &brokers[i]
		s := c.seen[b.ID]
		if !b.Live() || !s.beat || s.epoch != b.Epoch {
			continue
		}
		noted, valid := img.Full(b)
		switch {
		case s.full && !b.Draining && ready && !valid:
			return meta.NoteFull(b)
		case s.full && !b.Draining && ready:
			return &meta.DrainBroker{ID: b.ID, Draining: true}
		case s.full || !noted:
		case b.Draining && valid && ready && now-s.filled < c.rules.SpaceMs:
		case b.Draining && valid:
			return &meta.DrainBroker{ID: b.ID}
		case c.handingOver: // a drain that is applied without its note would pass for an operator's
		default:
			return meta.ForgetFull(b.ID)
		}
	}
	return nil
}

// hasSpace tells whether a broker lives and said that it could take appends.
func (c *Core) hasSpace(b *meta.Broker) bool {
	s := c.seen[b.ID]
	return b.Live() && s.beat && s.epoch == b.Epoch && !s.full
}

// passEvery is how often another controller is looked for, in milliseconds.
const passEvery = 10_000

// Successor returns the voter that should become the controller, because this broker is
// unhealthy, drains while a disk is slow, or has a full or hung disk. It returns 0 if there is no
// need or no such voter, and for a while after it has named one.
func (c *Core) Successor(now int64, self meta.NodeID, voters []meta.NodeID, img *meta.Image) (to meta.NodeID) {
	if !c.leading || now < c.passAgain {
		return 0
	}
	own, _ := img.Broker(self)
	brokers, full := img.Brokers(), c.seen[self].full
	// A draining node is about to stop, and an election after that may need the slow node's vote.
	leaving := own.Draining && hasSlowDisk(img)
	// With a hung disk, it could not store its own fencing, and the election would begin only after that attempt.
	onlyHung := !full && !leaving && !c.unfit(img, &own, brokers)
	if onlyHung && !c.seen[self].hung {
		return 0
	}
	for _, b := range brokers {
		if b.ID == self || b.Draining || !slices.Contains(voters, b.ID) || !c.hasSpace(&b) {
			continue
		}
		if s := c.seen[b.ID]; onlyHung && (s.hung || s.speed.Disk.HighMs >= slowDiskMs || now-s.last > c.rules.DoubtMs) {
			continue
		}
		if !c.unfit(img, &b, brokers) {
			to = b.ID
			break
		}
		if full { // a slow controller is better than a full one
			to = b.ID
		}
	}
	if to != 0 {
		c.passAgain = now + passEvery
	}
	return to
}
