package push

import (
	"bytes"
	"context"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
)

// startDecoded starts a request with the JSON of each delivery. Decoding can expand records beyond
// the room that they were acquired for, and those that no longer fit return to the queue.
func (d *dispatcher) startDecoded(ctx context.Context, p *partition, deliveries []queue.Delivery, roomBytes int, probe bool) {
	may := func(op auth.Operation, topic string) bool {
		return d.s.o.Security.AllowedQuietly(d.owner, op, auth.Resource{Type: auth.Topic, Name: topic})
	}
	decoder := d.s.o.Schemas.NewDecoder(ctx, schema.DecoderOptions{Topics: d.s.topics, May: may, Backoff: &d.s.schemaSync})
	for _, delivery := range deliveries {
		if roomBytes <= 0 {
			d.queueAck(ticketOf(p, &delivery), queue.Outcome{Action: queue.Return})
			continue
		}
		m := message{queue: d.queue, credentials: d.credentials, partition: p, Delivery: delivery}
		m.decoded = decoder.Value(p.topic, &m.Record)
		if d.expands = m.decoded.ID != 0 && len(m.decoded.JSON) > schema.LargeDocument; d.awaitsMemory() {
			d.queueAck(ticketOf(p, &delivery), queue.Outcome{Action: queue.Return})
			roomBytes = 0
			continue
		}
		if m.decoded.ID != 0 {
			m.decoded.JSON = bytes.Clone(m.decoded.JSON)
			m.Value = m.decoded.JSON
		}
		roomBytes -= size(&m.Record)
		d.start(ctx, m, probe)
	}
}

// awaitsMemory reports whether the queue must do without the one request that a full budget allows,
// which is meant for a record of the stored size.
func (d *dispatcher) awaitsMemory() bool {
	return d.expands && d.queue.Settings.Push.Decoded && d.s.budget.bytes.Load() >= maxBytes
}
