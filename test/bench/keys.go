package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
)

// Each node of the keys workloads has this one topic.
const (
	keyTopic = "/v1/topics/t"
	indexed  = `"chronik.key.index":"true"`
)

// smallNode is the default in a container with 512 MiB.
const smallNode = "--memory-limit=460MiB"

// runKeys runs only the keys workloads. before is the binary of an earlier build, or empty.
func (b *bench) runKeys(ctx context.Context, nats, before string) error {
	if b.wanted("keys/nats") {
		if err := b.buildNats(nats); err != nil {
			return err
		}
	}
	began := time.Now()
	err := b.countingForeign(func() error { return b.keys(ctx, before) })
	b.length = b.turnLength()
	b.print(os.Stdout, time.Since(began)) // The rows before a failure are still valid.
	return err
}

func (b *bench) keys(ctx context.Context, before string) error {
	var workloads []workload
	add := func(name string, run func() error) {
		workloads = append(workloads, workload{name, func(context.Context, servers) error {
			defer b.discardServers(len(b.servers))
			return run()
		}})
	}
	add("keys/history", func() error { return b.keyHistories(ctx) })
	add("keys/get", func() error { return b.keyGets(ctx) })
	if !b.wanted("keys/get") { // The two share one data set.
		add("keys/memory", func() error { return b.keyGets(ctx) })
	}
	add("keys/streams", func() error { return b.idleKeyStreams(ctx) })
	add("keys/queues", func() error { return b.idleFilteredQueues(ctx) })
	add("keys/append", func() error { return b.conditionalAppends(ctx) })
	for _, w := range keyWrites() {
		add(w.id, func() error { return b.indexedWrites(ctx, w, before) })
	}
	if before != "" {
		add("keys/read", func() error { return b.readsBefore(ctx, before) })
	}
	add("keys/erase", func() error { return b.eraseOneKey(ctx) })
	add("keys/purge", func() error { return b.purges(ctx) })
	add("keys/expire", func() error { return b.expiringStreams(ctx) })
	add("keys/durable-idle", func() error { return b.idleDurableStreams(ctx) })
	add("keys/durable-append", func() error { return b.streamAppends(ctx, "keys/durable-append", b.scaled(10_000)) })
	add("keys/durable-cold", func() error { return b.streamAppends(ctx, "keys/durable-cold", b.scaled(writtenKeys)) })
	add("keys/durable-reference", func() error { return b.referenceStreams(ctx) })
	add("keys/nats", func() error { return b.subjectHistories(ctx) })
	return b.runWanted(ctx, servers{}, workloads)
}

// discardServers kills all servers but the first few and deletes their data, which would be written back during the next workload.
func (b *bench) discardServers(kept int) {
	for _, p := range b.servers[kept:] {
		p.kill()
		if !b.keep {
			os.RemoveAll(b.file("data-" + p.name))
			os.RemoveAll(b.file(p.name)) // of NATS
		}
	}
}

// scaled is the size of a large data set in this run.
func (b *bench) scaled(n int64) int64 {
	if b.short {
		return n / 20
	}
	return n
}

func (b *bench) turnLength() time.Duration { return b.length / 5 }

// scattered maps consecutive numbers to distant keys, and repeats none before it has used all. The factor is a prime.
func scattered(i, keys int64) int64 { return i % keys * 2654435761 % keys }

func appendKey(dst []byte, key int64) []byte {
	return strconv.AppendInt(append(dst, "order-"...), key, 10)
}

// valueMarker occurs once in each value, and nowhere else in the body of a response.
const valueMarker = '~'

// appendValue appends smallValue bytes that identify one record of a key.
func appendValue(dst []byte, key, version int64) []byte {
	const filler = "...................................................................................................."
	start := len(dst)
	dst = strconv.AppendInt(append(dst, valueMarker), key, 10)
	dst = strconv.AppendInt(append(dst, ' '), version, 10)
	return append(dst, filler[:smallValue-(len(dst)-start)]...)
}

// keySet is a topic of one partition. It has each version of all keys before the next, so a key's records are as far apart as possible.
type keySet struct {
	keys, versions int64
	configs        string
}

// startKeySet returns a node that has stored and indexed the records.
func (b *bench) startKeySet(ctx context.Context, name string, s keySet, flags ...string) (*process, error) {
	return b.startKeySetOn(ctx, b.chronik, name, s, flags...)
}

func (b *bench) startKeySetOn(ctx context.Context, binary, name string, s keySet, flags ...string) (*process, error) {
	began := time.Now()
	node, err := b.startBinary(ctx, binary, "keys-"+name, flags...)
	if err == nil {
		err = createKeyTopic(ctx, node, s.configs)
	}
	for version := int64(0); version < s.versions && err == nil; version++ {
		err = s.writeVersion(ctx, node, version)
	}
	if err != nil || s.keys == 0 {
		return node, err
	}
	err = settle(ctx, node)
	b.say("  %d records stored and indexed in %.0f s", s.keys*s.versions, time.Since(began).Seconds())
	return node, err
}

