package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/chroniklog/chronik/test/internal/proc"
)

const (
	erasedKeys   = 10_000
	eraseSegment = 1 << 20
)

func keyEraseGoals() []goal {
	goals := []goal{
		{id: "keys/erase", what: "segments rewritten to erase a key that is in 2 of 100", over: "keys/erase segments", want: 3, atMost: true},
		{id: "keys/erase", what: "… all that the node writes, in segments", over: "keys/erase written"},
	}
	for _, versions := range purgedVersions() {
		name := fmt.Sprint("keys/purge ", versions)
		goals = append(goals,
			goal{
				id: "keys/purge", what: fmt.Sprintf("time to purge 10,000 keys of %d records, over a compaction", versions),
				over: name + " purge seconds", under: name + " compaction seconds", want: 1.5, atMost: true, unit: "s",
			},
			goal{id: "keys/purge", what: "… CPU", over: name + " purge busy", under: name + " compaction busy", want: 1.5, atMost: true, unit: "s"},
			goal{id: "keys/purge", what: "… CPU with the 10,000 requests", over: name + " all busy", under: name + " compaction busy", unit: "s"})
	}
	return append(goals,
		goal{id: "keys/expire", what: "peak resident memory while a million streams expire, MiB", over: "keys/expire MiB", want: 512, atMost: true, unit: "MiB"},
		goal{id: "keys/expire", what: "… seconds from the last expiry until no record is left", over: "keys/expire seconds", unit: "s"})
}

// purgedVersions are the records per key, of which a compaction copies one and a purge nearly all.
func purgedVersions() []int64 { return []int64{2, historyRecords} }

// purge erases a key, and waits until the records of all erasures have left the files.
func purge(ctx context.Context, node *process, key string) error {
	var erasure struct{ URL, State string }
	body, err := send(ctx, http.MethodDelete, "http://"+node.address+keyTopic+"/records?purge=true&key="+key, "", nil)
	if err == nil {
		err = json.Unmarshal(body, &erasure)
	}
	if err != nil {
		return err
	}
	return poll(ctx, "the purge", func() (bool, error) {
		err := getJSON(ctx, "http://"+node.address+erasure.URL, &erasure)
		return erasure.State == "done", err
	})
}

// poll is await with pauses that keep its requests out of the server's CPU time.
func poll(ctx context.Context, what string, check func() (bool, error)) error {
	return await(ctx, what, func(context.Context) (bool, error) {
		time.Sleep(100 * time.Millisecond)
		return check()
	})
}

// eraseOneKey adds the sizes of the segment files that an erasure creates.
func (b *bench) eraseOneKey(ctx context.Context) error {
	node, err := b.startKeySet(ctx, "erase", keySet{configs: fmt.Sprintf(`%s,"segment.bytes":"%d"`, indexed, eraseSegment)})
	const perSegment = 8800 // With its key and its framing, a record has about 118 bytes.
	for i := range int64(100) {
		if err == nil {
			err = keySet{keys: perSegment}.writeVersion(ctx, node, i)
		}
		if err == nil && i%50 == 25 {
			err = post(ctx, node, keyTopic+"/records?key=rare", "text/plain", []byte("secret"))
		}
	}
	if err == nil {
		err = errors.Join(purge(ctx, node, "absent"), settle(ctx, node)) // This moves all records from the journal to segments.
	}
	if err != nil {
		return err
	}
	old, _, listErr := b.segments(node)
	before, err := writtenBytes(node.PID())
	if err := errors.Join(listErr, err, purge(ctx, node, "rare")); err != nil {
		return err
	}
	after, err := writtenBytes(node.PID())
	b.add("keys/erase written", float64(after-before)/eraseSegment)
	names, _, listErr := b.segments(node)
	err = errors.Join(err, listErr)
	rewritten := 0
	for _, name := range names {
		content, readErr := os.ReadFile(name)
		err = errors.Join(err, readErr)
		if bytes.Contains(content, []byte("secret")) {
			err = errors.Join(err, fmt.Errorf("%s still has the erased value", name))
		}
		if !slices.Contains(old, name) {
			rewritten += len(content)
		}
	}
	b.add("keys/erase segments", float64(rewritten)/eraseSegment)
	b.add("keys/erase segments in the log", float64(len(old)))
	return err
}

