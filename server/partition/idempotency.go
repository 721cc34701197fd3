package partition

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// IdempotencyHeader is the name of the record header that carries a record's
// Idempotency-Key, body hash and time of acceptance, so that the index can be
// rebuilt from the log on any replica. Adapters don't show it to consumers.
const IdempotencyHeader = "chronik-idempotency"

// idempotencyVersion begins the header's value: version byte, 16 bytes of
// hash, 8 bytes of big-endian Unix milliseconds, the key. In ownedVersion, the
// Owner precedes the key. Versions 2 and 4 are manifests.
const (
	idempotencyVersion = 1
	ownedVersion       = 3
	idempotencyPrefix  = 1 + 16 + 8
)

// AppendIdempotency appends the value of IdempotencyHeader for an append
// accepted at time now.
func AppendIdempotency(dst []byte, now int64, a *RecordAppend) []byte {
	version, owner := byte(idempotencyVersion), a.entryOwner()
	if !owner.Unknown() {
		version = ownedVersion
	}
	dst = append(dst, version)
	dst = append(dst, a.BodyHash[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(now))
	dst = append(dst, owner[:owner.size()]...)
	return append(dst, a.IdempotencyKey...)
}

// parseIdempotency reads a header value; the key aliases nothing.
func parseIdempotency(v []byte) (idemEntry, bool) {
	if len(v) <= idempotencyPrefix || v[0] != idempotencyVersion && v[0] != ownedVersion {
		return idemEntry{}, false
	}
	e, key := idemEntry{at: int64(binary.BigEndian.Uint64(v[17:]))}, v[idempotencyPrefix:]
	if v[0] == ownedVersion {
		key = key[copy(e.owner[:], key):]
	}
	if len(key) == 0 || len(key) > MaxIdempotencyKey || v[0] == ownedVersion && e.owner.Unknown() {
		return idemEntry{}, false
	}
	e.key = string(key)
	copy(e.hash[:], v[1:17])
	return e, true
}

// idempotencyHeaderSize is what the header adds to a record, at most.
func idempotencyHeaderSize(key string) int {
	return len(IdempotencyHeader) + idempotencyPrefix + len(key) + 2*binary.MaxVarintLen32
}

// Marked tells whether a stored batch holds records with IdempotencyHeader
// that this log's leader wrote. A client's batch may carry a header of that
// name, copied from another topic, say; it never carries the mark.
func Marked(h *record.Header) bool { return h.Attributes&markIdempotency != 0 }

// HideIdempotency removes the header that the leader put before the client's own from a
// record of the stored batch h. In an upload, only the last record has one.
func HideIdempotency(h *record.Header, r *record.Record) {
	if Marked(h) && len(r.Headers) > 0 && r.Headers[0].Key == IdempotencyHeader && (!InUpload(h) || r.Offset == h.LastOffset()) {
		r.Headers = r.Headers[1:]
	}
}

// ImitatesIdempotency reports whether a record without an Idempotency-Key has a header named
// IdempotencyHeader. It must not be stored in a marked batch, where a replay would take the
// header for the leader's: a client could create entries for any key and owner.
func (a *RecordAppend) ImitatesIdempotency() bool {
	return a.IdempotencyKey == "" && slices.ContainsFunc(a.Headers, func(h record.HeaderKV) bool { return h.Key == IdempotencyHeader })
}

// markIdempotency is a bit of the batch attributes that Kafka leaves unused.
const markIdempotency = 1 << 14

// MarkIdempotency is the attribute bit to set in a batch that the broker packs
// when it holds a record with IdempotencyHeader.
const MarkIdempotency int16 = markIdempotency

// knownAttributes are the bits that a client may set: codec, timestamp type,
// transactional, control, delete horizon.
const knownAttributes = 0x7f

// LineKey is the Idempotency-Key of one line of an upload that has no manifests, as
// earlier releases write it.
func LineKey(upload string, line int64) string { return upload + "#" + strconv.FormatInt(line, 10) }

// uploadOf is the upload of a key that has the form of a LineKey.
func uploadOf(key string) (upload string, ok bool) {
	i := len(key) - 1
	for i > 0 && '0' <= key[i] && key[i] <= '9' {
		i--
	}
	if i <= 0 || i == len(key)-1 || key[i] != '#' {
		return "", false
	}
	return key[:i], true
}

// idemEntry is one remembered append.
type idemEntry struct {
	key       string
	owner     Owner // zero: none
	hash      [16]byte
	offset    int64
	timestamp int64
	at        int64 // latest that the time may have been when it was accepted
}

// idempotency is the index of Idempotency-Keys: a queue in log order and a map
// into it. A key that is used anew after it expired stands twice in the queue;
// the map knows the later one.
type idempotency struct {
	queue []idemEntry // a ring of a power of two
	head  uint64      // number of the oldest
	tail  uint64      // number after the newest
	byKey keyOwners
	max   int
	ttl   int64 // milliseconds

	byUpload map[ScopedKey]uint64 // the newest LineKey of each upload
	uploads  uploadIndex
}

func newIdempotency(limit int, ttl int64) idempotency {
	return idempotency{max: limit, ttl: ttl}
}

func (x *idempotency) slot(n uint64) *idemEntry { return &x.queue[n&uint64(len(x.queue)-1)] }

// get finds the unexpired entry of a key with the given stored owner.
func (x *idempotency) get(now int64, k ScopedKey) *idemEntry {
	n, ok := x.find(k)
	if !ok {
		return nil
	}
	if e := x.slot(n); e.at > now-x.ttl {
		return e
	}
	return nil
}

// put remembers e and forgets what is too much. What is old is forgotten by
// expire: an append's clock, which may be wrong, forgets nothing.
func (x *idempotency) put(e idemEntry) {
	if x.tail-x.head == uint64(x.max) {
		x.drop()
	}
	if x.tail-x.head == uint64(len(x.queue)) {
		x.grow()
	}
	e.key = strings.Clone(e.key) // the caller's may be a piece of a large buffer
	*x.slot(x.tail) = e
	x.index(x.tail)
	if of, ok := uploadOf(e.key); ok {
		if x.byUpload == nil {
			x.byUpload = make(map[ScopedKey]uint64)
		}
		x.byUpload[ScopedKey{e.owner, of}] = x.tail
	}
	x.tail++
}

// expire forgets the oldest keys, as far as they have expired at now.
func (x *idempotency) expire(now int64) {
	for x.tail > x.head && x.slot(x.head).at <= now-x.ttl {
		x.drop()
	}
	x.uploads.expire(now - x.ttl)
}

// drop forgets the oldest.
func (x *idempotency) drop() {
	e := x.slot(x.head)
	x.unindex(x.head)
	if of, ok := uploadOf(e.key); ok && x.byUpload[ScopedKey{e.owner, of}] == x.head {
		delete(x.byUpload, ScopedKey{e.owner, of})
	}
	*e = idemEntry{}
	x.head++
}

func (x *idempotency) grow() {
	bigger := make([]idemEntry, max(16, 2*len(x.queue)))
	for n := x.head; n != x.tail; n++ {
		bigger[n&uint64(len(bigger)-1)] = *x.slot(n)
	}
	x.queue = bigger
}

// checkIdempotency decides on a record that carries an Idempotency-Key.
func (s *State) checkIdempotency(now int64, a *RecordAppend) Verdict {
	e := s.idem.earlierAttempt(now, a)
	if e == nil {
		return Verdict{}
	}
	if e.hash != a.BodyHash {
		return refuse(ErrIdempotencyMismatch, e.offset+1)
	}
	b := span{base: e.offset, count: 1, timestamp: e.timestamp}
	return Verdict{Duplicate: true, Answer: s.answer(&b), Cites: e.offset + 1}
}

// Remembers tells whether the Idempotency-Key was used here, by anyone, and is still
// remembered at now (Unix milliseconds), be its record committed or not.
func (s *State) Remembers(now int64, key string) bool { return s.idem.ofAnyOwner(now, key, nil) != nil }

// IdempotencyWindow is how far back from now (Unix milliseconds) every Idempotency-Key is
// remembered: Limits.IdempotencyTTL, or less where keys are evicted for room.
func (s *State) IdempotencyWindow(now int64) time.Duration {
	x := &s.idem
	window := x.ttl
	if x.tail-x.head == uint64(x.max) {
		window = min(window, now-x.slot(x.head).at)
	}
	if at := x.uploads.evictedAt; at != 0 {
		window = min(window, now-at)
	}
	return time.Duration(max(window, 0)) * time.Millisecond
}
