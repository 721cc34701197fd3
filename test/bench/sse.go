package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Readers of the sse workload. A short run has a fifth of many.
const (
	fewReaders  = 500
	manyReaders = 5000
)

func sseGoals() []goal {
	rate := func(what, name string, want float64) goal {
		metric := "sse " + name
		return goal{id: "sse", what: what, over: metric + " /s", under: metric + " broadcast /s", want: want, unit: "deliveries/s"}
	}
	memory := func(what, name string, want float64) goal {
		metric := "sse " + name + " bytes/reader"
		return goal{id: "sse", what: what, over: metric, want: want, atMost: true, scale: 1e-3, factor: 1e-3, unit: "KB"}
	}
	return []goal{
		{id: "sse", what: "500 SSE readers: CPU per delivery, 100 partitions over one",
			over: "sse few wide cpu", under: "sse few narrow cpu", want: 1.5, atMost: true, scale: 1e6, unit: "µs"},
		rate("5,000 SSE readers (short: 1,000), over net/http that broadcasts prepared bytes", "narrow", 0.8),
		rate("… 100 partitions", "wide", 0),
		rate("… 10 records per event", "batches", 0),
		memory("memory per SSE reader, KB", "narrow", 40),
		memory("… 100 partitions", "wide", 0),
	}
}

// sseTopic is a topic with live readers.
type sseTopic struct {
	name                string
	partitions, records int // records per write
}

// audience is a number of readers, and the writes that they receive.
type audience struct {
	server  *process
	path    string
	readers int
	records int // per write
	publish func(i int) error
	// measuresMemory is set if the server has had no readers before the first round.
	measuresMemory bool
}

// eventStreams measures live readers. Each write follows when all readers have the previous one,
// so a server cannot save work by combining events. The limit sends the same bytes as the node.
func (b *bench) eventStreams(ctx context.Context, _ servers) error {
	many := manyReaders
	if b.short {
		many /= 5
	}
	narrow, wide, batches := sseTopic{"narrow", 1, 1}, sseTopic{"wide", 100, 1}, sseTopic{"batches", 1, 10}
	limit, err := b.startSelf(ctx, "broadcast", "-http")
	if err != nil {
		return err
	}
	defer limit.kill()
	nodes := make(map[sseTopic]*process) // a new process for each, whose growth is the readers' memory
	for _, t := range []sseTopic{narrow, wide, batches} {
		if nodes[t], err = b.startNode(ctx, "sse-"+t.name); err != nil {
			return err
		}
		defer nodes[t].kill()
		if err := createTopic(ctx, nodes[t].address, t.name, t.partitions); err != nil {
			return err
		}
	}
	for range b.rounds {
		for _, t := range []sseTopic{narrow, wide, batches} {
			a := t.audience(ctx, nodes[t], many)
			a.measuresMemory = true
			event, err := b.deliver("sse "+t.name, a)
			if err != nil {
				return err
			}
			a.server, a.path, a.measuresMemory = limit, "/events", t == narrow
			a.publish = func(int) error { return post(ctx, limit, "/events", "text/plain", event) }
			if _, err := b.deliver("sse "+t.name+" broadcast", a); err != nil {
				return err
			}
		}
		for _, t := range []sseTopic{narrow, wide} {
			if _, err := b.deliver("sse few "+t.name, t.audience(ctx, nodes[t], fewReaders)); err != nil {
				return err
			}
		}
	}
	return nil
}

// audience writes records of about 250 bytes of JSON to each partition in turn.
func (t sseTopic) audience(ctx context.Context, node *process, readers int) audience {
	record := `{"json":{"id":"ord-1` + sseMarker + `","customer":{"id":"c17","city":"Bern"},"items":[` +
		strings.Repeat(`{"sku":"SKU-1234","qty":2,"price":9.5},`, 4) + `{"sku":"SKU-5678","qty":1,"price":19.5}]}}`
	body := []byte(`{"records":[` + strings.Repeat(record+",", t.records-1) + record + `]}`)
	path := "/v1/topics/" + t.name + "/records?from=latest&format=sse"
	return audience{server: node, path: path, readers: readers, records: t.records, publish: func(i int) error {
		return post(ctx, node, fmt.Sprintf("/v1/topics/%s/batches?partition=%d", t.name, i%t.partitions), "application/json", body)
	}}
}

// warmUp serves two readers, so that the program's pages and the log's buffers do not count as
// memory of the readers.
func (a audience) warmUp() error {
	readers, err := openReaders(a.server.address, a.path, 2)
	if err != nil {
		return err
	}
	defer readers.close()
	if err := a.publish(0); err != nil {
		return err
	}
	return readers.await(a.records)
}

// deliver notes the rate and CPU time of deliveries, and returns the last event.
func (b *bench) deliver(metric string, a audience) (event []byte, err error) {
	if err := a.warmUp(); err != nil {
		return nil, fmt.Errorf("%s: %w", metric, err)
	}
	memory := residentBytes(a.server.PID())
	readers, err := openReaders(a.server.address, a.path, a.readers)
	if err != nil {
		return nil, err
	}
	defer readers.close()
	writes := 0
	deliverFor := func(length time.Duration) (deliveries float64, err error) {
		for end := time.Now().Add(length); err == nil && time.Now().Before(end); writes++ {
			// The response may come after the first deliveries, which must not wait for it.
			published := make(chan error, 1)
			go func() { published <- a.publish(writes) }()
			err = readers.await(a.records)
			if failed := <-published; failed != nil {
				err = failed
			}
			deliveries += float64(a.readers * a.records)
		}
		return deliveries, err
	}
	if _, err := deliverFor(b.warmup / 10); err != nil {
		return nil, fmt.Errorf("%s: %w", metric, err)
	}
	begin, cpu := time.Now(), a.server.cpu()
	deliveries, err := deliverFor(b.length / 7)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", metric, err)
	}
	b.add(metric+" /s", deliveries/time.Since(begin).Seconds())
	b.add(metric+" cpu", (a.server.cpu()-cpu)/deliveries)
	if a.measuresMemory && b.series[metric+" bytes/reader"] == nil {
		b.add(metric+" bytes/reader", float64(residentBytes(a.server.PID())-memory)/float64(a.readers))
	}
	return readers.lastEvent()
}
