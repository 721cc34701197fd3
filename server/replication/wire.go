package replication

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/plog"
)

// Bounds of a message. A peer that exceeds them is cut off: it is broken or
// it isn't ours.
const (
	// MaxMessageBytes bounds an encoded message; a leader's answer holds at
	// least one whole batch, and a batch is smaller than that.
	MaxMessageBytes = 128 << 20
	// MaxPartitions bounds the partitions that one message speaks of; a peer
	// that has more to say sends another message.
	MaxPartitions = 4096
)

// ErrMessage: a message can't be decoded. The connection is closed.
var ErrMessage = errors.New("malformed replication message")

// Position is one partition of a fetch: where the follower's log ends, in
// memory and on disk. It stands until the follower sends another.
type Position struct {
	ID          plog.ID
	LeaderEpoch int32
	// Offset is the end of the follower's log: what it wants next.
	Offset int64
	// Flushed is the end of what it has synced.
	Flushed int64
	// LastEpoch is the leader epoch of its last batch, -1 if it has none.
	LastEpoch int32
	// Wants asks for batches from Offset on, once; without it the position
	// tells progress only, and an earlier wish stands.
	Wants bool
	// Gone takes the partition out of the session; the rest is ignored.
	Gone bool
}

// Fetch is a message of a follower: positions that have changed since its
// last message on this connection (an incremental session in the sense of
// KIP-227, of which the connection is the identity).
type Fetch struct {
	// BrokerEpoch is the follower's registration, KIP-903.
	BrokerEpoch uint64
	Positions   []Position
}

// Code is the outcome of a position.
type Code uint8

// The outcomes. A follower handles Diverging and BelowStart itself; after the
// others it waits for metadata or for its next message to be right.
const (
	CodeOK Code = iota
	// CodeDiverging: the follower's log is not a prefix of the leader's;
	// DivergingEpoch and DivergingEnd tell where they part at the latest.
	CodeDiverging
	// CodeBelowStart: the leader's log starts above the follower's end; the
	// follower resets to LogStart.
	CodeBelowStart
	// CodeNotLeader: the peer doesn't lead the partition.
	CodeNotLeader
	// CodeStaleEpoch: the follower's leader epoch is older than the leader's.
	CodeStaleEpoch
	// CodeUnknownEpoch: the follower's leader epoch is newer than the leader's.
	CodeUnknownEpoch
	// CodeStaleBroker: the follower's broker epoch is older than one seen.
	CodeStaleBroker
	// CodeNotReplica: the follower isn't assigned to the partition.
	CodeNotReplica
	// CodeFailed: the leader could not read its log.
	CodeFailed
	// CodeState: Batches is the leader's saved state, which the follower takes
	// over before it goes on: the batches alone don't tell it.
	CodeState

	codes
)

// CodeAgain has the follower tell its position again: what the leader has may be
// of a log that the follower has given up. Followers handle both alike.
const CodeAgain = CodeUnknownEpoch

// Data is one partition of an answer.
type Data struct {
	ID             plog.ID
	LeaderEpoch    int32
	Code           Code
	HighWatermark  int64
	LogStart       int64
	DivergingEpoch int32
	DivergingEnd   int64
	// Traced are the appends among Batches that are part of sampled traces, at
	// most partition.MaxTraced. While nothing is sampled they cost no byte.
	Traced []partition.Traced
	// Batches are whole record batches from the position's Offset on, or, with
	// CodeState, a saved state; after decoding they alias the message.
	Batches []byte
}

// codeTraced is set in the code of an answer that has Traced.
const codeTraced = 0x80

// The kinds of positions.
const (
	kindWants byte = iota
	kindGone
	kindProgress
)

// AppendFetch appends the encoded message to dst.
func AppendFetch(dst []byte, f *Fetch) []byte {
	dst = binary.BigEndian.AppendUint64(dst, f.BrokerEpoch)
	dst = binary.AppendUvarint(dst, uint64(len(f.Positions)))
	for i := range f.Positions {
		p := &f.Positions[i]
		dst = appendID(dst, p.ID)
		if p.Gone {
			dst = append(dst, kindGone)
			continue
		}
		if p.Wants {
			dst = append(dst, kindWants)
		} else {
			dst = append(dst, kindProgress)
		}
		dst = binary.AppendVarint(dst, int64(p.LeaderEpoch))
		dst = binary.AppendVarint(dst, p.Offset)
		dst = binary.AppendVarint(dst, p.Flushed)
		dst = binary.AppendVarint(dst, int64(p.LastEpoch))
	}
	return dst
}

