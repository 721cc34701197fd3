package logobject

import (
	"fmt"
	"math"

	"github.com/chroniklog/chronik/storage/record"
)

// IndexInterval is the least number of bytes between two index entries.
const IndexInterval = 256 << 10

// Builder assembles an object without copying its batches.
type Builder struct {
	key     Key
	footer  Footer
	parts   [][]byte
	sparse  bool
	newest  int64
	markers map[int64]bool // of footer.Aborted
}

// NewBuilder begins the object that follows parent. If that has no bytes, it begins a chain at offset from.
func NewBuilder(topicID [16]byte, partition int32, parent Key, from int64) *Builder {
	b := &Builder{key: parent, newest: math.MinInt64, markers: map[int64]bool{}}
	b.key.First, b.key.Next, b.key.ParentSum, b.key.Own = from, from, parent.Sum, Content{}
	b.footer.TopicID, b.footer.Partition = topicID, partition
	return b
}

// Next returns the offset after the last batch.
func (b *Builder) Next() int64 { return b.key.Next }

// Size returns the bytes of the batches.
func (b *Builder) Size() int64 { return int64(b.footer.BatchBytes) }

// Sparse reports whether compaction may have removed the record of an offset.
func (b *Builder) Sparse() bool { return b.sparse }

// MaxTimestamp returns the highest timestamp of the object's own batches.
func (b *Builder) MaxTimestamp() int64 { return b.newest }

// Epochs returns the first batch of each leader epoch.
func (b *Builder) Epochs() []EpochStart { return b.footer.Epochs }

// Add checks and appends whole batches, which it retains. After an error, the Builder is unusable.
func (b *Builder) Add(batches []byte) error {
	b.parts = append(b.parts, batches)
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err == nil {
			err = b.addBatch(batch)
		}
		if err != nil {
			return fmt.Errorf("the batch at offset %d: %w", b.key.Next, err)
		}
		batches = rest
	}
	return nil
}

func (b *Builder) addBatch(batch []byte) error {
	h, err := record.ParseHeader(batch)
	if err == nil {
		err = record.CheckCRC(batch)
	}
	k, f := &b.key, &b.footer
	switch {
	case err != nil:
		return err
	case k.Bytes == 0: // a log can start within a batch
		k.First = min(k.First, h.BaseOffset)
	case h.BaseOffset < k.Next:
		return fmt.Errorf("%w: it begins at offset %d", record.ErrCorrupt, h.BaseOffset)
	}
	if n := len(f.Index); n == 0 || f.BatchBytes-f.Index[n-1].Position >= IndexInterval {
		f.Index = append(f.Index, IndexEntry{h.BaseOffset, k.MaxTimestamp, f.BatchBytes, k.Sum})
	}
	if n := len(f.Epochs); n == 0 || f.Epochs[n-1].Epoch < h.LeaderEpoch {
		f.Epochs = append(f.Epochs, EpochStart{h.BaseOffset, h.LeaderEpoch})
	}
	b.sparse = b.sparse || h.BaseOffset > k.Next || h.CompactionGaps()
	b.newest = max(b.newest, h.MaxTimestamp)
	k.Link = Link{h.NextOffset(), Sum(k.Sum, batch)}
	k.Epoch, k.MaxTimestamp, k.Bytes = max(h.LeaderEpoch, 0), max(k.MaxTimestamp, h.MaxTimestamp), k.Bytes+int64(len(batch))
	f.BatchBytes, f.LastCRC = f.BatchBytes+uint32(len(batch)), h.CRC
	return nil
}

// AddAborted lists a transaction, unless it is listed already.
func (b *Builder) AddAborted(a Aborted) {
	if !b.markers[a.MarkerOffset] {
		b.markers[a.MarkerOffset], b.footer.Aborted = true, append(b.footer.Aborted, a)
	}
}

// Finish returns the object's key, and its content in parts. The last part is the footer.
func (b *Builder) Finish(lastStable int64, horizon Horizon) (Key, [][]byte) {
	b.footer.Stable = min(lastStable, b.key.Next)
	b.footer.First, b.footer.Next, b.footer.Horizon = b.key.First, b.key.Next, horizon
	parts := append(b.parts, b.footer.encode())
	b.parts = nil // the caller decides how long they stay in memory
	return b.key, parts
}
