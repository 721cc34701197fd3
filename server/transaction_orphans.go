package server

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
)

// An open transaction ends when its coordinator says so. After an election that
// lost records, or a restoration, there may be none that knows of it, and readers
// would wait for good. So leaders ask about all that is open when they begin to
// lead, and later about what is open for longer than any coordinator leaves it. What
// nobody knows is aborted.

const (
	// orphansEvery is how often they are looked for.
	orphansEvery = time.Minute
	// orphansAsked bounds the transactions that are asked about at once, and those
	// of one partition.
	orphansAsked = 1000
)

// abandoned is an open transaction that may be an orphan.
type abandoned struct {
	replica *replica.Replica
	topic   string
	open    partition.OpenTransaction
}

// orphanage remembers in which epochs it was asked about all of a partition.
type orphanage struct {
	mu    sync.Mutex
	asked map[plog.ID]int32
}

func (b *Broker) orphans() {
	t := time.NewTicker(b.o.Tuning.OrphanInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			b.AbortOrphans(b.ctx)
		case <-b.ctx.Done():
			return
		}
	}
}

// AbortOrphans aborts the open transactions that no coordinator knows, in the
// partitions that this node leads. The broker calls it every minute.
func (b *Broker) AbortOrphans(ctx context.Context) {
	if b.lobby.coordinators == nil {
		return
	}
	o := &b.orphanage
	o.mu.Lock()
	defer o.mu.Unlock()
	list, epochs := b.suspects(b.o.Now().Add(-b.o.OrphanAge).UnixMilli())
	if len(list) == 0 {
		o.asked = epochs
		return
	}
	asked := make([]txn.Open, len(list))
	for i := range list {
		asked[i] = txn.Open{
			ProducerID: list[i].open.ProducerID,
			Partition:  txn.Partition{Topic: list[i].topic, Partition: list[i].replica.ID().Partition},
		}
	}
	known, err := b.lobby.coordinators.Knows(ctx, asked)
	if err != nil { // no answer is not a no
		b.o.Logger.Info("old transactions were not asked about", "error", err)
		return
	}
	o.asked = epochs
	for i := range list {
		if !known[i] {
			b.abandon(&list[i])
		}
	}
}

// suspects are open since before a time, or were when this node began to lead; epochs
// are those of the partitions that have any.
func (b *Broker) suspects(before int64) (list []abandoned, epochs map[plog.ID]int32) {
	epochs = map[plog.ID]int32{}
	for _, e := range b.dir.all() {
		for _, n := range e.led {
			r := e.parts[n].replica.Load()
			if r == nil {
				continue
			}
			epoch := e.parts[n].state.Load().LeaderEpoch
			open, err := r.OpenTransactions(orphansAsked)
			if err != nil || len(open) == 0 {
				continue // led elsewhere by now, or nothing is open
			}
			asked, known := b.orphanage.asked[r.ID()]
			known = known && asked == epoch
			for i, t := range open {
				if known && t.Since >= before {
					continue
				}
				if len(list) == orphansAsked {
					return list, epochs // the next pass goes on
				}
				list = append(list, abandoned{replica: r, topic: e.topic.Name, open: open[i]})
			}
			epochs[r.ID()] = epoch
		}
	}
	return list, epochs
}

func (b *Broker) abandon(a *abandoned) {
	pending, err := a.replica.Abandon(a.open.ProducerID, a.open.First)
	if pending == nil && err == nil {
		return // it has ended meanwhile
	}
	log := b.o.Logger.With("topic", a.topic, "partition", a.replica.ID().Partition, "producer_id", a.open.ProducerID,
		"offset", a.open.First)
	if err != nil {
		log.Warn("a transaction that no coordinator knows was not aborted yet", "error", err)
		return
	}
	log.Warn("aborting a transaction that no coordinator knows")
	b.lobby.coordinators.Orphaned()
}
