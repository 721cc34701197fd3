package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// round runs every workload once, servers and limits in turn.
func (b *bench) round(ctx context.Context, s servers) error {
	for _, w := range []workload{
		{"disk", b.disk}, {"write", b.singleWrites}, {"batch", b.batchWrites}, {"latency", b.writeLatency},
		{"read", b.catchUpReads}, {"wide", b.wideWrites},
	} {
		needed := w.name == "disk" || w.name == "batch" && b.wanted("read") // The reads need the records of the batches.
		if !needed && !b.wanted(w.name) {
			continue
		}
		if err := w.run(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

func (b *bench) disk(context.Context, servers) error {
	for _, size := range []int{4 << 10, 64 << 10, 2 * batchRecords * largeValue, 1 << 20} {
		d, err := measureDisk(b.dir, size, b.length/3)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("disk %dK", size>>10)
		b.add(name+" p50", float64(d.p50))
		b.add(name+" bytes/s", d.bytes)
		b.add(name+" syncs/s", d.perSecond)
	}
	turn, err := measureTurns(b.dir)
	b.add("disk 8K after 1 ms of work p50", float64(turn))
	return err
}

// load runs the HTTP generator against p and notes rate, latency and CPU.
func (b *bench) load(ctx context.Context, metric string, p *process, plan loadPlan) error {
	plan.Address, plan.Warmup, plan.Duration = p.address, b.warmup, b.length
	var r loadResult
	cpu := p.cpu()
	if err := child(ctx, &r, plan.args()...); err != nil {
		return fmt.Errorf("%s: %w: %s", metric, err, p.Tail())
	}
	if r.Errors > 0 || r.Requests == 0 {
		return fmt.Errorf("%s: %d of %d requests failed: %s", metric, r.Errors, r.Errors+r.Requests, r.First)
	}
	b.note(metric, r, p.cpu()-cpu)
	return nil
}

// natsLoad runs the NATS generator.
func (b *bench) natsLoad(ctx context.Context, metric string, p *process, plan natsPlan) error {
	plan.url, plan.warmup, plan.duration = "nats://"+p.address, b.warmup, b.length
	var r loadResult
	cpu := p.cpu()
	if err := child(ctx, &r, plan.args()...); err != nil {
		return fmt.Errorf("%s: %w", metric, err)
	}
	b.note(metric, r, p.cpu()-cpu)
	return nil
}

// note keeps what a generator measured. The server's CPU seconds are of warm-up
// and measurement together.
func (b *bench) note(metric string, r loadResult, cpu float64) {
	b.add(metric+" /s", r.rate())
	b.add(metric+" p50", float64(r.P50))
	b.add(metric+" p99", float64(r.P99))
	if r.Requests > 0 {
		b.add(metric+" cpu", cpu/(r.rate()*(b.warmup+b.length).Seconds()))
	}
}

func (b *bench) singleWrites(ctx context.Context, s servers) error {
	plan := loadPlan{Connections: connections, Path: "/v1/topics/w1/records", BodyFile: b.file("one")}
	if err := b.load(ctx, "write noop", s.noop, plan); err != nil {
		return err
	}
	if err := b.load(ctx, "write chronik", s.narrow, plan); err != nil {
		return err
	}
	peer := natsPlan{action: "sync", clients: connections, size: smallValue}
	if err := b.natsLoad(ctx, "write nats always", s.always, peer); err != nil {
		return err
	}
	if err := b.natsLoad(ctx, "write nats default", s.lazy, peer); err != nil || s.redis == nil {
		return err
	}
	plan.Redis = "w1"
	return b.load(ctx, "write redis", s.redis, plan)
}

func (b *bench) batchWrites(ctx context.Context, s servers) error {
	plan := loadPlan{Connections: natsClients, Type: batchType}
	plan.Path, plan.BodyFile = "/v1/topics/w2/batches?partition=0", b.file("large")
	if err := b.load(ctx, "batch chronik 1 KB", s.narrow, plan); err != nil {
		return err
	}
	if err := b.diskAfterLoad(2 * batchRecords * largeValue); err != nil {
		return err
	}
	// As many bytes in a cycle as the yardstick writes in a sync.
	plan.Connections = 16
	if err := b.load(ctx, "batch chronik 1 KB 16", s.narrow, plan); err != nil {
		return err
	}
	if err := b.diskAfterLoad(1 << 20); err != nil {
		return err
	}
	plan.Path, plan.BodyFile, plan.Connections = "/v1/topics/w2small/batches?partition=0", b.file("small"), 16
	if err := b.load(ctx, "batch chronik 100 B", s.narrow, plan); err != nil {
		return err
	}
	peer := natsPlan{action: "async", clients: natsClients, size: largeValue}
	if b.sampled { // Each acknowledgment takes about half of so short a round, so most of them would not count.
		b.skip("batch (NATS sync always)")
	} else if err := b.natsLoad(ctx, "batch nats always", s.always, peer); err != nil {
		return err
	}
	return b.natsLoad(ctx, "batch nats default", s.lazy, peer)
}

// diskAfterLoad measures the disk under the conditions of a growing log. The "disk"
// workload reuses the page cache and blocks of the file that it has just removed, which
// can be twice as fast in a virtual machine. After a load, none of those are left.
func (b *bench) diskAfterLoad(size int) error {
	unix.Sync() // the node's unsynced segments would be written meanwhile
	d, err := measureDisk(b.dir, size, b.length/3)
	b.add(fmt.Sprintf("disk %dK after load bytes/s", size>>10), d.bytes)
	return err
}

func (b *bench) writeLatency(ctx context.Context, s servers) error {
	plan := loadPlan{Connections: 16, Path: "/v1/topics/w4/records", BodyFile: b.file("one"), Rate: openLoopRate}
	if err := b.load(ctx, "latency chronik", s.narrow, plan); err != nil {
		return err
	}
	peer := natsPlan{action: "sync", clients: 16, size: smallValue, rate: openLoopRate}
	if err := b.natsLoad(ctx, "latency nats always", s.always, peer); err != nil {
		return err
	}
	return b.natsLoad(ctx, "latency nats default", s.lazy, peer)
}

// catchUpReads reads what the batch workload has written, from the newest gigabyte on, so that the page
// cache has it.
func (b *bench) catchUpReads(ctx context.Context, s servers) error {
	for _, topic := range []struct {
		name, metric string
		newest       int64 // records
	}{{"w2", "read 1 KB", 1 << 20}, {"w2small", "read 100 B", 5 << 20}} {
		r, err := readTopic(ctx, s.narrow.address, topic.name, topic.newest)
		if err != nil {
			return err
		}
		b.add(topic.metric+" bytes/s", float64(r.bytes)/r.seconds)
		b.add(topic.metric+" records/s", float64(r.records)/r.seconds)
	}
	var r loadResult
	peer := natsPlan{url: "nats://" + s.lazy.address, action: "consume", clients: 1, count: 1 << 20, duration: b.length}
	if err := child(ctx, &r, peer.args()...); err != nil {
		return err
	}
	b.add("read nats records/s", r.rate())
	return nil
}

func (b *bench) wideWrites(ctx context.Context, s servers) error {
	plan := loadPlan{
		Connections: connections, Path: "/v1/topics/w6/records?partition={}", Modulo: manyParts, BodyFile: b.file("one"),
	}
	if err := b.load(ctx, "wide chronik", s.wide, plan); err != nil {
		return err
	}
	plan.Modulo = 1
	return b.load(ctx, "wide one", s.wide, plan)
}

// batchType is the media type of record batches.
const batchType = "application/vnd.kafka.recordbatch.v2"

func createTopic(ctx context.Context, address, name string, partitions int) error {
	return createReplicated(ctx, address, name, partitions, 1)
}

func createReplicated(ctx context.Context, address, name string, partitions, replicas int) error {
	body := fmt.Sprintf(`{"name":%q,"partitions":%d,"replication_factor":%d}`, name, partitions, replicas)
	_, err := send(ctx, http.MethodPost, "http://"+address+"/v1/topics", "application/json", []byte(body))
	return err
}

// partitionInfo is what is needed of a partition's description.
type partitionInfo struct {
	Start int64 `json:"log_start_offset"`
	High  int64 `json:"high_watermark"`
}

func describe(ctx context.Context, address, topic string, partition int) (partitionInfo, error) {
	var info partitionInfo
	err := getJSON(ctx, fmt.Sprintf("http://%s/v1/topics/%s/partitions/%d", address, topic, partition), &info)
	return info, err
}

// readResult is what a catch-up read moved.
type readResult struct {
	bytes, records int64
	seconds        float64
}

// readTopic reads the newest records of partition 0 as record batches over one
// connection. Records are counted by their offsets, not decoded.
func readTopic(ctx context.Context, address, topic string, newest int64) (readResult, error) {
	info, err := describe(ctx, address, topic, 0)
	if err != nil {
		return readResult{}, err
	}
	first := max(info.Start, info.High-newest)
	buffer := make([]byte, 1<<20)
	var r readResult
	begin := time.Now()
	for offset := first; offset < info.High; {
		url := fmt.Sprintf("http://%s/v1/topics/%s/partitions/0/records?offset=%d&max_bytes=%d",
			address, topic, offset, readMaxBytes)
		n, next, err := readOnce(ctx, url, buffer)
		if err != nil {
			return r, err
		}
		if next <= offset {
			return r, fmt.Errorf("no progress at offset %d of %s", offset, topic)
		}
		r.bytes += n
		offset = next
	}
	r.records, r.seconds = info.High-first, time.Since(begin).Seconds()
	return r, nil
}

func readOnce(ctx context.Context, url string, buffer []byte) (n, next int64, err error) {
	return readInto(ctx, url, buffer, io.Discard)
}

func readInto(ctx context.Context, url string, buffer []byte, to io.Writer) (n, next int64, err error) {
	resp, err := httpcall.Get(ctx, http.DefaultClient, url, "Accept: "+batchType)
	if err != nil {
		return 0, 0, err
	}
	defer resp.Body.Close()
	for {
		m, err := resp.Body.Read(buffer)
		n += int64(m)
		if _, err := to.Write(buffer[:m]); err != nil {
			return n, 0, err
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return n, 0, err
		}
	}
	// Where an answer ends is known when it has ended: it may be a trailer.
	next, err = strconv.ParseInt(resp.Header.Get("Log-Next-Offset")+resp.Trailer.Get("Log-Next-Offset"), 10, 64)
	return n, next, err
}

func dialable(address string) error {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}
