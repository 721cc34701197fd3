package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// Sizes of the search workload.
const (
	orderBytes = 3000
	orderScans = 4 // as many as a node allows
	noOrder    = "o-none"
	// searchTimes is how often a round measures the CPU of a search, which is over soon.
	searchTimes = 5
)

// searches looks in a topic of orders for one that isn't there, beside grep over the
// same segments. CPU seconds are compared, so that it doesn't matter how many
// cores the node takes. The second topic is compressed: there the limit is
// unpacking it. Then others write while four such searches run.
func (b *bench) searches(ctx context.Context, s servers) error {
	if known, err := searches(ctx, s.narrow); err != nil || !known {
		b.say("search is skipped: this node knows no where=")
		return err
	}
	plain, err := b.startOrders(ctx, "orders", "producer")
	if err != nil {
		return err
	}
	defer plain.kill()
	packed, err := b.startOrders(ctx, "packed", "zstd")
	if err != nil {
		return err
	}
	defer packed.kill()
	batches, err := b.download(ctx, packed)
	if err != nil {
		return err
	}
	for range b.rounds {
		for range searchTimes {
			for _, measure := range []struct {
				metric string
				run    func() (float64, int64, error) // CPU seconds, bytes
			}{
				{"search search bytes/cpu", func() (float64, int64, error) { return b.search(ctx, plain) }},
				{"search grep bytes/cpu", func() (float64, int64, error) { return b.grep(ctx, plain) }},
				{"search packed search bytes/cpu", func() (float64, int64, error) { return b.search(ctx, packed) }},
				{"search unpack bytes/cpu", func() (float64, int64, error) { return unpack(ctx, batches) }},
			} {
				cpu, n, err := measure.run()
				if err != nil {
					return fmt.Errorf("%s: %w", measure.metric, err)
				}
				b.add(measure.metric, float64(n)/cpu)
			}
		}
		if err := b.besideScans(ctx, plain); err != nil {
			return err
		}
	}
	return nil
}

// searches tells whether a node, which may be of an earlier release, can search.
func searches(ctx context.Context, node *process) (bool, error) {
	resp, _, err := httpcall.Do(http.DefaultClient, httpcall.New(ctx, "GET http://"+node.address+"/v1/topics/w1/records?where=true&limit=1", nil))
	return err == nil && resp.StatusCode == http.StatusOK, err
}

// startOrders starts a node with a topic of orders.
func (b *bench) startOrders(ctx context.Context, name, codec string) (*process, error) {
	node, err := b.startNode(ctx, name)
	if err != nil {
		return nil, err
	}
	config := fmt.Sprintf(`{"name":"orders","partitions":1,"replication_factor":1,"configs":{"compression.type":%q}}`, codec)
	if err := post(ctx, node, "/v1/topics", "application/json", []byte(config)); err != nil {
		return nil, err
	}
	if err := createTopic(ctx, node.address, "others", 1); err != nil {
		return nil, err
	}
	total := 1 << 30
	if b.short {
		total = 1 << 28
	}
	c := rand.New(rand.NewPCG(1, 2))
	for sent := 0; sent < total; {
		orders := make([][]byte, batchRecords)
		for i := range orders {
			orders[i] = order(c)
		}
		batch := recordBatchOf(orders)
		if err := post(ctx, node, "/v1/topics/orders/batches?partition=0", batchType, batch); err != nil {
			return nil, err
		}
		sent += len(batch)
	}
	return node, nil
}

// order is a document such as shops write.
func order(c *rand.Rand) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, `{"id":"o-%08d","customer":{"id":%d,"name":"Customer %d"},"total":%d.%02d,"items":[`,
		c.IntN(1e8), c.IntN(1e6), c.IntN(1e6), c.IntN(500), c.IntN(100))
	for b.Len() < orderBytes-100 {
		fmt.Fprintf(&b, `{"sku":"SKU-%06d","count":%d,"price":%d.5,"note":"%x"},`, c.IntN(1e6), c.IntN(9), c.IntN(90), c.Uint64())
	}
	b.WriteString(`{}],"status":"open"}`)
	return b.Bytes()
}

func post(ctx context.Context, node *process, path, contentType string, body []byte) error {
	_, err := send(ctx, http.MethodPost, "http://"+node.address+path, contentType, body)
	return err
}

// segments are the files of a node's records, but for the small topic.
func (b *bench) segments(node *process) (names []string, total int64, err error) {
	err = filepath.WalkDir(b.file("data-"+node.name), func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Ext(name) != ".seg" {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		names, total = append(names, name), total+info.Size()
		return nil
	})
	if err == nil && total == 0 {
		err = errors.New("no segments in " + b.file("data-"+node.name))
	}
	return names, total, err
}

