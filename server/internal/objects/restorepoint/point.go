package restorepoint

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

const (
	// version follows that of a full backup's manifest.
	version = 2
	// packedVersion differs only in that release 0.4.0, which reads no packs, rejects it.
	packedVersion = 3
	// erasureVersion has KeyUses. Release 0.5.0 rejects it, because it would show erased records.
	erasureVersion = 4
	// maxBytes limits a decompressed Point. 100,000 partitions take about 60 MB.
	maxBytes = 256 << 20
)

// ErrUnreadable is matched by the error for a point that is damaged, archived or from a newer release.
var ErrUnreadable = errors.New("the restore point is unreadable")

// ErrUnconfirmed is matched by a failure after which the point may exist nevertheless.
var ErrUnconfirmed = errors.New("the restore point could not be confirmed")

// Point says where the parts of a restore point are.
type Point struct {
	Version int `json:"version"`
	ID
	ClusterID string `json:"cluster_id"`
	// Predecessors are the clusters whose backup that one continues, because it or one of them was attached to their points.
	Predecessors []string `json:"predecessors,omitempty"`
	Topics       []string `json:"topics"`
	// Logs has every partition of Topics and Deleted, by its logobject.Dir.
	Logs map[string]Log `json:"logs"`
	// Files are those of a full backup, by name. A log's file has only the batches from its boundary on.
	Files map[string]File `json:"files"`
	Stale []Stale         `json:"stale,omitempty"`
	// Transactional is set if the cluster uses transactions, of which a stale partition may lack its part.
	Transactional bool `json:"transactional,omitempty"`

	// Release 0.4.0 omits and ignores the following fields.

	RetentionMs int64    `json:"retention_ms,omitempty"` // of the cluster's points
	Nodes       []string `json:"nodes,omitempty"`        // some addresses, by which people recognize the cluster
	// Deleted are topics that only a topic restore reads. Each has its own manifest.
	Deleted []storestatus.DeletedTopic `json:"deleted,omitempty"`
	// PendingSince is the time of the oldest deletion that is left to a later point.
	PendingSince time.Time `json:"pending_since,omitzero"`

	// KeyUses has the topics with erasure markers or with streams that end, by id. The values are topicmeta.KeyUses.
	// Only an attach needs them, because it does not read all records.
	KeyUses map[string]uint8 `json:"key_uses,omitempty"`
}

// Log is the part of a partition that is in log objects.
type Log struct {
	logobject.Ref
	// Boundary ends that part. The objects may continue, and commit a transaction that the point aborts.
	Boundary int64 `json:"boundary"`
	// Below TieredEnd, the chain also serves tiered storage, so that each object lists all of its aborted transactions.
	TieredEnd int64 `json:"tiered_end,omitempty"`
	// CompleteFrom is set if objects below it were already missing when the point was created.
	CompleteFrom        int64 `json:"complete_from,omitempty"`
	*logobject.Identity       // may be nil
}

// Complete returns the part of the log that had no gap when the point was created.
func (l Log) Complete() logobject.Ref {
	return logobject.Ref{Head: l.Head, Start: max(l.Start, l.CompleteFrom)}
}

// File is a range of the point's data object.
type File struct {
	Position int64  `json:"position"`
	Size     int64  `json:"size"`
	SHA256   string `json:"sha256"`
}

// Stale is a partition that was unavailable, so that the point repeats it from the previous one, or that has lost records.
type Stale storestatus.Stale

func (s Stale) String() string {
	if s.HasGaps {
		return fmt.Sprintf("partition %d of topic %q has lost tiered records: %q", s.Partition, s.Topic, s.Reason)
	}
	if s.FirstOffset > 0 {
		return fmt.Sprintf("partition %d of topic %q lacks the offsets below %d, and is as of %s: %q",
			s.Partition, s.Topic, s.FirstOffset, s.AsOf.Format(TimeLayout), s.Reason)
	}
	state := "is empty"
	if !s.AsOf.IsZero() {
		state = "is as of " + s.AsOf.Format(TimeLayout)
	}
	return fmt.Sprintf("partition %d of topic %q %s, because it was unavailable: %q", s.Partition, s.Topic, state, s.Reason)
}

