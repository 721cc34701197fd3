package logobject

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/chroniklog/chronik/storage/record"
)

// Run is a part of an object whose checksum matches. It has all of the chain's batches from First to Next-1.
type Run struct {
	First, Next int64
	Batches     []byte
	Footer      *Footer // nil if it is damaged
}

// Salvage returns the intact parts of the object with the key k in dir, in order. whole is set if it has no damage.
func Salvage(object []byte, dir string, k Key) (runs []Run, whole bool) {
	f := footerOf(object, dir, k)
	if f == nil { // only the checksum in the name remains
		size := 0
		err := Scan(bytes.NewReader(object), k, func(batch []byte, _ *record.Header) error {
			size += len(batch)
			return nil
		})
		if err != nil && !errors.Is(err, errFooter) {
			return nil, false
		}
		return []Run{{k.First, k.Next, object[:size], nil}}, err == nil
	}
	first := k.First
	for i, from := range f.Index {
		to := f.Boundary(k, i+1)
		if block := object[from.Position:to.Position]; Sum(from.Sum, block) == to.Sum {
			runs = append(runs, Run{first, to.Offset, block, f})
		}
		first = to.Offset
	}
	return runs, len(runs) == len(f.Index)
}

func footerOf(object []byte, dir string, k Key) *Footer {
	t, err := ParseTrailer(object)
	if err != nil || int64(t.BatchBytes) > int64(len(object)) {
		return nil
	}
	topicID, partition := SplitDir(dir)
	f, err := ParseFooter(object[t.BatchBytes:])
	if err != nil || !f.Describes(k) || f.Partition != partition || hex.EncodeToString(f.TopicID[:]) != strings.ReplaceAll(topicID, "-", "") {
		return nil
	}
	return f
}
