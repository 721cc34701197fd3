package pack

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
)

const (
	// MaxMembers limits what a reader of one partition downloads about others.
	MaxMembers    = 4096
	maxIndexBytes = 1 << 20
	// dirBytes is the length of a logobject.Dir.
	dirBytes = 49
)

// ErrIndex is the error of ParseIndex.
var ErrIndex = errors.New("its index is damaged")

// Index lists a pack's partitions in order.
type Index []Section

// Section has the members of one partition, which are adjacent. There is at least one.
type Section struct {
	Dir     string
	Members []Member
}

// Member locates a log object.
type Member struct {
	Key            logobject.Key
	Position, Size uint32
}

// End returns the position after the member.
func (m Member) End() uint32 { return m.Position + m.Size }

// Range returns the positions of the section.
func (s Section) Range() (from, to uint32) {
	return s.Members[0].Position, s.Members[len(s.Members)-1].End()
}

// Find returns the section of a logobject.Dir.
func (x Index) Find(dir string) (i int, ok bool) {
	return slices.BinarySearchFunc(x, dir, func(s Section, dir string) int { return strings.Compare(s.Dir, dir) })
}

// entry is the stored form of a Member, which is never a rewritten object.
type entry struct {
	Dir                 [dirBytes]byte
	Link                logobject.Link
	First               int64
	ParentSum           uint32
	Epoch               int32
	MaxTimestamp, Bytes int64
	Size                uint32
}

// ParseIndex decodes the first or the last n.IndexBytes of a pack.
func ParseIndex(n Name, data []byte) (x Index, _ error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	entries := make([]entry, n.Members)
	if err != nil || binary.Read(r, binary.BigEndian, entries) != nil {
		return nil, ErrIndex
	}
	if extra, err := r.Read(make([]byte, 1)); extra > 0 || err != io.EOF { // this verifies the checksum
		return nil, ErrIndex
	}
	members, position, first := make([]Member, len(entries)), n.IndexBytes, 0
	for i, e := range entries {
		if e.Size > math.MaxUint32-position || e.First >= e.Link.Next {
			return nil, ErrIndex
		}
		k := logobject.Key{Link: e.Link, First: e.First, ParentSum: e.ParentSum, Epoch: e.Epoch, MaxTimestamp: e.MaxTimestamp, Bytes: e.Bytes}
		members[i], position = Member{k, position, e.Size}, position+e.Size
		if i+1 == len(entries) || entries[i+1].Dir != e.Dir {
			x, first = append(x, Section{string(e.Dir[:]), members[first : i+1]}), i+1
		}
	}
	sorted := slices.IsSortedFunc(x, func(a, b Section) int { return strings.Compare(a.Dir, b.Dir) })
	if len(x) == 0 || !sorted || x[0].Dir != n.First || x[len(x)-1].Dir != n.Last {
		return nil, ErrIndex
	}
	return x, nil
}

// Builder assembles a pack without copying its members. The zero value is empty.
type Builder struct {
	entries []entry
	parts   [][]byte
	size    int64
}

// Add appends a log object. Directories must be added in order.
func (b *Builder) Add(dir string, k logobject.Key, content []byte) {
	b.entries = append(b.entries, entry{[dirBytes]byte([]byte(dir)), k.Link, k.First, k.ParentSum, k.Epoch, k.MaxTimestamp, k.Bytes, uint32(len(content))})
	b.parts, b.size = append(b.parts, content), b.size+int64(len(content))
}

// Len returns the number of members.
func (b *Builder) Len() int { return len(b.entries) }

// Size returns the bytes of the members.
func (b *Builder) Size() int64 { return b.size }

// Finish completes a name, and returns the content in parts. The first and the last are the index, so that damage in
// one place never costs all members.
func (b *Builder) Finish(n Name) (Name, [][]byte) {
	var index bytes.Buffer
	w := gzip.NewWriter(&index)
	_ = errors.Join(binary.Write(w, binary.BigEndian, b.entries), w.Close()) // a Buffer does not fail
	n.First, n.Last = string(b.entries[0].Dir[:]), string(b.entries[b.Len()-1].Dir[:])
	n.Members, n.IndexBytes = uint32(b.Len()), uint32(index.Len())
	return n, slices.Concat([][]byte{index.Bytes()}, b.parts, [][]byte{index.Bytes()})
}
