package model

import (
	"context"
	"fmt"
	"maps"
	"net/http/httptest"
	"sync"
)

const (
	// growing gets partitions while every kind of reader follows it from its end.
	growing           = "growing"
	growingPath       = "/v1/topics/" + growing
	growingPartitions = 5
	// oldValue is in each partition before the readers start.
	oldValue = "old"
)

// growthModel requires each reader to get every record that is acknowledged after its start, and no earlier one.
type growthModel struct {
	endpoint   *httptest.Server // of the webhook
	readers    []growthReader
	partitions int32 // known to exist; only the writer uses it

	mu        sync.Mutex
	written   map[string]int32   // the partition of each value
	delivered map[[2]string]bool // reader and value
}

// growthReader is one kind of reader. Only one goroutine at a time uses it.
type growthReader struct {
	name string
	// read continues for a moment. The first success fixes the reader's start.
	read func(ctx context.Context, node int32) ([]feedRecord, error)
	// absent is set if it reads only before and after the faults.
	absent bool
	// started is set if its start is fixed without a read.
	started bool
	close   func() // may be nil
}

func (r *run) noteGrowthDelivery(reader, value string) {
	if value == oldValue {
		r.violate("delivered from before its start: %s got an old record of %s", reader, growing)
	}
	r.growth.mu.Lock()
	defer r.growth.mu.Unlock()
	r.growth.delivered[[2]string{reader, value}] = true
}

func (r *run) readGrowing(ctx context.Context, reader growthReader, node int32) error {
	records, err := reader.read(ctx, node)
	for _, record := range records {
		r.noteGrowthDelivery(reader.name, record.Value)
	}
	return err
}

// startGrowthReaders adds a partition first, because that one must not count as newer than the readers.
func (r *run) startGrowthReaders() {
	w := r.newWorker("growth-start", 0)
	r.await(growing+" has grown", func() error { return w.growTo(r.ctx, 2) })
	for p := range r.growth.partitions {
		r.await("an old record is written", func() error {
			return r.cluster.send(r.ctx, 1, "POST "+partitionID{growing, p}.path()+"/records", oldValue).err()
		})
	}
	r.growth.readers = r.newGrowthReaders()
	for _, reader := range r.growth.readers {
		if !reader.started {
			r.await(reader.name+" has started", func() error { return r.readGrowing(r.ctx, reader, 1) })
		}
	}
}

func (w *worker) growTo(ctx context.Context, count int32) error {
	node := w.anyNode()
	res := w.cluster.send(ctx, node, "POST "+growingPath+"/partitions", toJSON(object{"count": count}), jsonType)
	var topic struct{ Partitions int32 } // an earlier attempt may have succeeded
	if !res.ok() && (w.cluster.send(ctx, node, "GET "+growingPath, "").decode(&topic) != nil || topic.Partitions < count) {
		return res.err()
	}
	w.growth.partitions = count
	return nil
}

func (w *worker) writeGrowing(ctx context.Context, p int32) error {
	value := w.newValue()
	if err := w.cluster.send(ctx, w.anyNode(), "POST "+partitionID{growing, p}.path()+"/records", value).err(); err != nil {
		return err
	}
	w.growth.mu.Lock()
	defer w.growth.mu.Unlock()
	w.growth.written[value] = p
	return nil
}

// growthClients runs the readers, adds partitions and writes to them. Faults make any of these requests fail.
func growthClients(w *worker) {
	for i, reader := range w.growth.readers {
		rw := w.newWorker("growth-reader", i)
		w.workers.Go(func() {
			for !reader.absent && rw.next(400) {
				_ = w.readGrowing(w.active, reader, rw.anyNode())
			}
		})
	}
	for w.next(120) {
		count := w.growth.partitions
		p := w.rng.Int32N(count)
		if count < growingPartitions && w.chance(0.1) && w.growTo(w.active, count+1) == nil {
			p = count
		}
		_ = w.writeGrowing(w.active, p)
	}
}

// verifyGrowth adds the remaining partitions, and lets each reader catch up.
func (r *run) verifyGrowth() {
	if !r.uses("growth") {
		return
	}
	w, m := r.newWorker("growth-end", 0), &r.growth
	r.note("%s has grown to %d partitions during the faults", growing, m.partitions)
	r.await(growing+" has all partitions", func() error { return w.growTo(r.ctx, growingPartitions) })
	for p := range m.partitions {
		r.await("a last record is written", func() error { return w.writeGrowing(r.ctx, p) })
	}
	for _, reader := range m.readers {
		r.await(reader.name+" has read "+growing, func() error {
			err := r.readGrowing(r.ctx, reader, w.anyNode())
			if missing := m.missing(reader.name); len(missing) > 0 {
				return fmt.Errorf("incomplete reader: it lacks these values, with their partitions: %v; last error: %v", missing, err)
			}
			return nil
		})
		if reader.close != nil {
			reader.close()
		}
	}
}

func (m *growthModel) missing(reader string) map[string]int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	missing := maps.Clone(m.written)
	maps.DeleteFunc(missing, func(value string, _ int32) bool { return m.delivered[[2]string{reader, value}] })
	return missing
}
