package client

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// entry is a record of a batch. Either all entries of a batch have a message, or none.
type entry struct {
	*OutRecord
	message *messageState
}

// messageState is what a Message needs beyond its record, and its result over all attempts.
type messageState struct {
	fields   []byte // further JSON fields, each after a comma
	placed   Placed
	stored   bool
	unknown  bool     // an attempt may have stored it
	rejected *Problem // by the latest response
	err      error    // final
}

func plainEntries(dst []entry, records []OutRecord) []entry {
	dst = slices.Grow(dst, len(records))
	for i := range records {
		dst = append(dst, entry{OutRecord: &records[i]})
	}
	return dst
}

// withResults returns a copy of plain entries that notes the result of each.
func withResults(records []entry) []entry {
	records = slices.Clone(records)
	for i := range records {
		records[i].message = new(messageState)
	}
	return records
}

func (a *App) entry(topic string, m Message) (entry, error) {
	if m.IdempotencyKey != "" {
		return entry{}, fmt.Errorf("%w: Message.IdempotencyKey applies only to single writes; a Batch has its own", ErrArgument)
	}
	if m.TTL != 0 || m.Close {
		return entry{}, fmt.Errorf("%w: Message.TTL and Close apply only to single writes; for several, use WriteBatch with Batch.TTL or Close", ErrArgument)
	}
	r, err := a.encode(topic, &m)
	if m.ContentType != "" {
		r.Headers = append(slices.DeleteFunc(r.Headers, named("content-type")), Header{"content-type", []byte(m.ContentType)})
	}
	var fields []byte
	if m.Partition != nil {
		fields = fmt.Appendf(fields, `,"partition":%d`, *m.Partition)
	}
	if !m.Timestamp.IsZero() {
		fields = fmt.Appendf(fields, `,"timestamp":%d`, m.Timestamp.UnixMilli())
	}
	if m.Delay > 0 {
		fields = fmt.Appendf(fields, `,"delay":"%dms"`, m.Delay.Milliseconds())
	}
	if !m.DeliverAt.IsZero() {
		fields = fmt.Appendf(fields, `,"deliver_at":%q`, m.DeliverAt.UTC().Format(time.RFC3339Nano))
	}
	return entry{&r, &messageState{fields: fields}}, err
}

func (e entry) stored() bool { return e.message != nil && e.message.stored }

func (e entry) settled() bool { return e.message.stored || e.message.err != nil }

// fail sets the result of a message that has none.
func (e entry) fail(err error) {
	if e.message == nil || e.settled() {
		return
	}
	if e.message.unknown {
		err = withUnknownOutcome(err)
	}
	e.message.err = err
}

// blame fails the first record if it has caused err, and otherwise all of them.
func blame(records []entry, err error) {
	if IsRecordError(err) {
		records = records[:1]
	}
	for _, e := range records {
		e.fail(err)
	}
}

// markDuplicates notes that a partition has the records, although it no longer knows their offsets.
func markDuplicates(records []entry, partition int32) {
	for _, e := range records {
		if e.message != nil && !e.message.stored {
			e.message.stored, e.message.placed = true, Placed{Partition: partition, Offset: -1, Duplicate: true}
		}
	}
}

// writeEntries is AppendBatch that also notes the result of each message. It prefers to return a temporary error.
func (c *Client) writeEntries(ctx context.Context, topic string, records []entry, o ProduceOptions) (Placed, error) {
	body := appendEntries(nil, "records", records)
	if records[0].message == nil {
		return c.postBatch(ctx, topic, body, o)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	o.name(header)
	setTraceHeaders(ctx, header)
	var response struct {
		Results []struct {
			Placed
			Error *Problem
		}
	}
	err := c.exchange(ctx, http.MethodPost, Path("topics", topic, "batches")+"?"+o.query().Encode(), header, bytes.NewReader(body), &response)
	if err == nil && len(response.Results) != len(records) {
		err = fmt.Errorf("the response has %d results for %d records", len(response.Results), len(records))
	}
	unknown := mayBeApplied(err)
	var temporary, permanent error
	for i, e := range records {
		switch m := e.message; {
		case m.stored:
		case err != nil:
			m.unknown, permanent = m.unknown || unknown, err
		case response.Results[i].Error == nil:
			m.stored, m.placed = true, response.Results[i].Placed
		default:
			m.rejected = response.Results[i].Error
			m.unknown = m.unknown || mayBeApplied(m.rejected)
			if m.rejected.Retryable {
				temporary = m.rejected
			} else if permanent == nil {
				permanent = m.rejected
			}
		}
	}
	return records[0].message.placed, cmp.Or(temporary, permanent)
}
