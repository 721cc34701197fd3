package continuous

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/storage/plog"
)

// maxVersions limits the objects that one call of Copies downloads. A compacted log has one for each of its uploads.
const maxVersions = 4

// Copies implements repair.Backup. It considers every object of the log, because the caller compares the leader epochs.
func (s *Service) Copies(ctx context.Context, id plog.ID, from, to int64) (versions [][]byte, skip int64, err error) {
	if err := s.checkStore(); err != nil {
		return nil, 0, err
	}
	dir := logobject.Dir(uuid.UUID(id.Topic).String(), id.Partition)
	log, err := logstore.NewView(readerStore{s.directory}, s.indexes, logstore.OnePartition).List(ctx, dir, time.Time{})
	if err != nil {
		return nil, 0, err
	}
	begins := func(first int64) {
		if first > from && (skip == 0 || first < skip) {
			skip = first
		}
	}
	for _, k := range log.Keys {
		begins(k.First)
		if k.First > from || k.Next <= from || len(versions) == maxVersions {
			continue
		}
		object, failed := log.Read(ctx, k)
		if failed != nil && !errors.Is(failed, fs.ErrNotExist) { // a sweep may have deleted the object
			err = failed
		}
		runs, _ := logobject.Salvage(object, dir, k)
		var batches []byte
		next := from
		for _, run := range runs {
			begins(run.First)
			if run.First <= next && next < min(run.Next, to) {
				batches, next = append(batches, run.Batches...), run.Next
			}
		}
		if batches != nil {
			versions = append(versions, batches)
		}
	}
	return versions, skip, err
}