// purges compares a purge with a compaction of the same records. Each turn needs a new node.
func (b *bench) purges(ctx context.Context) error {
	sides := []func(context.Context, string, *process, int64) error{b.purgeManyKeys, b.compactOnce}
	for _, versions := range purgedVersions() {
		set := keySet{1_000_000 / versions, versions, indexed + `,"segment.bytes":"4194304"`}
		for turn := range 2 * b.rounds {
			node, err := b.startKeySet(ctx, "purge", set, "--retention-check-interval=100ms")
			if err == nil {
				err = errors.Join(purge(ctx, node, "absent"), settle(ctx, node))
			}
			if err == nil {
				err = sides[(turn+turn/2)%2](ctx, fmt.Sprint("keys/purge ", versions), node, set.keys)
			}
			if err != nil {
				return err
			}
			b.discardServers(len(b.servers) - 1)
		}
	}
	return nil
}

// timed adds the duration of work, and the node's CPU time until it is idle again.
func (b *bench) timed(ctx context.Context, metric string, node *process, work func() error) error {
	began, cpu := time.Now(), threadsCPU(node.PID())
	err := work()
	b.add(metric+" seconds", time.Since(began).Seconds())
	err = errors.Join(err, settle(ctx, node))
	b.add(metric+" busy", threadsCPU(node.PID())-cpu)
	return err
}

func (b *bench) purgeManyKeys(ctx context.Context, metric string, node *process, keys int64) error {
	_, before, err := b.segments(node)
	plan := loadPlan{Connections: connections, StopAfter: erasedKeys, Verify: succeeded}
	requests := httpContender(metric, node, plan, func(dst []byte, i int64) []byte {
		return fmt.Appendf(dst, "DELETE %s/records?key=order-%d HTTP/1.1\r\nHost: %s\r\n\r\n", keyTopic, scattered(i, keys), node.address)
	})
	err = errors.Join(err, b.timed(ctx, metric+" all", node, func() error {
		_, err := requests.load(time.Minute)
		return errors.Join(err, b.timed(ctx, metric+" purge", node, func() error { return purge(ctx, node, "absent") }))
	}))
	if _, after, _ := b.segments(node); err == nil && before-after < erasedKeys*smallValue/2 {
		return fmt.Errorf("the purge has removed only %d bytes", before-after)
	}
	return err
}

func (b *bench) compactOnce(ctx context.Context, metric string, node *process, _ int64) error {
	return b.timed(ctx, metric+" compaction", node, func() error {
		_, err := send(ctx, http.MethodPatch, "http://"+node.address+keyTopic, "application/json", []byte(`{"configs":{"cleanup.policy":"compact"}}`))
		if err != nil {
			return err
		}
		return poll(ctx, "the compaction", func() (bool, error) {
			saved, err := nodeMetric(ctx, node, "chronik_store_compaction_bytes_total")
			return saved > 0, err
		})
	})
}

// expiringStreams writes all streams before the first expires. The peak memory includes the writes and the purge.
func (b *bench) expiringStreams(ctx context.Context) error {
	const perRequest, versions = 5000, 2
	keys, ttl := b.scaled(1_000_000), 6*b.length
	node, err := b.startKeySet(ctx, "expire", keySet{configs: `"chronik.erase.max.lag.ms":"60000"`}, smallNode)
	for i := int64(0); i < versions*keys && err == nil; i += perRequest {
		var body []byte
		for n := i; n < i+perRequest; n++ {
			body = fmt.Appendf(body, `{"key":"order-%d","value":"%s"}`+"\n", n%keys, appendValue(nil, n%keys, n/keys))
		}
		err = post(ctx, node, fmt.Sprintf("%s/batches?ttl=%dms", keyTopic, ttl.Milliseconds()), "application/x-ndjson", body)
	}
	expired := time.Now().Add(ttl)
	for left := true; left && err == nil; {
		time.Sleep(time.Second)
		var page struct {
			Records []json.RawMessage
			More    bool
		}
		err = getJSON(ctx, "http://"+node.address+keyTopic+"/records?limit=1", &page)
		left = len(page.Records) > 0 || page.More
		if left && time.Since(expired) > 5*time.Minute {
			err = errors.New("records are left five minutes after their expiry")
		}
	}
	if err != nil {
		return err
	}
	b.add("keys/expire seconds", time.Since(expired).Seconds())
	_, peak, err := proc.Memory(node.PID())
	b.add("keys/expire MiB", float64(peak)/(1<<20))
	return err
}