// NeedsPacks records that some of the point's objects are in packs.
func (p *Point) NeedsPacks() { p.Version = max(p.Version, packedVersion) }

// SetKeyUses adds a topic to KeyUses, unless uses is 0.
func (p *Point) SetKeyUses(topicID string, uses uint8) {
	if uses == 0 {
		return
	} else if p.KeyUses == nil {
		p.KeyUses = map[string]uint8{}
	}
	p.Version, p.KeyUses[topicID] = erasureVersion, uses
}

// DataBytes returns the size of the point's data object.
func (p *Point) DataBytes() (n int64) {
	for _, f := range p.Files {
		n = max(n, f.Position+f.Size)
	}
	return n
}

// Lineage returns the cluster that wrote p, and its predecessors.
func (p *Point) Lineage() []string { return append(slices.Clone(p.Predecessors), p.ClusterID) }

// Outdated omits the stale partitions that only have gaps, because a restore finds those itself.
func (p *Point) Outdated() []Stale {
	return slices.DeleteFunc(slices.Clone(p.Stale), func(s Stale) bool { return s.HasGaps })
}

// CheckStale returns an error if a restore needs the operator's consent.
func (p *Point) CheckStale() error {
	stale := p.Outdated()
	if len(stale) == 0 || !p.Transactional {
		return nil
	}
	return fmt.Errorf("restore point %s may have parts of transactions, because it has %d stale partition(s): %s; "+
		"add --allow-stale, or select a point without any with --at (see chronik storage points)",
		p.Time.Format(TimeLayout), len(stale), stale[0])
}

// Write publishes a point whose other objects exist, and reads it back.
func Write(ctx context.Context, store *objstore.Store, p *Point) error {
	p.Version = max(p.Version, version)
	var data bytes.Buffer
	w := gzip.NewWriter(&data)
	if err := errors.Join(json.NewEncoder(w).Encode(p), w.Close()); err != nil {
		return err
	}
	err := store.Put(ctx, p.Key(), data.Bytes())
	if err == nil {
		_, err = Read(ctx, store, p.ID)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnconfirmed, err)
	}
	return nil
}

// Read returns an error that matches fs.ErrNotExist if the point has expired.
func Read(ctx context.Context, store *objstore.Store, id ID) (*Point, error) {
	body, err := store.Get(ctx, id.Key())
	if errors.Is(err, objstore.ErrArchived) {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	} else if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, maxBytes))
	if err != nil {
		return nil, err
	}
	text, err := decompress(data)
	var p *Point
	if err == nil {
		p, err = parse(text)
	}
	if err == nil && p.Key() != id.Key() {
		err = errors.New("it was renamed")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s/%s: %v", ErrUnreadable, store, id.Key(), err)
	}
	return p, nil
}

func decompress(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxBytes)) // JSON that is cut off is invalid
}

func parse(text []byte) (*Point, error) {
	p := new(Point)
	switch err := json.Unmarshal(text, p); {
	case p.Version > erasureVersion:
		return nil, fmt.Errorf("a newer release wrote it in version %d, and this one reads up to %d", p.Version, erasureVersion)
	case err != nil:
		return nil, err
	case p.Version < version:
		return nil, fmt.Errorf("it has version %d", p.Version)
	}
	for name, f := range p.Files {
		if f.Position < 0 || f.Size < 1 || f.Position+f.Size < 0 {
			return nil, fmt.Errorf("file %.100q has an invalid range", name)
		}
	}
	for dir, l := range p.Logs {
		if l.Start < 0 || l.Start > l.Boundary || l.Boundary > max(l.Head.Next, l.Start) {
			return nil, fmt.Errorf("log %.100q has invalid offsets", dir)
		}
	}
	return p, nil
}
