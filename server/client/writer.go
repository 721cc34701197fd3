package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	// batchRecords and batchBytes bound a batch. Nodes take as much by default; one
	// that was told to take less gets halves.
	batchRecords = 10_000
	batchBytes   = 1 << 20
	// manyRecords are worth a stream.
	manyRecords = 1000
	// fewRecords and fewBytes are what a run may begin with under an
	// Idempotency-Key. More needs a producer's name, which the cluster keeps for a
	// week: too much for "echo hello | chronik produce t" every second.
	fewRecords = 100
	fewBytes   = 128 << 10
	// staleTopic is how old the number of a topic's partitions may be, by which
	// keys are placed.
	staleTopic = 10 * time.Second
	// stickyBatches is how many batches without keys go to a partition before it
	// is the next one's turn.
	stickyBatches = 64
	// tryTime bounds one attempt, and tryRate the rate below which a network is
	// not a slow one but none.
	tryTime = 35 * time.Second
	tryRate = 8 << 10 // bytes per second
	// silence is how long a stream may go on without an answer.
	silence = 10 * time.Second
	// askTime bounds a question that a node answers from its memory.
	askTime = 10 * time.Second
)

// errTooLong refuses a record before it is sent.
var errTooLong = errors.New("the record is too large")

// Writer appends records to a topic: each once and, within a
// partition, in their order, whatever becomes of the nodes. A partition knows a
// repeat by the producer's sequence numbers.
//
// Many records go as a stream, which is fast and may break anywhere. What it did
// not answer goes in batches, one at a time and the same one again until it is
// answered.
//
// A Writer is not safe for concurrent use. [BatchProducer] is, and also collects the records.
type Writer struct {
	api         *Client
	retrier     *Retrier
	topic       string
	options     ProduceOptions
	attemptTime time.Duration // of a request, without the time for its bytes

	begun      bool
	producer   string // its name; empty as long as Idempotency-Keys do
	partitions int32  // 0: the topic does not exist yet
	most       int    // bytes of a record
	compacted  bool
	validated  bool // the topic checks records against a schema
	hash       record.Partitioner
	described  time.Time
	sticky     int32 // where records without a key go now
	batches    int   // that went there
	sequences  map[int32]*sequence
	size       batchSize
	entries    []entry // reused by Write
}

// sequence is where the writer stands in one partition.
type sequence struct {
	epoch, next int32
	used        time.Time
}

// forgotten is when a partition may not know the producer, not yet or no more.
// Then it takes any sequence number for the first one.
func (s *sequence) forgotten() bool { return time.Since(s.used) > DeduplicationTime/2 }

func (s *sequence) advance(count int) { s.next, s.used = advance(s.next, count), time.Now() }

// NewWriter returns a writer for a topic. Set o.Partition to -1 to choose partitions by key.
func NewWriter(r *Retrier, topic string, o ProduceOptions) *Writer {
	o.IdempotencyKey, o.Producer = "", nil // The writer sets them for each request.
	return &Writer{api: r.Client, retrier: r, topic: topic, options: o, attemptTime: tryTime, sticky: -1, sequences: map[int32]*sequence{}}
}

// Write appends records and returns how many of them, from the first on, are written. Without an error, that is all.
func (w *Writer) Write(ctx context.Context, records []OutRecord) (written int, err error) {
	w.entries = plainEntries(w.entries[:0], records)
	return w.write(ctx, w.entries)
}

// WriteBody appends one record with [Client.Append], once. Such records without a key stay in one partition.
func (w *Writer) WriteBody(ctx context.Context, r OutRecord, contentType string) (at Placed, err error) {
	o := w.options
	o.IdempotencyKey = rand.Text()
	if r.Key == nil && o.Partition < 0 {
		o.Partition = w.sticky
	}
	err = w.retrier.Do(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, w.attemptTimeFor([]entry{{OutRecord: &r}}))
		defer cancel()
		at, err = w.api.Append(ctx, w.topic, r, contentType, o)
		return err
	})
	if isCode(err, "record_too_large") {
		o.IdempotencyKey = "" // which takes some bytes; a single try needs none
		at, err = w.api.Append(ctx, w.topic, r, contentType, o)
	}
	if err == nil && r.Key == nil && o.Acks != "none" {
		w.sticky = at.Partition // the next one comes after it
	}
	return at, err
}

