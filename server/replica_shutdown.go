package server

import "github.com/chroniklog/chronik/storage/plog"

// A clean shutdown records which logs were known to be up to date, and where they ended.
// The record counts only if the metadata names its writer as the node's previous process.
// One in a disk snapshot is therefore void once the node has run again (KIP-966).

// recordShutdown is called once the replicas accept no more records. They need not be synced:
// a log that loses its end no longer matches the record. If it fails, the next start is like
// one after a crash.
func (b *Broker) recordShutdown() {
	var ids []plog.ID
	for _, e := range b.cache.all() {
		for _, p := range e.partitions {
			if b.replicatedHere(p.state.Load()) && !p.check.suspect.Load() && !p.corrupt.Load() {
				ids = append(ids, logID(e.topic.ID, p.number))
			}
		}
	}
	if len(ids) == 0 {
		return
	}
	if err := b.store.RecordShutdown(b.o.Incarnation, ids); err != nil {
		b.o.Logger.Warn("the clean shutdown was not recorded", "error", err)
	}
}

// trustCleanShutdown clears the suspicion of the logs that are as the previous process
// left them. It runs at startup, before any log is written.
func (b *Broker) trustCleanShutdown() {
	previous := b.previous.Load()
	if previous == nil {
		return
	}
	unchanged, err := b.store.UnchangedSinceShutdown(*previous)
	if err != nil {
		b.o.Logger.Warn("starting as after a crash, because the record of the last shutdown is unreadable", "error", err)
	}
	for id := range unchanged {
		if _, p, err := b.local.partition(id); err == nil {
			p.check.suspect.Store(false)
		}
	}
}
