package durablestreams

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

// The headers of a stream's records are stored data: a later release must read every version. Their values are base64url,
// because some Kafka consumers decode all headers as text.
const (
	stateHeader     = partition.StateHeader
	producersHeader = partition.StateHeader + "-producers"
	stateVersion    = 1
)

// position is the place after a record. Its timestamp tells that record from another record at the same offset, which a
// restore, an unclean election or a re-created topic can have.
type position struct{ Offset, Timestamp int64 }

// The offsets of positions that a client names by a keyword.
const beginning, end = -1, -2

// String returns the protocol's offset, which sorts as the record's offset does.
func (p position) String() string {
	const zeros = "0000000000000000" // server.MaxOffset has as many digits
	var room [64]byte
	b := strconv.AppendInt(append(room[:0], zeros...), p.Offset+1, 10)
	return string(strconv.AppendUint(append(b[len(b)-len(zeros):], '_'), uint64(p.Timestamp), 10))
}

// formatOffset adds the bytes that an event has withheld to its position, so that a read from that offset begins with them.
// Such an offset sorts just before the position itself.
func formatOffset(p position, withheld []byte) string {
	if len(withheld) == 0 {
		return p.String()
	}
	return strings.Replace(p.String(), "_", "-"+hex.EncodeToString(withheld)+"_", 1)
}

func parseOffset(text string) (p position, withheld []byte, err error) {
	switch text {
	case "-1":
		return position{Offset: beginning}, nil, nil
	case "now":
		return position{Offset: end}, nil, nil
	}
	first, second, _ := strings.Cut(text, "_")
	first, digits, _ := strings.Cut(first, "-")
	next, _ := strconv.ParseUint(first, 10, 63) // the comparison below rejects what is malformed
	data, _ := hex.DecodeString(digits)
	_, withheld = cutIncomplete(data)
	timestamp, _ := strconv.ParseUint(second, 10, 64)
	p = position{int64(next) - 1, int64(timestamp)}
	if p.Offset < 0 || p.Offset >= server.MaxOffset || formatOffset(p, withheld) != text {
		return p, nil, problem.InvalidParameter("offset", "expected -1, now or the Stream-Next-Offset of a response, got %s", problem.Quote(text))
	}
	return p, withheld, nil
}

// settings are fixed when a stream is created.
type settings struct {
	ContentType string
	TTL         int64 // in seconds, or noTTL
	ExpiresAt   int64 // in Unix milliseconds, or 0
}

const noTTL = -1

func (s *settings) expires() bool { return s.TTL != noTTL || s.ExpiresAt != 0 }

// producer is the last request that a producer has stored.
type producer struct {
	ID         [8]byte // a hash of its user and its Producer-Id
	Epoch, Seq int64
}

// state is what the last record of an append says about its stream. That record does not know its own offset when it
// is written, so a negative offset counts back from it: -1 is the record itself.
type state struct {
	settings
	first   int64    // the stream's first record, which also tells it from an earlier stream of the same name
	tail    position // after the last message, or else after the first record
	seq     string   // the highest Stream-Seq
	recent  []producer
	tableAt int64 // the record whose producersHeader has the other producers, or 0
}

// resolve makes the offsets absolute, once the position of the state's record is known.
func (s *state) resolve(at position) {
	if s.first < 0 {
		s.first += at.Offset + 1
	}
	if s.tail.Offset < 0 {
		s.tail = at
	}
	if s.tableAt < 0 {
		s.tableAt = at.Offset
	}
}

// encode returns the value of stateHeader. The content type has a header of its own.
func (s *state) encode() []byte {
	b := append(make([]byte, 0, 128), stateVersion)
	for _, n := range [...]int64{s.TTL, s.ExpiresAt, s.first, s.tail.Offset, s.tail.Timestamp, s.tableAt} {
		b = binary.AppendVarint(b, n)
	}
	b = append(binary.AppendUvarint(b, uint64(len(s.seq))), s.seq...)
	return base64.RawURLEncoding.AppendEncode(nil, appendProducers(b, s.recent))
}

var errBadState = errors.New("the header " + stateHeader + " is malformed")

// decodeState returns the resolved state of a record. found is false if the record has none.
func decodeState(rec *record.Record) (s state, found bool, err error) {
	value, found := findHeader(rec, stateHeader)
	if !found {
		return s, false, nil
	}
	d := decoderOf(value)
	if version := d.Byte(); version > stateVersion {
		return s, true, problem.Errorf(problem.CodeNotUpgraded, "a later release has written the stream; upgrade this node")
	}
	s.TTL, s.ExpiresAt = d.VarintIn(noTTL, maxTTL), d.VarintIn(0, math.MaxInt64)
	s.first = d.VarintIn(-rec.Offset-1, rec.Offset)
	s.tail = position{d.VarintIn(-1, rec.Offset), d.Varint()}
	s.tableAt, s.seq, s.recent = d.VarintIn(-1, rec.Offset), string(d.Bytes()), readProducers(&d)
	contentType, _ := findHeader(rec, logheader.ContentType)
	s.ContentType = string(contentType)
	s.resolve(position{rec.Offset, rec.Timestamp})
	return s, true, malformed(&d, rec)
}

func encodeTable(table []producer) []byte {
	return base64.RawURLEncoding.AppendEncode(nil, appendProducers(nil, table))
}

func decodeTable(rec *record.Record) ([]producer, error) {
	value, _ := findHeader(rec, producersHeader)
	d := decoderOf(value)
	return readProducers(&d), malformed(&d, rec)
}

// findHeader compares names exactly, as partition.StreamHeaders does when it removes a client's copy.
func findHeader(rec *record.Record, name string) (value []byte, found bool) {
	for _, h := range rec.Headers {
		if h.Key == name {
			return h.Value, true
		}
	}
	return nil, false
}

func decoderOf(value []byte) binread.Reader {
	b, err := base64.RawURLEncoding.AppendDecode(nil, value)
	d := binread.New(b)
	if err != nil {
		d.Fail("not base64url")
	}
	return d
}

func malformed(d *binread.Reader, rec *record.Record) error {
	if err := d.End(errBadState); err != nil {
		return problem.CorruptLog(fmt.Errorf("offset %d: %w", rec.Offset, err))
	}
	return nil
}

func appendProducers(b []byte, list []producer) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, p := range list {
		b = binary.AppendUvarint(binary.AppendUvarint(append(b, p.ID[:]...), uint64(p.Epoch)), uint64(p.Seq))
	}
	return b
}

func readProducers(d *binread.Reader) (list []producer) {
	for range d.Count(len(producer{}.ID) + 2) {
		var p producer
		d.Fill(p.ID[:])
		p.Epoch, p.Seq = int64(d.UvarintMax(maxProducerNumber)), int64(d.UvarintMax(maxProducerNumber))
		list = append(list, p)
	}
	return list
}