// WriteIf appends records of one key, once, as [KeyHandle.WriteBatchIf] does, and returns the position of the last.
func (w *Writer) WriteIf(ctx context.Context, lastOffset int64, records []OutRecord) (Placed, error) {
	return w.writeAtomic(ctx, &lastOffset, false, records)
}

// WriteLast is WriteIf for records that close the key's stream. If lastOffset is nil, the write has no condition.
func (w *Writer) WriteLast(ctx context.Context, lastOffset *int64, records []OutRecord) (Placed, error) {
	if len(records) == 0 {
		return Placed{}, errEmptyClose
	}
	return w.writeAtomic(ctx, lastOffset, true, records)
}

func (w *Writer) writeAtomic(ctx context.Context, lastOffset *int64, closes bool, records []OutRecord) (Placed, error) {
	if err := checkConditional(*cmp.Or(lastOffset, new(NoOffset)), len(records)); err != nil {
		return Placed{}, err
	}
	entries := plainEntries(nil, records)
	for i := range entries {
		entries[i].message = new(messageState)
	}
	o := w.options
	o.IdempotencyKey, o.expectKeyOffset, o.close = rand.Text(), lastOffset, closes
	_, err := w.send(ctx, entries, o)
	last := entries[len(entries)-1]
	last.fail(err)
	return last.message.placed, last.message.err
}

func (w *Writer) write(ctx context.Context, records []entry) (written int, err error) {
	if len(records) == 0 {
		return 0, nil
	}
	begun := w.begun
	w.begun = true
	if time.Since(w.described) > staleTopic {
		if err := w.describe(ctx); err != nil {
			return 0, err
		}
	}
	for ; w.partitions == 0; written++ {
		if written == len(records) {
			return written, nil
		}
		if err := w.create(ctx, records[written]); err != nil {
			return written, err
		}
	}
	fit, tooLong := w.fitting(ctx, records[written:])
	if len(fit) == 0 {
		return written, tooLong
	}
	if w.producer == "" && !w.nodePartitions() && (begun || !w.few(fit)) {
		w.producer = "chronik-produce-" + rand.Text()
	}
	n, err := w.spread(ctx, fit)
	if err == nil {
		err = tooLong
	}
	return written + n, err
}

// encodes reports whether the node encodes the records, so that their stored bytes are not known here.
func (w *Writer) encodes() bool { return w.options.Schema != 0 || w.options.KeySchema != 0 }

// nodePartitions reports whether only the node can choose the partitions, by the encoded keys.
// Sequence numbers need a partition, so such batches use Idempotency-Keys.
func (w *Writer) nodePartitions() bool { return w.options.KeySchema != 0 && w.options.Partition < 0 }

// few tells whether records may go under an Idempotency-Key, which takes some
// bytes of each.
func (w *Writer) few(records []entry) bool {
	const key = 200
	total := 0
	for i := range records {
		size := recordSize(records[i].OutRecord)
		if total += size; size+key > w.most || total > fewBytes {
			return false
		}
	}
	return len(records) <= fewRecords
}

// describe asks how many partitions the topic has, and what they take.
func (w *Writer) describe(ctx context.Context) error {
	var t Topic
	err := w.retrier.Do(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, askTime)
		defer cancel()
		t, err = w.api.Topic(ctx, w.topic)
		return err
	})
	if isCode(err, "unknown_topic") {
		w.partitions = 0
		return nil // the first record may create it
	}
	if err != nil {
		return err
	}
	w.partitions, w.most, w.described = t.Partitions, math.MaxInt, time.Now()
	w.validated = false
	if r := t.WriteRules; r != nil {
		w.hash, w.most, w.compacted = record.Partitioner(r.Partitioner), r.MaxMessageBytes, r.Compacted
		w.validated = r.Validated
	}
	for _, c := range t.EffectiveConfigs {
		switch n, err := strconv.Atoi(c.Value); {
		case c.Name == "cleanup.policy":
			w.compacted = strings.Contains(c.Value, "compact")
		case c.Name == "chronik.partitioner":
			w.hash = record.Partitioner(c.Value)
		case c.Name == "chronik.value.schema" && c.Value != "",
			strings.HasSuffix(c.Name, ".schema.validation") && strings.EqualFold(c.Value, "true"):
			w.validated = true
		case c.Name == "max.message.bytes" && err == nil:
			w.most = n
		}
	}
	return nil
}