// DecodeFetch decodes a message into f, whose Positions are reused.
func DecodeFetch(b []byte, f *Fetch) error {
	d := decoder{binread.New(b)}
	var epoch [8]byte
	d.Fill(epoch[:])
	f.BrokerEpoch = binary.BigEndian.Uint64(epoch[:])
	n := d.UvarintMax(uint64(min(MaxPartitions, d.Len()/minPosition)))
	f.Positions = f.Positions[:0]
	for range n {
		p := Position{ID: d.id()}
		switch kind := d.Byte(); kind {
		case kindWants, kindProgress:
			p.Wants = kind == kindWants
			p.LeaderEpoch = d.epoch()
			p.Offset = d.offset()
			p.Flushed = d.offset()
			p.LastEpoch = d.epoch()
		case kindGone:
			p.Gone = true
		default:
			d.Fail("unknown kind of position")
		}
		if d.Failed() {
			return d.Err(ErrMessage)
		}
		f.Positions = append(f.Positions, p)
	}
	return d.End(ErrMessage)
}

// AppendData appends one partition of an answer to dst. A message is a
// concatenation of them.
func AppendData(dst []byte, x *Data) []byte {
	dst = appendID(dst, x.ID)
	code := byte(x.Code)
	if len(x.Traced) > 0 {
		code |= codeTraced
	}
	dst = append(dst, code)
	dst = binary.AppendVarint(dst, int64(x.LeaderEpoch))
	dst = binary.AppendVarint(dst, x.HighWatermark)
	dst = binary.AppendVarint(dst, x.LogStart)
	if x.Code == CodeDiverging {
		dst = binary.AppendVarint(dst, int64(x.DivergingEpoch))
		dst = binary.AppendVarint(dst, x.DivergingEnd)
	}
	if len(x.Traced) > 0 {
		dst = append(dst, byte(len(x.Traced)))
		for i := range x.Traced {
			dst = binary.AppendVarint(dst, x.Traced[i].Offset)
			dst = append(dst, x.Traced[i].Context[:]...)
		}
	}
	dst = binary.AppendUvarint(dst, uint64(len(x.Batches)))
	return append(dst, x.Batches...)
}

// DecodeData decodes the first partition of an answer and returns the rest.
func DecodeData(b []byte, x *Data) (rest []byte, err error) {
	d := decoder{binread.New(b)}
	*x = Data{ID: d.id()}
	code := d.Byte()
	x.Code, x.LeaderEpoch = Code(code&^codeTraced), d.epoch()
	x.HighWatermark, x.LogStart = d.offset(), d.offset()
	if x.Code >= codes {
		d.Fail("unknown code")
	}
	if x.Code == CodeDiverging {
		x.DivergingEpoch, x.DivergingEnd = d.epoch(), d.offset()
	}
	if code&codeTraced != 0 {
		x.Traced = d.traced()
	}
	x.Batches = d.Bytes()
	return d.Rest(), d.Err(ErrMessage)
}

// minPosition is the least size of an encoded position: it bounds a count
// before anything is allocated for it.
const minPosition = 16 + 4 + 1

func appendID(dst []byte, id plog.ID) []byte {
	dst = append(dst, id.Topic[:]...)
	return binary.BigEndian.AppendUint32(dst, uint32(id.Partition))
}

// decoder reads the fields of a message.
type decoder struct{ binread.Reader }

func (d *decoder) id() (id plog.ID) {
	d.Fill(id.Topic[:])
	if id.Partition = d.Int32(); id.Partition < 0 {
		d.Fail("negative partition")
	}
	return id
}

func (d *decoder) epoch() int32  { return int32(d.VarintIn(-1, math.MaxInt32)) }
func (d *decoder) offset() int64 { return d.VarintIn(0, math.MaxInt64) }

// traced reads the sampled appends.
func (d *decoder) traced() []partition.Traced {
	n := int(d.Byte())
	if n == 0 || n > partition.MaxTraced || n*(1+len(partition.TraceContext{})) > d.Len() {
		d.Fail("number of traces out of range")
		return nil
	}
	list := make([]partition.Traced, n)
	for i := range list {
		list[i].Offset = d.offset()
		d.Fill(list[i].Context[:])
	}
	return list
}
