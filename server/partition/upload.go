package partition

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

// An upload is a request with many records, called lines, under one Idempotency-Key. Each of its
// batches has a manifest that lists the number and a digest of every line in the batch. The
// manifest is stored as the IdempotencyHeader of the batch's last record:
//
//	byte     manifestVersion, or ownedManifest and then the 16 bytes of its Owner
//	uvarint  partitions of the topic when the upload began
//	uvarint  length of the name of its partitioner then, and the name
//	varint   timestamp of the records that have none of their own
//	uvarint  length of the key, then the key
//	for each record: uvarint lines skipped before it, then 4 bytes of digest, little-endian
const (
	manifestVersion = 2
	ownedManifest   = 4
	digestBytes     = 4
	maxPartitioner  = 32 // maximum length of a partitioner's name, in bytes
	maxLine         = 1 << 53
)

// markUpload is a bit of the batch attributes that Kafka leaves unused.
const markUpload = 1 << 13

// MarkUpload holds the attribute bits that are set on a stored batch of a bulk upload.
const MarkUpload int16 = markUpload | markIdempotency

// InUpload reports whether a stored batch is part of a bulk upload, and so has a Manifest in its last record.
func InUpload(h *record.Header) bool { return h.Attributes&markUpload != 0 }

// Layout is the topic's partitioning when a bulk upload began. Retries use the same layout, so that each
// record (line) of the upload reaches the same partition again.
type Layout struct {
	Partitions  int32
	Partitioner record.Partitioner
}

// Manifest lists the line number and digest of each record in one batch of a bulk upload. It is immutable.
type Manifest struct {
	encoded     []byte
	key, lines  []byte // subslices of encoded
	owner       Owner  // the user who sent the upload; zero if anonymous or unknown
	layout      Layout
	count       int32
	text        bool // its record header has the text form
	timestamp   int64
	first, last int64 // first and last line number
}

// Bytes returns the binary form of the manifest. The caller must not change it.
func (m *Manifest) Bytes() []byte { return m.encoded }

func (m *Manifest) scopedKey() ScopedKey { return ScopedKey{m.owner, string(m.key)} }

// ParseManifest decodes a manifest in either form. The result retains b. Errors wrap ErrInvalidAppend.
func ParseManifest(b []byte) (*Manifest, error) {
	m := &Manifest{encoded: binaryForm(b), text: isText(b), last: -1}
	d := decoder{binread.New(m.encoded)}
	switch d.Byte() {
	case manifestVersion:
	case ownedManifest:
		m.owner = d.owner()
	default:
		d.Fail("unknown version")
	}
	m.layout = Layout{Partitions: int32(d.UvarintMax(math.MaxInt32)), Partitioner: record.Partitioner(d.string(maxPartitioner))}
	m.timestamp = d.Varint()
	m.key = d.Take(int(d.UvarintMax(MaxIdempotencyKey)))
	for m.lines = d.Rest(); d.Len() > 0 && m.last < maxLine; m.count++ {
		m.last += int64(d.UvarintMax(maxLine)) + 1
		d.Take(digestBytes)
		if m.count == 0 {
			m.first = m.last
		}
	}
	if d.Failed() || m.layout.Partitions == 0 || len(m.key) == 0 || m.count == 0 || m.last >= maxLine {
		return nil, fmt.Errorf("%w: malformed upload manifest of %d bytes", ErrInvalidAppend, len(b))
	}
	return m, nil
}

// lineCursor iterates over the lines of a manifest.
type lineCursor struct {
	rest   []byte
	index  int32 // index of the current record in its batch
	line   int64
	digest uint32
}

func (m *Manifest) cursor() lineCursor { return lineCursor{rest: m.lines, index: -1, line: -1} }

func (c *lineCursor) next() bool {
	if len(c.rest) == 0 {
		return false
	}
	skipped, n := binary.Uvarint(c.rest)
	c.index++
	c.line += int64(skipped) + 1
	c.digest = binary.LittleEndian.Uint32(c.rest[n:])
	c.rest = c.rest[n+digestBytes:]
	return true
}

// ManifestBuilder builds manifests. The zero value is empty.
type ManifestBuilder struct {
	lines       []byte
	count       int32
	first, next int64
}

// Add adds the next record of the batch. Line numbers count from 0 and must increase.
func (b *ManifestBuilder) Add(line int64, digest uint32) {
	if b.count == 0 {
		b.first = line
	}
	b.lines = binary.LittleEndian.AppendUint32(binary.AppendUvarint(b.lines, uint64(line-b.next)), digest)
	b.count, b.next = b.count+1, line+1
}

