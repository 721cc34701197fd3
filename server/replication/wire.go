package replication

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/plog"
)

// These limit a message. A peer that exceeds them is faulty or not a Chronik node, and is disconnected.
const (
	// MaxMessageBytes limits an encoded message. It exceeds the largest batch, because a response contains
	// at least one whole batch.
	MaxMessageBytes = 128 << 20
	// MaxPartitions limits the positions in one message. Further positions go into the next one.
	MaxPartitions = 4096
)

// ErrMessage means that a message cannot be decoded. The connection is then closed.
var ErrMessage = errors.New("malformed replication message")

// Position reports where a follower's log of one partition ends, in memory and on disk. It stays valid
// until the follower sends another.
type Position struct {
	ID          plog.ID
	LeaderEpoch int32
	// Offset is the follower's log end, which is the next offset that it needs.
	Offset int64
	// Flushed is the end of the batches that the follower has synced.
	Flushed int64
	// LastEpoch is the leader epoch of the follower's last batch, or -1 if it has none.
	LastEpoch int32
	// Wants requests batches from Offset. Without it, the position only reports progress, and an earlier request
	// stays outstanding.
	Wants bool
	// Withdraws ends a request that the leader has kept open (Data.Open). It excludes Wants.
	Withdraws bool
	// Gone removes the partition from the session. Only ID is then used.
	Gone bool
}

// Fetch is a follower's message. It has the positions that changed since the last message, like an
// incremental fetch session (KIP-227) whose identity is the connection.
type Fetch struct {
	// BrokerEpoch identifies the follower's current registration with the controller (KIP-903).
	BrokerEpoch uint64
	Positions   []Position
}

// Code is the leader's verdict on a position.
type Code uint8

// A follower truncates its log after CodeDiverging, resets it after CodeBelowStart, and installs a snapshot after
// CodeState. After any other error, it resends its position until the leader accepts it or the metadata changes.
const (
	CodeOK Code = iota
	// CodeDiverging means that the follower's log is not a prefix of the leader's. The logs diverge no
	// later than DivergingEnd, where DivergingEpoch ends on the leader.
	CodeDiverging
	// CodeBelowStart means that the leader cannot continue the follower's log, usually because it ends
	// below the leader's start. The follower empties its log and restarts it at LogStart.
	CodeBelowStart
	// CodeNotLeader means that the peer does not lead the partition.
	CodeNotLeader
	// CodeStaleEpoch means that the follower's leader epoch is older than the leader's.
	CodeStaleEpoch
	// CodeUnknownEpoch means that the follower's leader epoch is newer than the leader's.
	CodeUnknownEpoch
	// CodeStaleBroker means that the leader has seen a newer broker epoch of the follower.
	CodeStaleBroker
	// CodeNotReplica means that the follower is not assigned to the partition.
	CodeNotReplica
	// CodeFailed means that the leader could not read its log.
	CodeFailed
	// CodeState means that Data.Batches holds the leader's snapshot of the producers, idempotency keys and fence. The
	// follower installs it first, because it cannot derive that state from the batches that the leader still has.
	CodeState

	codes
)

// CodeAgain makes the follower resend its position. The leader uses it when the last position may describe a log
// that the follower has since discarded. It has the value of CodeUnknownEpoch, which causes the same reaction.
const CodeAgain = CodeUnknownEpoch

// Data is the leader's response for one partition.
type Data struct {
	ID             plog.ID
	LeaderEpoch    int32
	Code           Code
	HighWatermark  int64
	LogStart       int64
	DivergingEpoch int32
	DivergingEnd   int64
	// Open means that the request stays outstanding after these batches. Continued means that an earlier response
	// to the request was Open, and that these batches directly follow it.
	Open, Continued bool
	// Traced lists the appends in Batches that belong to sampled traces, at most partition.MaxTraced. An
	// empty list takes no space on the wire.
	Traced []partition.Traced
	// Batches holds whole record batches from the requested offset, or the leader's state snapshot if Code is CodeState.
	// After decoding, it aliases the message.
	Batches []byte
}

// These are flags in the encoded Code.
const (
	codeTraced    = 0x80 // Traced is present
	codeOpen      = 0x40
	codeContinued = 0x20
	codeFlags     = codeTraced | codeOpen | codeContinued
)

// The kind byte of an encoded Position tells which of Wants, Gone and Withdraws is set. A progress report has none.
const (
	kindWants byte = iota
	kindGone
	kindProgress
	kindWithdraws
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
		switch {
		case p.Wants:
			dst = append(dst, kindWants)
		case p.Withdraws:
			dst = append(dst, kindWithdraws)
		default:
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
		case kindWants, kindProgress, kindWithdraws:
			p.Wants, p.Withdraws = kind == kindWants, kind == kindWithdraws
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

// AppendData appends one partition's encoded response to dst. A leader's message is a sequence of these.
func AppendData(dst []byte, x *Data) []byte {
	dst = appendID(dst, x.ID)
	code := byte(x.Code)
	if len(x.Traced) > 0 {
		code |= codeTraced
	}
	if x.Open {
		code |= codeOpen
	}
	if x.Continued {
		code |= codeContinued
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

// DecodeData decodes the first response in b, and returns the remaining bytes.
func DecodeData(b []byte, x *Data) (rest []byte, err error) {
	d := decoder{binread.New(b)}
	*x = Data{ID: d.id()}
	code := d.Byte()
	x.Code, x.LeaderEpoch = Code(code&^codeFlags), d.epoch()
	x.Open, x.Continued = code&codeOpen != 0, code&codeContinued != 0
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

// minPosition is the smallest size of an encoded position. DecodeFetch uses it to reject a position count that
// cannot fit in the message, before it allocates memory.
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
