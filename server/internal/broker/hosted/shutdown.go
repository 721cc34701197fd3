package hosted

import (
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/storage/plog"
)

// A clean shutdown records which logs were known to be up to date, and where they ended.
// The record counts only if the metadata names its writer as the node's previous process.
// One in a disk snapshot is therefore void once the node has run again (KIP-966).

// recordShutdown is called once the replicas accept no more records. They need not be synced: a log that loses its
// end no longer matches the record. If recording fails, the next start is treated as one after a crash.
func (h *Replicas) recordShutdown() {
	var ids []plog.ID
	for _, e := range h.cache.All() {
		for _, p := range e.Partitions {
			if h.replicatedHere(p.State()) && !p.check.suspect.Load() && !p.corrupt.Load() {
				ids = append(ids, domain.LogID(e.Topic.ID, p.Number))
			}
		}
	}
	if len(ids) == 0 {
		return
	}
	if err := h.store.RecordShutdown(h.o.Incarnation, ids); err != nil {
		h.o.Logger.Warn("the clean shutdown was not recorded", "error", err)
	}
}

// trustCleanShutdown clears the suspicion of the logs that are as the previous process
// left them. It runs at startup, before any log is written.
func (h *Replicas) trustCleanShutdown() {
	previous := h.previous.Load()
	if previous == nil {
		return
	}
	unchanged, err := h.store.UnchangedSinceShutdown(*previous)
	if err != nil {
		h.o.Logger.Warn("starting as after a crash, because the record of the last shutdown is unreadable", "error", err)
	}
	for id := range unchanged {
		if _, p, err := h.cache.PartitionByID(id); err == nil {
			p.check.suspect.Store(false)
		}
	}
}
