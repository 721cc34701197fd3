package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// ProgressKey names a partition of one copy of a topic.
type ProgressKey struct {
	Link      uuid.UUID
	Partition int32
}

func (k ProgressKey) String() string { return k.Link.String() + "/" + strconv.Itoa(int(k.Partition)) }

// Progress is what the next leader of a partition needs besides the log. Its existence means that the log was empty
// or was verified. Leaders write it without a condition: an outdated one causes at most a needless comparison.
type Progress struct {
	Start  int64              `json:"start"`         // of the source's log, when the copy began
	End    int64              `json:"end,omitempty"` // likewise; without it, all records count as newer than the copy
	Epochs []mirrorspec.Epoch `json:"epochs"`        // the latest ones; each is stored before its first batch
	// Leader is the epoch of the last leader that has sent batches. An older leader's high watermark may be below them.
	Leader   int32 `json:"leader,omitempty"`
	Producer int64 `json:"producer,omitempty"`
	// CaughtUpAt is a time before which no uncopied tombstone can have begun to expire.
	CaughtUpAt time.Time `json:"caught_up_at"`
	// CompleteAt is a time at which the log had all of the source's records. Unlike CaughtUpAt, it is zero during the first copy.
	CompleteAt time.Time `json:"complete_at,omitzero"`
}

// SourceEnd is the source's high watermark as it was last seen. It is stored while a partition lags or its source is
// silent, so that the next leader can still report what is missing.
type SourceEnd struct {
	Offset      int64     `json:"offset"`
	SeenAt      time.Time `json:"seen_at"`
	BehindSince time.Time `json:"behind_since"`
}

const sourceEndSuffix = "/end"

// maxEpochs covers the batches that a failover can lose.
const maxEpochs = 8

// AddEpochs appends epochs. It drops those from the same offset on, whose batches were never committed.
func (p *Progress) AddEpochs(epochs ...mirrorspec.Epoch) {
	for _, e := range epochs {
		p.Epochs = append(p.EpochsBelow(e.Start), e)
	}
	p.Epochs = p.Epochs[max(len(p.Epochs)-maxEpochs, 0):]
}

// EpochsBelow returns a copy of the epochs that begin below an offset.
func (p *Progress) EpochsBelow(end int64) []mirrorspec.Epoch {
	return slices.DeleteFunc(slices.Clone(p.Epochs), func(e mirrorspec.Epoch) bool { return e.Start >= end })
}

// Progress returns a partition's progress as this node knows it.
func (s *Store) Progress(key ProgressKey) (p Progress, found bool) {
	e, found := s.meta.Entry(spaces.MirrorProgress, key.String())
	if found {
		p = mustDecode[Progress](e)
	}
	return p, found
}

// SaveProgress stores the progress of partitions.
func (s *Store) SaveProgress(ctx context.Context, progress map[ProgressKey]Progress) error {
	var changes []meta.EntryChange
	for key, p := range progress {
		changes = append(changes, entry(key.String(), p))
	}
	return s.changeProgress(ctx, changes)
}

// SourceEnd returns the stored end of a partition's source. Its offset is -1 if there is none.
func (s *Store) SourceEnd(key ProgressKey) SourceEnd {
	if e, found := s.meta.Entry(spaces.MirrorProgress, key.String()+sourceEndSuffix); found {
		return mustDecode[SourceEnd](e)
	}
	return SourceEnd{Offset: -1}
}

// SaveSourceEnds stores the ends of partitions' sources.
func (s *Store) SaveSourceEnds(ctx context.Context, ends map[ProgressKey]SourceEnd) error {
	var changes []meta.EntryChange
	for key, end := range ends {
		changes = append(changes, entry(key.String()+sourceEndSuffix, end))
	}
	return s.changeProgress(ctx, changes)
}

func (s *Store) changeProgress(ctx context.Context, changes []meta.EntryChange) error {
	if err := s.meta.SetEntries(ctx, spaces.MirrorProgress, changes); err != nil {
		return fmt.Errorf("record the progress of a mirror: %w", err)
	}
	return nil
}

// SweepProgress deletes the progress of copies that no longer exist.
func (s *Store) SweepProgress(ctx context.Context) error {
	var entries []meta.Entry
	s.meta.View(func(img *meta.Image) {
		if _, restoring := img.Entry(spaces.Restore, spaces.RestoreKey); !restoring {
			entries = img.Entries(spaces.MirrorProgress)
		}
	})
	links := map[string]bool{}
	for _, m := range s.Load().Mirrors { // afterward, because a link is stored before its progress
		if m.Settings.Standby && !m.Promoted && m.Standby.SourceMark == 0 { // except by an adoption
			return nil
		}
		for _, t := range m.Topics {
			links[t.Link.String()] = true
		}
	}
	var changes []meta.EntryChange
	for _, e := range entries {
		if link, _, _ := strings.Cut(e.Key, "/"); !links[link] {
			changes = append(changes, meta.EntryChange{Key: e.Key})
		}
	}
	return s.changeProgress(ctx, changes)
}
