// Package attempts has the rules of webhook history: which parts of a webhook request are stored, how they are encoded,
// and which attempts are dropped when the history (a Table) reaches its limits. It is pure. Package history stores the
// tables.
package attempts

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"

	"github.com/chroniklog/chronik/storage/binread"
)

// MaxResponse is how many bytes of a response body an attempt has.
const MaxResponse = 1024

// ErrCorrupt means that a stored record or a message cannot be decoded.
var ErrCorrupt = errors.New("corrupt webhook history")

// Position orders attempts, and identifies one.
type Position struct {
	Time int64 // when the request began, in Unix microseconds
	// Serial increases with each attempt of a process, from a random start.
	Serial uint64
}

// Compare returns a negative number if p is the earlier position.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Time, other.Time), cmp.Compare(p.Serial, other.Serial))
}

// Job identifies a record.
type Job struct {
	TopicID   [16]byte
	Partition int32
	Offset    int64
}

// Attempt is one request to the endpoint of a queue.
type Attempt struct {
	Queue [16]byte // its id
	Position
	Job               // zero for a test request
	Delivery   int32  // 0 for a test request
	Node       int32  // the sender
	DurationMs int64  // until the end of the response
	Status     int32  // 0 without a response
	Truncated  bool   // the body had more than Response
	URL        string // of the endpoint
	WebhookID  string
	Error      string
	Response   string // untrusted UTF-8
}

// Failed reports whether the endpoint did not respond with 2xx.
func (a *Attempt) Failed() bool { return a.Status/100 != 2 }

// Test reports whether the attempt was a test request.
func (a *Attempt) Test() bool { return a.Job == Job{} }

// fixedSize is about what an attempt takes in a Table without its texts, and more than its encoding does.
const fixedSize = 176

func (a *Attempt) size() int {
	return fixedSize + len(a.URL) + len(a.WebhookID) + len(a.Error) + len(a.Response)
}

// version is the first byte of an encoded attempt.
const version = 1

// Append appends the encoding of the attempt, which FORMAT.md describes.
func (a *Attempt) Append(b []byte) []byte {
	b = append(append(append(b, version), a.Queue[:]...), a.TopicID[:]...)
	b = binary.AppendUvarint(b, a.Serial)
	for _, n := range [...]int64{a.Time, int64(a.Partition), a.Offset, int64(a.Delivery), int64(a.Node), a.DurationMs, int64(a.Status)} {
		b = binary.AppendVarint(b, n)
	}
	if b = append(b, 0); a.Truncated {
		b[len(b)-1] = 1
	}
	for _, text := range [...]string{a.URL, a.WebhookID, a.Error, a.Response} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return b
}

// Decode returns the attempts of concatenated encodings.
func Decode(b []byte) (list []Attempt, err error) {
	r := binread.New(b)
	for r.Len() > 0 && !r.Failed() {
		list = append(list, read(&r))
	}
	return list, r.End(ErrCorrupt)
}

func read(r *binread.Reader) (a Attempt) {
	if r.Byte() != version {
		r.Fail("unknown version; a newer release may have written it")
	}
	small := func() int32 { return int32(r.VarintIn(0, math.MaxInt32)) }
	r.Fill(a.Queue[:])
	r.Fill(a.TopicID[:])
	a.Serial, a.Time, a.Partition, a.Offset = r.Uvarint(), r.Varint(), small(), r.VarintIn(0, math.MaxInt64)
	a.Delivery, a.Node, a.DurationMs, a.Status, a.Truncated = small(), small(), r.VarintIn(0, math.MaxInt64), small(), r.Bool()
	a.URL, a.WebhookID, a.Error, a.Response = string(r.Bytes()), string(r.Bytes()), string(r.Bytes()), string(r.Bytes())
	return a
}
