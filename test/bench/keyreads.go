package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http/httputil"
	"path/filepath"

	"github.com/chroniklog/chronik/test/internal/proc"
)

// historyRecords is the number of records of each key whose history is read.
const historyRecords = 10

func keyReadGoals() []goal {
	return []goal{
		cpuGoal("keys/history", "CPU to read a key's ten records, 20 million records (short: 1 million) over 200,000", "large", "small", 2),
		rateGoal("keys/nats", "a key's ten records, a million keys (short: 100,000), over NATS in its fastest way", "chronik", "fastest", 1.5),
		cpuGoal("keys/nats", "… the server's CPU", "chronik", "fastest", 0),
		cpuGoal("keys/get", "CPU per GET of an old key, 10 million keys (short: 500,000) over 100,000", "old large", "old small", 3),
		cpuGoal("keys/get", "… of an absent key", "absent large", "absent small", 3),
		cpuGoal("keys/read", "CPU to read a key's ten records, over the earlier build", "key now", "key before", 1.05),
		cpuGoal("keys/read", "… a page of 100 records", "page now", "page before", 1.05),
		{id: "keys/memory", what: "peak resident memory with 10 million keys, MiB", over: "keys/memory MiB", want: 512, atMost: true, unit: "MiB"},
		{id: "keys/memory", what: "… bytes of index per record", over: "keys/memory index per record", want: 16, atMost: true, unit: "B"},
	}
}

func (b *bench) keyHistories(ctx context.Context) error {
	small, err := b.historyReader(ctx, "keys/history small", 200_000/historyRecords)
	if err != nil {
		return err
	}
	large, err := b.historyReader(ctx, "keys/history large", b.scaled(20_000_000)/historyRecords)
	if err != nil {
		return err
	}
	if err := b.cacheFiles(small.server, large.server); err != nil {
		return err
	}
	return b.inTurns(ctx, small, large)
}

func (b *bench) historyReader(ctx context.Context, metric string, keys int64) (contender, error) {
	node, err := b.startKeySet(ctx, fmt.Sprint("history-", keys), keySet{keys, historyRecords, indexed})
	if err != nil {
		return contender{}, err
	}
	return keyReader(metric, node, "/records?key=order-{}", keys, func(key int64, response []byte) bool {
		return hasValues(response, key, historyRecords)
	}), nil
}

// readsBefore compares reads with those of an earlier build, in a topic whose keys never end.
func (b *bench) readsBefore(ctx context.Context, before string) error {
	const keys = 20_000
	before, err := filepath.Abs(before)
	if err != nil {
		return err
	}
	history := func(key int64, response []byte) bool { return hasValues(response, key, historyRecords) }
	page := func(_ int64, response []byte) bool { return bytes.Count(response, []byte{valueMarker}) == batchRecords }
	var contenders []contender
	for name, binary := range map[string]string{"now": b.chronik, "before": before} {
		node, err := b.startKeySetOn(ctx, binary, "read-"+name, keySet{keys, historyRecords, indexed})
		if err != nil {
			return err
		}
		contenders = append(contenders,
			keyReader("keys/read key "+name, node, "/records?key=order-{}", keys, history),
			keyReader("keys/read page "+name, node, "/partitions/0/records?limit=100&offset={}", keys, page))
	}
	return b.inTurns(ctx, contenders...)
}

func keyReader(metric string, node *process, path string, keys int64, correct func(key int64, response []byte) bool) contender {
	plan := loadPlan{Address: node.address, Connections: connections, Path: keyTopic + path, Modulo: int(keys)}
	plan.Verify = func(i int64, response []byte) bool { return correct(scattered(i, keys), response) }
	request := requestMaker(plan, nil)
	return httpContender(metric, node, plan, func(dst []byte, i int64) []byte { return request(dst, scattered(i, keys)) })
}

// hasValues reports whether a response has exactly the key's values, in order. Parsing JSON would take CPU time from the server.
func hasValues(response []byte, key, versions int64) bool {
	header, body, _ := bytes.Cut(response, []byte("\r\n\r\n"))
	if bytes.Contains(header, []byte("chunked")) {
		body, _ = io.ReadAll(httputil.NewChunkedReader(bytes.NewReader(body))) // After an error, values are missing.
	}
	var value [smallValue]byte
	for version := range versions {
		at := bytes.IndexByte(body, valueMarker)
		if at < 0 || !bytes.HasPrefix(body[at:], appendValue(value[:0], key, version)) {
			return false
		}
		body = body[at+smallValue:]
	}
	return httpAnswers.good(response) && bytes.IndexByte(body, valueMarker) < 0
}

// keyGets reads keys from the older half of a compacted topic, and keys that it lacks. The peak memory includes writing and indexing.
func (b *bench) keyGets(ctx context.Context) error {
	var contenders []contender
	start := func(name string, keys int64) (*process, error) {
		node, err := b.startKeySet(ctx, "get-"+name, keySet{keys, 1, indexed + `,"cleanup.policy":"compact"`}, smallNode)
		if err != nil {
			return nil, err
		}
		present := func(key int64, response []byte) bool { return hasValues(response, key, 1) }
		absent := func(_ int64, response []byte) bool { return bytes.Contains(response, []byte(`"unknown_key"`)) }
		contenders = append(contenders,
			keyReader("keys/get old "+name, node, "/keys/order-{}", keys/2, present),
			keyReader("keys/get absent "+name, node, "/keys/order-{}x", keys, absent))
		return node, nil
	}
	keys := b.scaled(10_000_000)
	large, err := start("large", keys)
	if err == nil && b.wanted("keys/get") {
		_, err = start("small", 100_000)
	}
	if err == nil {
		err = b.cacheFiles(large)
	}
	if err == nil {
		err = b.inTurns(ctx, contenders...)
	}
	if err != nil {
		return err
	}
	_, peak, err := proc.Memory(large.PID())
	if err != nil {
		return err
	}
	b.add("keys/memory MiB", float64(peak)/(1<<20))
	index := proc.DiskBytes(b.file("data-" + large.name + "/keys"))
	if index == 0 {
		return fmt.Errorf("%s has no index files", large.name)
	}
	b.add("keys/memory index per record", float64(index)/float64(keys))
	return nil
}
