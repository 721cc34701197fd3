package main

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// writtenKeys is the number of keys that writes cycle through.
const writtenKeys = 100_000

// keyWrite is a load of the write or batch workload, with keys.
type keyWrite struct {
	id, name                   string
	records, size, connections int
}

func keyWrites() []keyWrite {
	return []keyWrite{
		{"keys/write", "100 B", 1, smallValue, connections},
		{"keys/batch", "100 × 100 B", batchRecords, smallValue, 16},
		{"keys/batch", "100 × 1 KB", batchRecords, largeValue, natsClients},
	}
}

func keyWriteGoals() []goal {
	goals := []goal{
		rateGoal("keys/append", "conditional appends to 100,000 keys (short: 5,000), over plain writes without an index", "conditional", "plain", 0.7),
		cpuGoal("keys/append", "… CPU, until all is indexed", "conditional", "plain", 0),
	}
	for _, w := range keyWrites() {
		with, without, before := w.name+" indexed", w.name+" plain", w.name+" before"
		goals = append(goals,
			rateGoal(w.id, w.name+" per POST with an index, over without", with, without, 0.85),
			cpuGoal(w.id, "… CPU, until all is indexed", with, without, 0),
			rateGoal(w.id, "… without an index, over the earlier build", without, before, 0.95),
			cpuGoal(w.id, "… CPU", without, before, 0))
	}
	return goals
}

// settling charges a writer's CPU time with the indexing that follows its turn, which would otherwise slow down the next contender.
func settling(ctx context.Context, c contender) contender {
	return contender{c.metric, c.server, func(length time.Duration) (loadResult, error) {
		r, err := c.load(length)
		if err == nil {
			err = settle(ctx, c.server)
		}
		return r, err
	}}
}

func (b *bench) indexedWrites(ctx context.Context, w keyWrite, before string) error {
	type side struct{ name, binary, configs string }
	sides := []side{{"indexed", b.chronik, indexed}, {"plain", b.chronik, ""}}
	if before != "" {
		binary, err := filepath.Abs(before)
		if err != nil {
			return err
		}
		sides = append(sides, side{"before", binary, ""})
	}
	var contenders []contender
	for _, s := range sides {
		node, err := b.startBinary(ctx, s.binary, fmt.Sprintf("keys-%s-%dx%d", s.name, w.records, w.size))
		if err == nil {
			err = createKeyTopic(ctx, node, s.configs)
		}
		if err != nil {
			return err
		}
		plan := loadPlan{Connections: w.connections, Verify: succeeded}
		contenders = append(contenders, settling(ctx, httpContender(w.id+" "+w.name+" "+s.name, node, plan, w.requests(node))))
	}
	return b.inTurns(ctx, contenders...)
}

// requests prepares the batches, so that their checksums cost the generator nothing.
func (w keyWrite) requests(node *process) func(dst []byte, i int64) []byte {
	value := make([]byte, w.size)
	plan := loadPlan{Address: node.address, Path: keyTopic + "/records?key=order-{}", Modulo: writtenKeys, Type: "application/octet-stream"}
	if w.records == 1 {
		return requestMaker(plan, value)
	}
	plan.Path, plan.Type = keyTopic+"/batches?partition=0", batchType
	prepared, keys, values := make([][]byte, writtenKeys/w.records), make([][]byte, w.records), slices.Repeat([][]byte{value}, w.records)
	for n := range prepared {
		for i := range keys {
			keys[i] = appendKey(nil, int64(n*w.records+i))
		}
		prepared[n] = requestMaker(plan, keyedBatch(keys, values))(nil, 0)
	}
	return func(dst []byte, i int64) []byte { return append(dst, prepared[int(i)%len(prepared)]...) }
}

// conditionalAppends always writes the key that has waited longest, which is the worst case for a cache of recent keys.
func (b *bench) conditionalAppends(ctx context.Context) error {
	var contenders []contender
	for _, side := range []string{"conditional", "plain"} {
		c, err := b.startKeyAppender(ctx, "keys/append "+side, side, b.scaled(writtenKeys), side == "conditional")
		if err != nil {
			return err
		}
		contenders = append(contenders, c)
	}
	return b.inTurns(ctx, contenders...)
}

// startKeyAppender starts a node and writes each key once, so that each measured condition finds a record.
func (b *bench) startKeyAppender(ctx context.Context, metric, name string, keys int64, conditional bool) (contender, error) {
	node, err := b.startKeySet(ctx, name, keySet{})
	if err != nil {
		return contender{}, err
	}
	c := keyAppender(metric, node, keys, conditional)
	for written := int64(0); written < keys; {
		r, err := c.load(b.turnLength())
		if err != nil {
			return c, err
		}
		written += r.Requests
	}
	return settling(ctx, c), nil
}

func keyAppender(metric string, node *process, keys int64, conditional bool) contender {
	last := slices.Repeat([]int64{-1}, int(keys))
	idle, busy := make(chan int64, keys), map[int64]int64{} // A key has one request in flight at most.
	for key := range keys {
		idle <- key
	}
	plan := loadPlan{Address: node.address, Connections: connections, Path: keyTopic + "/records?key=", Type: "application/octet-stream"}
	plan.Verify = func(i int64, response []byte) bool {
		key := busy[i]
		delete(busy, i)
		idle <- key
		_, rest, _ := bytes.Cut(response, []byte(`"offset":`))
		offset, err := strconv.ParseInt(string(rest[:max(bytes.IndexAny(rest, ",}"), 0)]), 10, 64)
		if err != nil || offset <= last[key] {
			return false
		}
		last[key] = offset
		return httpAnswers.good(response)
	}
	request := requestMaker(plan, make([]byte, smallValue))(nil, 0)
	pathEnd := bytes.Index(request, []byte(" HTTP/"))
	return httpContender(metric, node, plan, func(dst []byte, i int64) []byte {
		key := <-idle
		busy[i] = key
		dst = appendKey(append(dst, request[:pathEnd]...), key)
		if conditional {
			dst = strconv.AppendInt(append(dst, "&expect_key_offset="...), last[key], 10)
		}
		return append(dst, request[pathEnd:]...)
	})
}