// cacheFiles reads the nodes' files, so that a large data set is in memory like a small one, and like that of NATS.
func (b *bench) cacheFiles(nodes ...*process) (err error) {
	for _, node := range nodes {
		err = errors.Join(err, filepath.WalkDir(b.file("data-"+node.name), func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !slices.Contains([]string{".seg", ".idx", ".keys"}, filepath.Ext(name)) {
				return err
			}
			f, err := os.Open(name)
			if errors.Is(err, fs.ErrNotExist) { // It was merged or compacted.
				return nil
			} else if err != nil {
				return err
			}
			_, err = io.Copy(io.Discard, f)
			return errors.Join(err, f.Close())
		}))
	}
	return err
}

func createKeyTopic(ctx context.Context, node *process, configs string) error {
	return post(ctx, node, "/v1/topics", "application/json", fmt.Appendf(nil, `{"name":"t","partitions":1,"configs":{%s}}`, configs))
}

func (s keySet) writeVersion(ctx context.Context, node *process, version int64) error {
	const perRequest = 100 * batchRecords
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(2)
	for first := int64(0); first < s.keys && ctx.Err() == nil; first += perRequest {
		requests.Go(func() error {
			var body []byte
			var keys, values [batchRecords][]byte
			for key := first; key < min(first+perRequest, s.keys); key += batchRecords {
				for i := range int64(batchRecords) {
					keys[i], values[i] = appendKey(keys[i][:0], key+i), appendValue(values[i][:0], key+i, version)
				}
				body = append(body, keyedBatch(keys[:], values[:])...)
			}
			return post(ctx, node, keyTopic+"/batches?partition=0", batchType, body)
		})
	}
	return requests.Wait()
}

// settle waits until a node has no background work left. The gauge alone can be a second old.
func settle(ctx context.Context, node *process) error {
	const window = 100 * time.Millisecond
	return node.ready(ctx, func() error {
		cpu := threadsCPU(node.PID())
		time.Sleep(window)
		if share := (threadsCPU(node.PID()) - cpu) / window.Seconds(); share > 0.05 {
			return fmt.Errorf("it still uses %.0f%% of a core", 100*share)
		}
		backlog, err := nodeMetric(ctx, node, "chronik_key_index_backlog_records")
		if backlog > 0 {
			return fmt.Errorf("%.0f records are not indexed", backlog)
		}
		return err
	})
}

// contender is one side of a comparison.
type contender struct {
	metric string
	server *process
	load   func(length time.Duration) (loadResult, error)
}

// httpContender numbers its requests across all turns, so that a turn does not repeat the keys of the previous one.
func httpContender(metric string, node *process, plan loadPlan, request func(dst []byte, i int64) []byte) contender {
	var sent int64
	verify := plan.Verify
	plan.Address = node.address
	plan.Verify = func(i int64, response []byte) bool { return verify(sent+i, response) }
	return contender{metric, node, func(length time.Duration) (loadResult, error) {
		plan.Duration = length
		r, err := applyLoad(plan, func(dst []byte, i int64) []byte { return request(dst, sent+i) })
		sent += r.Requests
		if err == nil && r.Errors > 0 {
			err = fmt.Errorf("%d of %d responses are wrong, the first: %.2000s", r.Errors, r.Errors+r.Requests, r.First)
		}
		return r, err
	}}
}

func succeeded(_ int64, response []byte) bool { return httpAnswers.good(response) }

// measure returns the requests per second, and the server's CPU seconds per request.
func (c contender) measure(length time.Duration) (rate, cpu float64, err error) {
	from := threadsCPU(c.server.PID())
	r, err := c.load(length)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", c.metric, err)
	}
	return r.rate(), (threadsCPU(c.server.PID()) - from) / float64(r.Requests), nil
}

// inTurns runs the contenders in a rotating order. The first round warms up.
func (b *bench) inTurns(ctx context.Context, contenders ...contender) error {
	for round := 0; round <= b.rounds && ctx.Err() == nil; round++ {
		for turn := range contenders {
			c := contenders[(round+turn)%len(contenders)]
			rate, cpu, err := c.measure(b.turnLength())
			if err != nil {
				return err
			}
			if round > 0 {
				b.add(c.metric+" /s", rate)
				b.add(c.metric+" cpu", cpu)
			}
		}
	}
	return ctx.Err()
}

func rateGoal(id, what, over, under string, least float64) goal {
	return goal{id: id, what: what, over: id + " " + over + " /s", under: id + " " + under + " /s", want: least, unit: "req/s"}
}

func cpuGoal(id, what, over, under string, most float64) goal {
	return goal{
		id: id, what: what, over: id + " " + over + " cpu", under: id + " " + under + " cpu", want: most, atMost: true, scale: 1e6, unit: "µs",
	}
}
