package logobject

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
)

const (
	magic   = "CHRNTIER"
	version = 1
	// TrailerBytes is the size of the Trailer that ends every object.
	TrailerBytes = 92
)

var errFooter = errors.New("its footer is damaged or missing")

// Footer follows the batches. It lets a reader find, verify and filter a part of them. Its
// fields, and theirs, are stored in this order.
type Footer struct {
	Index   []IndexEntry
	Epochs  []EpochStart
	Aborted []Aborted
	Trailer
}

// IndexEntry locates a batch. MaxTimestamp and Sum are those of the chain before it.
type IndexEntry struct {
	Offset, MaxTimestamp int64
	Position, Sum        uint32
}

// EpochStart is the object's first batch of a leader epoch.
type EpochStart struct {
	Offset int64 `json:"offset"`
	Epoch  int32 `json:"epoch"`
}

// Aborted is an aborted transaction with a batch in the object. Its marker may be in a later one.
type Aborted struct{ ProducerID, FirstOffset, MarkerOffset int64 }

// Horizon is where the log ended when a chain last skipped an offset, and the epoch of the record
// before that. The records that replace the skipped ones are below it. It is zero if nothing was skipped.
type Horizon struct {
	Offset int64
	Epoch  int32
}

// Trailer is the part of a Footer that has a fixed size.
type Trailer struct {
	Magic       [8]byte
	Version     uint32
	TopicID     [16]byte
	Partition   int32
	First, Next int64
	Stable      int64 // Footer.Aborted is complete below this offset, which is normally Next
	BatchBytes  uint32
	LastCRC     uint32 // of the last batch
	Horizon     Horizon
	Counts      [3]uint32 // of the three lists
	CRC         uint32    // of the footer before it
}

func (f *Footer) encode() (b []byte) {
	f.Magic, f.Version = [8]byte([]byte(magic)), version
	f.Counts = [3]uint32{uint32(len(f.Index)), uint32(len(f.Epochs)), uint32(len(f.Aborted))}
	for _, section := range []any{f.Index, f.Epochs, f.Aborted, f.Trailer} {
		b, _ = binary.Append(b, binary.BigEndian, section) // all have fixed sizes
	}
	return binary.BigEndian.AppendUint32(b[:len(b)-4], footerCRC(b))
}

func footerCRC(footer []byte) uint32 {
	return crc32.Checksum(footer[:len(footer)-4], crc32.MakeTable(crc32.Castagnoli))
}

// ParseTrailer decodes the end of an object. Only ParseFooter verifies the checksum.
func ParseTrailer(end []byte) (t Trailer, err error) {
	_, err = binary.Decode(end[max(len(end)-TrailerBytes, 0):], binary.BigEndian, &t)
	if err != nil || string(t.Magic[:]) != magic || t.Version != version {
		return Trailer{}, errFooter
	}
	return t, nil
}

// FooterBytes returns the size of the whole footer.
func (t *Trailer) FooterBytes() int64 {
	size := int64(TrailerBytes)
	for i, entry := range []any{IndexEntry{}, EpochStart{}, Aborted{}} {
		size += int64(t.Counts[i]) * int64(binary.Size(entry))
	}
	return size
}

// Describes reports whether f is the footer of the object with the key k, and has a usable index.
func (f *Footer) Describes(k Key) bool {
	if len(f.Index) == 0 || f.First != k.First || f.Next != k.Next || f.Index[0].Position != 0 || f.Index[0].Sum != k.ParentSum {
		return false
	}
	for i, e := range f.Index {
		if next := f.Boundary(k, i+1); next.Position <= e.Position || next.Offset <= e.Offset {
			return false
		}
	}
	return true
}

// Boundary returns index entry i, or the end of the batches if i is len(f.Index).
func (f *Footer) Boundary(k Key, i int) IndexEntry {
	if i < len(f.Index) {
		return f.Index[i]
	}
	return IndexEntry{k.Next, k.MaxTimestamp, f.BatchBytes, k.ContentSum()}
}

// ParseFooter decodes everything that follows an object's batches.
func ParseFooter(b []byte) (*Footer, error) {
	t, err := ParseTrailer(b)
	if err != nil || t.FooterBytes() != int64(len(b)) || t.CRC != footerCRC(b) {
		return nil, errFooter
	}
	f := &Footer{make([]IndexEntry, t.Counts[0]), make([]EpochStart, t.Counts[1]), make([]Aborted, t.Counts[2]), t}
	r := bytes.NewReader(b)
	for _, section := range []any{f.Index, f.Epochs, f.Aborted} {
		_ = binary.Read(r, binary.BigEndian, section) // the length was checked
	}
	return f, nil
}
