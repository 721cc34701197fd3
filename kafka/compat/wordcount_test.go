package compat

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/chaos"
)

// wordCount are the settings of Kafka Streams' example.
const wordCount = `application.id=words
bootstrap.servers=%s
processing.guarantee=exactly_once_v2
num.stream.threads=2
session.timeout.ms=6000
state.dir=%s
`

// mortals starts three nodes that can be killed: each is a process of its own.
func mortals(ctx context.Context, t *testing.T, topics ...string) *chaos.Cluster {
	t.Helper()
	c, err := chaos.NewDirectCluster(buildChronik(t), t.TempDir(), 3, "--group-initial-delay", "0s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	adm := kadm.NewClient(newClient(t, c))
	made, err := adm.CreateTopics(ctx, 3, 3, nil, topics...)
	if err == nil {
		err = made.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newClient(t *testing.T, c *chaos.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.KafkaAddrs()...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// reader reads what is committed in a topic, from its start on.
type reader struct {
	cl   *kgo.Client
	seen func(*kgo.Record)
	read int
}

func newReader(t *testing.T, c *chaos.Cluster, topic string, seen func(*kgo.Record)) *reader {
	t.Helper()
	return &reader{seen: seen, cl: newClient(t, c, kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))}
}

// until reads until there were so many records.
func (r *reader) until(ctx context.Context, records int) error {
	for r.read < records {
		fetches := r.cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%d records were read, %d are missing: %w", r.read, records-r.read, ctx.Err())
		}
		fetches.EachRecord(r.seen)
		r.read += fetches.NumRecords()
	}
	return nil
}

// speak writes lines of words until ctx ends, and returns how often each word
// was in them.
func speak(ctx context.Context, t *testing.T, cl *kgo.Client, topic string) map[string]int64 {
	spoken := map[string]int64{}
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		words := []string{fmt.Sprint("one", i%7), fmt.Sprint("two", i%31), fmt.Sprint("three", i%101)}
		for _, word := range words {
			spoken[word]++
		}
		line := &kgo.Record{Topic: topic, Value: []byte(strings.Join(words, " "))}
		cl.Produce(context.WithoutCancel(ctx), line, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("a line was not written: %v", err)
			}
		})
		<-pace.C
	}
	if err := cl.Flush(t.Context()); err != nil {
		t.Errorf("lines were not written: %v", err)
	}
	return spoken
}

// TestWordCount has Kafka Streams count words, exactly once, while it and the
// nodes are killed in turn. Each word must be counted 1, 2, 3 and so on.
func TestWordCount(t *testing.T) {
	kills, patience := 2, 3*time.Minute
	if wanted(t) {
		kills, patience = 20, 20*time.Minute
	}
	lib := jars(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	const input, output = "streams-plaintext-input", "streams-wordcount-output" // the example's
	c := mortals(ctx, t, input, output)

	dir := t.TempDir()
	settings := fmt.Sprintf(wordCount, strings.Join(c.KafkaAddrs(), ","), filepath.Join(dir, "state"))
	if err := os.WriteFile(filepath.Join(dir, "properties"), []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	example := append(java(lib, "384m"), "org.apache.kafka.streams.examples.wordcount.WordCountDemo", "properties")
	counter := launch(t, dir, example...)

	counted := map[string]int64{}
	results := newReader(t, c, output, func(r *kgo.Record) {
		word, count := string(r.Key), int64(binary.BigEndian.Uint64(r.Value))
		if count != counted[word]+1 {
			t.Errorf("%q is counted %d after %d", word, count, counted[word])
		}
		counted[word] = count
	})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\nThe example said:\n%s\nThe nodes said:\n%s", err, tail(counter.said()), tail(c.Logs()))
		}
	}

	speaking, silence := context.WithCancel(ctx)
	spoken := make(chan map[string]int64, 1)
	writer := newClient(t, c)
	go func() { defer close(spoken); spoken <- speak(speaking, t, writer, input) }()
	defer func() { silence(); <-spoken }()
	for i := range kills {
		const some = 300
		must(results.until(ctx, results.read+some))
		if i%2 == 0 {
			counter.kill()
			counter = launch(t, dir, example...)
			continue
		}
		node := c.Members[i/2%len(c.Members)]
		c.Kill(node)
		must(results.until(ctx, results.read+some))
		must(c.StartNode(ctx, node))
		must(c.Healthy(ctx, input, output))
	}
	silence()
	want := <-spoken
	total := 0
	for _, n := range want {
		total += int(n)
	}
	must(results.until(ctx, total))
	if !maps.Equal(counted, want) {
		t.Errorf("counted are %v, want %v", counted, want)
	}
	t.Logf("%d words were counted through %d kills", total, kills)
}
