package servertest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// fetchValue is the i-th record of the tests that read many from the disk.
func fetchValue(i int) string { return fmt.Sprintf("%d-%s", i, strings.Repeat("x", 9000)) }

// restartedWith is a node that has records on disk, and none in memory.
func restartedWith(t *testing.T, records int, opts ...Option) *Node {
	n := Start(t, opts...)
	if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t"}); err != nil {
		t.Fatal(err)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	list := make([]*kgo.Record, records)
	for i := range list {
		list[i] = &kgo.Record{Value: []byte(fetchValue(i))}
	}
	if err := cl.ProduceSync(t.Context(), list...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	found, err := n.Broker.LedLogs().Read(t.Context(), server.ReadRequest{Topic: "t", MaxBytes: 1 << 20, Stream: true})
	if err != nil || found.Stream == nil {
		t.Fatalf("a fetch would not stream: %v", err)
	}
	found.Stream.Close()
	return n
}

// consumeAll reads from the start until there are so many records or ctx ends, and
// fails the test if one is not what was written.
func consumeAll(ctx context.Context, t *testing.T, n *Node, records int, opts ...kgo.Opt) (got int) {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Kafka), kgo.ConsumeTopics("t"))...)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer cl.Close()
	for got < records && ctx.Err() == nil {
		for _, r := range cl.PollFetches(ctx).Records() {
			if r.Offset != int64(got) || string(r.Value) != fetchValue(got) {
				t.Errorf("record %d at offset %d is another", got, r.Offset)
				return got
			}
			got++
		}
	}
	return got
}

// What Kafka clients fetch from the disk, which is read while it is sent, is what
// was written.
func TestFetchFromDisk(t *testing.T) {
	parallel(t)
	const records = 700
	n := restartedWith(t, records)
	for name, opts := range map[string][]kgo.Opt{
		"large answers": nil,
		"small answers": {kgo.FetchMaxPartitionBytes(100_000)},
		"committed":     {kgo.FetchIsolationLevel(kgo.ReadCommitted())},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		if got := consumeAll(ctx, t, n, records, opts...); got != records {
			t.Errorf("%s: %d records", name, got)
		}
		cancel()
	}
}

// A client gets nothing of a damaged batch, though the answer had begun when it was
// found: the connection ends, and the next answer says what is wrong.
func TestFetchOfDamagedBatch(t *testing.T) {
	parallel(t)
	const records = 700
	n := restartedWith(t, records)
	damage(t, n, 4<<20)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	consumed := make(chan int, 1)
	go func() { consumed <- consumeAll(ctx, t, n, records) }()
	var err error
	wait.Until(t, "reads tell of the damage", func() bool {
		var found server.ReadResult
		found, err = n.Broker.LedLogs().Read(ctx, server.ReadRequest{Topic: "t", Offset: (4 << 20) / 9000, MaxBytes: 1 << 20, Stream: true})
		if found.Stream != nil {
			found.Stream.Close()
		}
		return err != nil && !errors.Is(err, server.ErrNoLeader) // that lasts while the node searches for a copy
	})
	if !errors.Is(err, plog.ErrCorrupt) {
		t.Error(err)
	}
	cancel()
	if got := <-consumed; got == 0 || got >= (4<<20)/9000 {
		t.Errorf("%d records were read", got)
	}
}

// damage writes over the bytes at an offset of each segment that has them.
func damage(t *testing.T, n *Node, at int64) {
	damaged := 0
	err := filepath.WalkDir(filepath.Join(n.o.cfg.DataDir, "logs"), func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		if info, err := d.Info(); err != nil || info.Size() <= at {
			return err
		}
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		damaged++
		_, err = f.WriteAt([]byte("damaged"), at)
		return errors.Join(err, f.Close())
	})
	if err != nil || damaged == 0 {
		t.Fatalf("%d files were damaged: %v", damaged, err)
	}
}