// create writes a record to a topic that does not exist, if the node creates
// it: only then is it known where keys go.
func (w *Writer) create(ctx context.Context, r entry) error {
	o := w.options
	if o.Partition < 0 && r.Key == nil {
		o.Partition = 0
	}
	o.IdempotencyKey = rand.Text()
	at, err := w.send(ctx, []entry{r}, o)
	if isCode(err, "record_too_large") {
		o.IdempotencyKey = "" // which takes some bytes; a single try needs none
		at, err = w.api.writeEntries(ctx, w.topic, []entry{r}, o)
	}
	if err != nil {
		return ofRecord(err)
	}
	if r.Key == nil {
		w.sticky = at.Partition // what follows stays with it
	}
	return w.describe(ctx)
}

// fitting are the records before the first one that is too large, and what is
// wrong with that.
func (w *Writer) fitting(ctx context.Context, records []entry) ([]entry, error) {
	if w.encodes() {
		return records, nil
	}
	for i := range records {
		size := recordSize(records[i].OutRecord)
		if size > w.most { // or was, when the topic was last asked for
			if err := w.describe(ctx); err != nil {
				return records[:i], err
			}
		}
		if size > w.most {
			return records[:i], &recordError{fmt.Errorf("%w: it has %d bytes, but max.message.bytes of topic %s is %d",
				errTooLong, size, w.topic, w.most)}
		}
	}
	return records, nil
}

// recordSize is what the record takes in a batch of its own.
func recordSize(r *OutRecord) int {
	size := record.HeaderLen + record.RecordSize(r.Key, r.Value, nil)
	for _, h := range r.Headers {
		size += record.RecordSize([]byte(h.Name), h.Value, nil) - record.RecordSize(nil, nil, nil) + 2
	}
	return size
}

// spread sends records to their partitions, at the same time.
func (w *Writer) spread(ctx context.Context, records []entry) (int, error) {
	groups := w.group(records)
	var sending sync.WaitGroup
	for _, g := range groups {
		sending.Go(func() { g.written, g.err = w.deliver(ctx, g.partition, g.sequence, g.records) })
	}
	sending.Wait()
	first, total := len(records), 0
	var failure error
	for _, g := range groups {
		total += g.written
		if g.err != nil {
			blame(g.records[g.written:], g.err)
		}
		if g.err != nil && !IsRecordError(g.err) {
			w.restart(g.sequence)
		}
		if g.err != nil && g.index(g.written) < first {
			first, failure = g.index(g.written), g.err
		}
	}
	if after := total - first; failure != nil && after > 0 {
		failure = fmt.Errorf("%w\nlater records that were written to other partitions: %d", failure, after)
	}
	return first, failure
}

// restart follows a batch that may have used its sequence numbers. Other records with them would be dropped as duplicates.
func (w *Writer) restart(s *sequence) {
	w.described = time.Time{} // The topic may have changed.
	if s.epoch == math.MaxInt16 {
		w.producer = ""
		clear(w.sequences)
		return
	}
	*s = sequence{epoch: s.epoch + 1}
}

// partitionGroup is the records of a batch that go to one partition.
type partitionGroup struct {
	partition int32
	sequence  *sequence
	records   []entry
	indexes   []int // of the records in the batch; nil: the group is the batch
	written   int
	err       error
}

func (g *partitionGroup) index(i int) int {
	if g.indexes == nil {
		return i
	}
	return g.indexes[i]
}

func (w *Writer) group(records []entry) []*partitionGroup {
	if w.options.Partition >= 0 || w.partitions == 1 {
		return []*partitionGroup{w.newGroup(max(w.options.Partition, 0), records)}
	}
	sticky := w.stick()
	var groups []*partitionGroup
	byPartition := make(map[int32]*partitionGroup)
	for i := range records {
		p := sticky
		if key := records[i].Key; key != nil && w.nodePartitions() {
			p = -1
		} else if key != nil {
			p = w.hash.Partition(key, w.partitions)
		}
		g := byPartition[p]
		if g == nil {
			g = w.newGroup(p, nil)
			byPartition[p], groups = g, append(groups, g)
		}
		g.records, g.indexes = append(g.records, records[i]), append(g.indexes, i)
	}
	return groups
}

