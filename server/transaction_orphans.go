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

// Normally a coordinator ends each transaction. After an election that lost records, or after
// a restore, no coordinator may know an open one, and it would block read_committed consumers
// forever. So a new leader checks all open transactions with the coordinators, and later those
// that are older than any transaction timeout. It aborts the ones that no coordinator knows.

const (
	// orphanInterval is the default time between two checks.
	orphanInterval = time.Minute
	// maxOrphanCandidates limits the transactions of one check, and those read from one partition.
	maxOrphanCandidates = 1000
)

// orphanCandidate is an open transaction that may be an orphan.
type orphanCandidate struct {
	replica *replica.Replica
	topic   string
	open    partition.OpenTransaction
}

// orphanChecks records for each partition the leader epoch in which all its open transactions
// were checked.
type orphanChecks struct {
	mu      sync.Mutex
	checked map[plog.ID]int32
}

// AbortOrphans aborts the open transactions that no coordinator knows, in the
// partitions that this node leads. The broker calls it every minute.
func (b *Broker) AbortOrphans(ctx context.Context) {
	if b.admission.coordinators == nil {
		return
	}
	o := &b.orphans
	o.mu.Lock()
	defer o.mu.Unlock()
	list, epochs := b.orphanCandidates(b.o.Now().Add(-b.o.OrphanAge).UnixMilli())
	if len(list) == 0 {
		o.checked = epochs
		return
	}
	asked := make([]txn.Open, len(list))
	for i := range list {
		asked[i] = txn.Open{
			ProducerID: list[i].open.ProducerID,
			Partition:  txn.Partition{Topic: list[i].topic, Partition: list[i].replica.ID().Partition},
		}
	}
	known, err := b.admission.coordinators.Knows(ctx, asked)
	if err != nil { // unknown, so nothing is aborted
		b.o.Logger.Info("old transactions were not asked about", "error", err)
		return
	}
	o.checked = epochs
	for i := range list {
		if !known[i] {
			b.abortOrphan(&list[i])
		}
	}
}

// orphanCandidates lists the transactions that began before the given time or have not been
// checked in the current leader epoch. epochs holds the leader epochs of the partitions with
// open transactions that it covered completely.
func (b *Broker) orphanCandidates(before int64) (list []orphanCandidate, epochs map[plog.ID]int32) {
	epochs = map[plog.ID]int32{}
	for _, e := range b.cache.All() {
		for _, n := range e.Led {
			r := e.Partitions[n].Replica()
			if r == nil {
				continue
			}
			epoch := e.Partitions[n].State().LeaderEpoch
			open, err := r.OpenTransactions(maxOrphanCandidates)
			if err != nil || len(open) == 0 {
				continue // led elsewhere by now, or nothing is open
			}
			asked, known := b.orphans.checked[r.ID()]
			known = known && asked == epoch
			for i, t := range open {
				if known && t.Since >= before {
					continue
				}
				if len(list) == maxOrphanCandidates {
					return list, epochs // the next check continues
				}
				list = append(list, orphanCandidate{replica: r, topic: e.Topic.Name, open: open[i]})
			}
			epochs[r.ID()] = epoch
		}
	}
	return list, epochs
}

func (b *Broker) abortOrphan(a *orphanCandidate) {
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
	b.admission.coordinators.Orphaned()
}
