package compat

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	copied  = "originals"
	copies  = "copies"
	copiers = 2
)

// copying is Apache Kafka's TransactionalMessageCopier, several times in one
// group, each a process that can be killed.
type copying struct {
	t     *testing.T
	args  []string
	procs [copiers]*javaProgram
}

// start starts a copier that does not run.
func (c *copying) start(i int) {
	c.t.Helper()
	c.procs[i] = launch(c.t, c.t.TempDir(), append(c.args, "--transactional-id", fmt.Sprint("copier-", i))...)
}

// said is what all of them have printed.
func (c *copying) said() string {
	var b strings.Builder
	for i, p := range c.procs {
		fmt.Fprintf(&b, "--- copier %d\n%s\n", i, tail(p.said()))
	}
	return b.String()
}

// resume starts those that have ended: a copier that finds nothing to do, or has
// done all that there was when it got its partitions, ends by itself.
func (c *copying) resume() {
	c.t.Helper()
	for i, p := range c.procs {
		select {
		case <-p.ended:
			if code := p.cmd.ProcessState.ExitCode(); code != 0 {
				c.t.Fatalf("copier %d ended with %d:\n%s", i, code, tail(p.said()))
			}
			c.start(i)
		default:
		}
	}
}

// inOrder checks that each partition has 0, 1, 2 and so on.
func inOrder(t *testing.T, partitions int) func(*kgo.Record) {
	next := make([]int, partitions)
	return func(r *kgo.Record) {
		if want := strconv.Itoa(next[r.Partition]); string(r.Value) != want {
			t.Fatalf("partition %d has %s at offset %d, want %s", r.Partition, r.Value, r.Offset, want)
		}
		next[r.Partition]++
	}
}

// TestCopiers has two copiers, which abort a third of their transactions, move
// records from topic to topic while they and, in the long form, nodes are killed.
// The copy must equal the original, in the order of each partition.
func TestCopiers(t *testing.T) {
	full := wanted(t)
	kills, patience, each := 1, 3*time.Minute, 3_000
	if full {
		kills, patience, each = 10, 20*time.Minute, 100_000
	}
	lib := jars(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c := mortals(ctx, t, copied, copies)
	const partitions = 3
	total := partitions * each
	writer := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range total {
		r := &kgo.Record{Topic: copied, Partition: int32(i % partitions), Value: []byte(strconv.Itoa(i / partitions))}
		writer.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("an original was not written: %v", err)
			}
		})
	}
	if err := writer.Flush(ctx); err != nil {
		t.Fatal(err)
	}

	copy := newReader(t, c, copies, inOrder(t, partitions))
	work := &copying{t: t, args: append(java(lib, "256m"), "org.apache.kafka.tools.TransactionalMessageCopier",
		"--broker-list", strings.Join(c.KafkaAddrs(), ","), "--input-topic", copied, "--input-partition", "0", "--output-topic", copies,
		"--consumer-group", "copiers", "--group-mode", "--use-group-metadata", "--enable-random-aborts", "--transaction-size", "100")}
	for i := range work.procs {
		work.start(i)
	}
	await := func(records int) {
		t.Helper()
		for copy.read < records {
			work.resume()
			part, cancel := context.WithTimeout(ctx, time.Second)
			err := copy.until(part, records)
			cancel()
			if err != nil && ctx.Err() != nil {
				t.Fatalf("%v\n%s", err, work.said())
			}
		}
	}
	for i := range kills {
		await(total * (i + 1) / (kills + 2))
		work.procs[i%copiers].kill()
		work.start(i % copiers)
		if full {
			node := c.Members[i%len(c.Members)]
			c.Kill(node)
			if err := c.StartNode(ctx, node); err != nil {
				t.Fatal(err)
			}
			if err := c.Healthy(ctx, copied, copies); err != nil {
				t.Fatal(err)
			}
		}
	}
	await(total)
	t.Logf("%d records were copied through %d kills", total, kills)
}