func (w *Writer) newGroup(p int32, records []entry) *partitionGroup {
	s := w.sequences[p]
	if s == nil {
		s = new(sequence)
		w.sequences[p] = s
	}
	return &partitionGroup{partition: p, sequence: s, records: records}
}

// stick is the partition of records without a key: for short runs of one
// machine the same, so that they stay in order.
func (w *Writer) stick() int32 {
	if w.sticky < 0 {
		host, err := os.Hostname()
		if err != nil {
			host = w.producer // any will do
		}
		w.sticky = record.PartitionForKey([]byte(host), w.partitions)
	}
	if w.batches++; w.batches > stickyBatches {
		w.batches, w.sticky = 1, w.sticky+1
	}
	w.sticky %= w.partitions
	return w.sticky
}

// deliver writes the records of one partition.
func (w *Writer) deliver(ctx context.Context, p int32, s *sequence, records []entry) (written int, err error) {
	if w.producer != "" && s.forgotten() {
		// Of several appends a later one could be taken for the first.
		if written, err = w.batch(ctx, p, s, records[:1]); err != nil {
			return written, err
		}
	}
	if len(records) >= manyRecords && records[0].message == nil && w.harmless(records) {
		n, err := w.stream(ctx, p, s, records[written:])
		written += n
		if err != nil {
			return written, err
		}
	}
	for written < len(records) {
		n, err := w.batch(ctx, p, s, firstBatch(records[written:], w.size.limit()))
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// harmless tells whether no node will refuse one of the records: a stream would
// go on after it.
func (w *Writer) harmless(records []entry) bool {
	const surely = 1 << 10 // bytes of a key that every node takes
	return !w.compacted && !w.validated && w.options.TTL == 0 && !w.encodes() &&
		!slices.ContainsFunc(records, func(r entry) bool { return len(r.Key) > surely })
}

// stream sends records in one request that is answered while it is sent, and
// returns how many, from the first on, are written for certain. Fewer than all are
// no error: there is a node for the rest.
func (w *Writer) stream(ctx context.Context, p int32, s *sequence, records []entry) (int, error) {
	o, at := w.options, w.api.Server()
	o.Partition, o.Producer = p, &Producer{Name: w.producer, Epoch: s.epoch, Seq: s.next}
	sending, cancel := context.WithCancel(w.retrier.attemptContext(ctx))
	defer cancel()
	stream, err := w.api.Stream(sending, w.topic, o)
	if err != nil {
		return 0, err
	}
	var watching sync.WaitGroup
	watching.Go(func() { cancelSilent(sending, cancel, stream) })
	for i := range records {
		if stream.Append(*records[i].OutRecord) != nil {
			break
		}
	}
	err = stream.Close() // whatever broke it, the rest goes in batches, which tell
	cancel()
	watching.Wait()
	written := int(stream.Acknowledged())
	s.advance(written)
	if written == len(records) || overQuota(err) {
		return written, nil
	}
	return written, w.retrier.Do(ctx, func(ctx context.Context) error { return w.retrier.turn(ctx, at) })
}

// cancelSilent cancels a stream that is answered no more, as by a node that hangs.
func cancelSilent(ctx context.Context, cancel func(), stream *Stream) {
	look := time.NewTicker(silence)
	defer look.Stop()
	for before := int64(-1); ; {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
		now := stream.Acknowledged()
		if now == before {
			cancel()
			return
		}
		before = now
	}
}

// firstBatch are the records that go in one batch.
func firstBatch(records []entry, limit int) []entry {
	size := 0
	for i := range records {
		size += len(records[i].Key) + len(records[i].Value)
		if i == batchRecords || i > 0 && size > limit {
			return records[:i]
		}
	}
	return records
}

// attemptTimeFor is how long one request with the records may take.
func (w *Writer) attemptTimeFor(records []entry) time.Duration {
	return w.attemptTime + time.Duration(payloadBytes(records)/tryRate)*time.Second
}

func payloadBytes(records []entry) (size int) {
	for i := range records {
		size += len(records[i].Key) + len(records[i].Value)
	}
	return size
}

// batch writes records in one request, again until it is answered. Where a node
// refuses it for one of them, halves tell which.
func (w *Writer) batch(ctx context.Context, p int32, s *sequence, records []entry) (int, error) {
	o := w.options
	o.Partition = p
	plain := records[0].message == nil
	if w.producer == "" {
		o.IdempotencyKey = rand.Text()
	} else {
		o.Producer = &Producer{Name: w.producer, Epoch: s.epoch, Seq: s.next}
	}
	_, err := w.send(ctx, records, o)
	if plain && o.Producer == nil && isCode(err, "stream_closed") { // The other records are stored, and a retry tells which.
		records = withResults(records)
		_, err = w.send(ctx, records, o)
	}
	if isCode(err, "duplicate_sequence") && (len(records) == 1 || w.hasLast(ctx, records, o)) {
		err = nil
		markDuplicates(records, p)
	}
	gap := isCode(err, "sequence_gap")
	switch {
	case err == nil && o.Producer == nil:
		return len(records), nil
	case err == nil:
		s.advance(len(records))
		return len(records), nil
	case len(records) == 1 && gap && s.next > 0 && s.epoch < math.MaxInt16:
		// The partition has lost records that it had acknowledged, as it may with
		// acks=leader. A new epoch counts anew.
		s.epoch, s.next = s.epoch+1, 0
		return w.batch(ctx, p, s, records)
	case o.Producer == nil && slices.ContainsFunc(records, entry.stored):
		// Halves would get new idempotency keys, and store these records again.
		n, err := slices.IndexFunc(records, func(r entry) bool { return !r.stored() }), ofRecord(err)
		if plain && slices.ContainsFunc(records[n:], entry.stored) {
			err = fmt.Errorf("%w\nlater records were written too", err)
		}
		return n, err
	case len(records) > 1 && (gap || isCode(err, "duplicate_sequence") || IsRecordError(ofRecord(err))):
		half := len(records) / 2
		n, err := w.batch(ctx, p, s, records[:half])
		if err != nil {
			return n, err
		}
		m, err := w.batch(ctx, p, s, records[half:])
		return n + m, err
	}
	return 0, ofRecord(err)
}

// hasLast finds out whether a batch, of which the node remembers that it had its
// numbers but not where they went, is there to its last record: that is taken
// only behind all the others.
func (w *Writer) hasLast(ctx context.Context, records []entry, o ProduceOptions) bool {
	last := *o.Producer
	last.Seq = advance(last.Seq, len(records)-1)
	o.Producer = &last
	_, err := w.send(ctx, records[len(records)-1:], o)
	return err == nil || isCode(err, "duplicate_sequence")
}

// advance wraps as the partitions' numbers do.
func advance(seq int32, count int) int32 { return int32((int64(seq) + int64(count)) & math.MaxInt32) }

// send makes one request, as often as it takes.
func (w *Writer) send(
	ctx context.Context, records []entry, o ProduceOptions,
) (at Placed, err error) {
	most, throttled := w.attemptTimeFor(records), false
	err = w.retrier.Do(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, most)
		defer cancel()
		at, err = w.api.writeEntries(ctx, w.topic, records, o)
		throttled = throttled || overByteQuota(err)
		return err
	})
	w.size.observe(payloadBytes(records), throttled)
	return at, err
}

// recordError is the fault of the first record that was not written.
type recordError struct{ error }

func (e *recordError) Unwrap() error { return e.error }

// IsRecordError reports whether [Writer.Write] failed because of the first record that it did not write.
func IsRecordError(err error) bool {
	var e *recordError
	return errors.As(err, &e)
}

// ofRecord marks what a node has against a record, and not against the request.
func ofRecord(err error) error {
	var problem *Problem
	if !errors.As(err, &problem) {
		return err
	}
	switch problem.Code {
	case "record_too_large", "body_too_large", "invalid_field", "invalid_schema", "stream_closed":
		detail := strings.TrimPrefix(problem.Detail, "records[0]")
		problem.Detail = strings.TrimLeft(detail, ".: ") // a record's place in a request says nothing here
		return &recordError{err}
	case "bad_request":
		if strings.HasPrefix(problem.Detail, "records[") { // for example, a timestamp outside the topic's range
			return &recordError{err}
		}
	case "":
		if problem.Status == http.StatusRequestEntityTooLarge {
			problem.Detail = "a proxy rejects the request as too large; raise its limit (client_max_body_size in nginx)"
			return &recordError{err}
		}
	}
	return err
}