// Len returns the encoded size of the lines added so far, in bytes.
func (b *ManifestBuilder) Len() int { return len(b.lines) }

// ManifestSize returns the maximum number of bytes that a one-line manifest adds to a record. For
// more lines, add ManifestBuilder.Len.
func ManifestSize(k ScopedKey) int { return idempotencyHeaderSize(k.Key) + k.Owner.stored().size() + 2 }

// Build returns the manifest of the lines that were added, and empties the builder.
func (b *ManifestBuilder) Build(k ScopedKey, layout Layout, timestamp int64) *Manifest {
	key, version := k.Key, byte(manifestVersion)
	if k.Owner.isUser() {
		version = ownedManifest
	}
	m := &Manifest{owner: k.Owner.stored(), layout: layout, count: b.count, timestamp: timestamp, first: b.first, last: b.next - 1}
	e := append(make([]byte, 0, 48+len(key)+len(b.lines)), version)
	e = append(e, m.owner[:m.owner.size()]...)
	e = appendString(binary.AppendUvarint(e, uint64(layout.Partitions)), string(layout.Partitioner))
	e = appendString(binary.AppendVarint(e, timestamp), key)
	at := len(e)
	m.encoded = append(e, b.lines...)
	m.key, m.lines = m.encoded[at-len(key):at], m.encoded[at:]
	*b = ManifestBuilder{lines: b.lines[:0]}
	return m
}

// LineResults holds the per-record results of a bulk upload's batch in which some records were already stored.
type LineResults struct {
	Spans []LineSpan // cover the records of the batch, in order
}

// LineSpan is the result that a run of consecutive records in an upload batch has in common.
type LineSpan struct {
	Index, Count int32 // index of the first record in the batch, and number of records
	Err          error // if not nil, the records are rejected and the fields below are not set
	Duplicate    bool
	Offset       int64 // offset of the first record; the others follow consecutively
	// Timestamp is set for duplicates. If AppendTime is set, it applies to all of the records, and
	// otherwise only to those without a timestamp of their own.
	Timestamp  int64
	AppendTime bool
}

// isNew reports whether the span's records still have to be appended.
func (sp *LineSpan) isNew() bool { return sp.Err == nil && !sp.Duplicate }

// add appends the result of the next record, extending the last span if possible.
func (r *LineResults) add(sp LineSpan) {
	if n := len(r.Spans); n > 0 {
		last := &r.Spans[n-1]
		if last.Err == sp.Err && last.Duplicate == sp.Duplicate && last.Timestamp == sp.Timestamp && last.AppendTime == sp.AppendTime &&
			(sp.Err != nil || sp.Offset == last.Offset+int64(last.Count)) {
			last.Count++
			return
		}
	}
	sp.Count = 1
	r.Spans = append(r.Spans, sp)
}

// KeepNew removes the duplicate and rejected records from a batch of an upload. results comes from CheckBatch.
func (a *BatchAppend) KeepNew(results *LineResults, maxDecompressed int) error {
	var reader record.Reader
	if _, err := reader.Reset(a.Batch, maxDecompressed); err != nil {
		return err
	}
	var total int32
	for i := range results.Spans {
		if sp := &results.Spans[i]; sp.isNew() {
			total += sp.Count
		}
	}
	var (
		lines    ManifestBuilder
		manifest *Manifest
		rec      record.Record
	)
	out, spans := record.NewBuilder(a.Header.Codec()), results.Spans
	out.AddAttributes(a.Header.Attributes & record.MarkStream)
	for c := a.Upload.cursor(); manifest == nil && c.next() && reader.Next(&rec); {
		if c.index == spans[0].Index+spans[0].Count {
			spans = spans[1:]
		}
		if !spans[0].isNew() {
			continue
		}
		headers := rec.Headers
		if c.index == a.Upload.count-1 && len(headers) > 0 {
			headers = headers[1:] // drop the original batch's manifest
		}
		if lines.Add(c.line, c.digest); lines.count == total {
			manifest = lines.Build(a.Upload.scopedKey(), a.Upload.layout, a.Upload.timestamp)
			manifest.text = a.Upload.text
			headers = append([]record.HeaderKV{{Key: IdempotencyHeader, Value: manifest.Header()}}, headers...)
		}
		out.Append(rec.Timestamp, rec.Key, rec.Value, headers)
	}
	if manifest == nil {
		return fmt.Errorf("%w: the batch does not match its manifest: %v", ErrInvalidAppend, reader.Err())
	}
	batch := out.Build(nil)
	h, err := record.ParseHeader(batch)
	if err == nil {
		a.Batch, a.Header, a.Upload = batch, h, manifest
	}
	return err
}