// search reads the topic to its end, without a match.
func (b *bench) search(ctx context.Context, node *process) (float64, int64, error) {
	_, total, err := b.segments(node)
	if err != nil {
		return 0, 0, err
	}
	before := node.cpu()
	if err := scan(ctx, node); err != nil {
		return 0, 0, err
	}
	return node.cpu() - before, total, nil
}

func scan(ctx context.Context, node *process) error {
	where := url.Values{"format": {"ndjson"}, "from": {"earliest"}, "where": {`json.id == "` + noOrder + `"`}}
	text, err := send(ctx, http.MethodGet, "http://"+node.address+"/v1/topics/orders/records?"+where.Encode(), "", nil)
	if err == nil && !strings.Contains(string(text), `{"end":`) {
		err = fmt.Errorf("search did not reach the end: %s", text)
	}
	return err
}

func (b *bench) grep(ctx context.Context, node *process) (float64, int64, error) {
	names, total, err := b.segments(node)
	if err != nil {
		return 0, 0, err
	}
	cmd := exec.CommandContext(ctx, "grep", append([]string{"-c", "-F", "-e", `"` + noOrder + `"`, "--"}, names...)...)
	if err := cmd.Run(); err != nil && cmd.ProcessState.ExitCode() != 1 { // 1: no line has it
		return 0, 0, err
	}
	return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), total, nil
}

// download keeps the topic's batches in a file.
func (b *bench) download(ctx context.Context, node *process) (string, error) {
	info, err := describe(ctx, node.address, "orders", 0)
	if err != nil {
		return "", err
	}
	file, err := os.Create(b.file("batches"))
	if err != nil {
		return "", err
	}
	defer file.Close()
	for offset := info.Start; offset < info.High; {
		from := fmt.Sprintf("http://%s/v1/topics/orders/partitions/0/records?offset=%d&max_bytes=%d", node.address, offset, readMaxBytes)
		_, next, err := readInto(ctx, from, make([]byte, 1<<20), file)
		if err != nil {
			return "", err
		}
		if next <= offset {
			return "", fmt.Errorf("no progress at offset %d", offset)
		}
		offset = next
	}
	return file.Name(), nil
}

// unpacked is what "bench unpack" prints.
type unpacked struct {
	CPU   float64
	Bytes int64
}

func unpack(ctx context.Context, batches string) (float64, int64, error) {
	var r unpacked
	err := child(ctx, &r, "unpack", batches)
	return r.CPU, r.Bytes, err
}

func unpackMain(args []string) error {
	if len(args) != 1 {
		return errors.New("unpack takes a file of record batches")
	}
	r, err := unpackFile(args[0])
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

// unpackFile decompresses each batch of a file, and nothing else.
func unpackFile(name string) (unpacked, error) {
	var r unpacked
	all, err := os.ReadFile(name)
	if err != nil {
		return r, err
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return r, err
	}
	defer decoder.Close()
	const header, before = 61, 12 // what its length doesn't count
	var records []byte
	began := selfCPU()
	for rest := all; len(rest) > header; {
		size := before + int(binary.BigEndian.Uint32(rest[8:]))
		if size > len(rest) {
			return r, fmt.Errorf("a batch of %d bytes in the last %d", size, len(rest))
		}
		if records, err = decoder.DecodeAll(rest[header:size], records[:0]); err != nil {
			return r, err
		}
		rest = rest[size:]
	}
	r.CPU, r.Bytes = selfCPU()-began, int64(len(all))
	return r, nil
}

// besideScans writes to another topic of the node, alone and while it searches.
func (b *bench) besideScans(ctx context.Context, node *process) error {
	writes := func(name string) error {
		plan := loadPlan{Connections: connections, Path: "/v1/topics/others/records", BodyFile: b.file("one")}
		if err := b.load(ctx, name+" write", node, plan); err != nil {
			return err
		}
		plan.Connections, plan.Rate = 16, openLoopRate
		return b.load(ctx, name+" latency", node, plan)
	}
	if err := writes("search alone"); err != nil {
		return err
	}
	scanning, stop := context.WithCancel(ctx)
	var group sync.WaitGroup
	errs := make(chan error, orderScans)
	for range orderScans {
		group.Go(func() {
			for scanning.Err() == nil {
				if err := scan(scanning, node); err != nil && scanning.Err() == nil {
					errs <- err
					return
				}
			}
		})
	}
	err := writes("search searched")
	stop()
	group.Wait()
	close(errs)
	return errors.Join(err, <-errs)
}
