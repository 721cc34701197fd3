// Package nodetest tests the parts of a mirror against complete, running nodes.
package nodetest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/verify"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
)

// log returns one record per read.
type log struct {
	records []record.Record
	end     int64
}

func (l log) Offsets() partition.Offsets {
	return partition.Offsets{HighWatermark: l.end, LastStable: l.end}
}

func (l log) ReadContext(_ context.Context, from int64, _ int, _ partition.Isolation) ([]byte, partition.Offsets, error) {
	for _, r := range l.records {
		if b := record.NewBuilder(record.CodecNone); r.Offset >= from {
			b.Reset(r.Offset, 0)
			b.Append(r.Timestamp, r.Key, r.Value, r.Headers)
			return b.Build(nil), l.Offsets(), nil
		}
	}
	return record.AppendHole(nil, from, l.end, 0), l.Offsets(), nil
}

func TestPartition(t *testing.T) {
	n := servertest.Start(t)
	client, err := source.Connect(&mirrorspec.Settings{Source: []string{n.Kafka}}, source.Known{}, func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	var original []record.Record
	for i, pair := range strings.Fields("a=1 b=1 c=1 a=2 b d= c=2") {
		key, value, live := strings.Cut(pair, "=")
		r := &kgo.Record{Topic: "t", Key: []byte(key), Timestamp: time.Now().Truncate(time.Millisecond), Headers: []kgo.RecordHeader{{Key: "h"}}}
		if live {
			r.Value = []byte(value)
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		original = append(original, record.Record{Offset: int64(i), Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value, Headers: []record.HeaderKV{{Key: "h"}}})
	}
	for _, c := range []struct {
		name             string
		without          []int64
		change           func(last *record.Record)
		end              int64
		plain, compacted string
	}{
		{name: "equal", end: 7, plain: "equal 7", compacted: "equal 3"},
		{name: "behind", end: 3, plain: "equal 3", compacted: "equal 3"},
		{name: "ahead", end: 8, plain: "different at 7", compacted: "different at 7"},
		{name: "compacted here", without: []int64{0, 1, 2, 4}, end: 7, plain: "different at 0", compacted: "equal 3"},
		{name: "compacted for a record beyond the range", without: []int64{2}, end: 6, plain: "different at 2", compacted: "equal 2"},
		{name: "missed value", without: []int64{3}, end: 7, plain: "different at 3", compacted: "different at 3"},
		{name: "missed tombstone", without: []int64{4}, end: 7, plain: "different at 4", compacted: "different at 1"},
		{name: "changed byte", change: func(r *record.Record) { r.Value = []byte("3") }, end: 7, plain: "different at 6", compacted: "different at 6"},
		{name: "changed time", change: func(r *record.Record) { r.Timestamp++ }, end: 7, plain: "different at 6", compacted: "different at 6"},
		{name: "empty for null", change: func(r *record.Record) { r.Headers = []record.HeaderKV{{Key: "h", Value: []byte{}}} }, end: 7,
			plain: "different at 6", compacted: "different at 6"},
	} {
		local := slices.DeleteFunc(slices.Clone(original), func(r record.Record) bool { return r.Offset >= c.end || slices.Contains(c.without, r.Offset) })
		if c.change != nil {
			c.change(&local[len(local)-1])
		}
		for maxKeys, want := range map[int]string{0: c.plain, 1: c.compacted, 100: c.compacted} {
			v := verify.Partition(t.Context(), client, verify.Target{
				Partition: source.Partition{Topic: "t"}, Source: mirrorspec.Identity{ClusterID: n.Broker.Cluster().ClusterID},
				Log: log{local, c.end}, Range: mirrorspec.Range{To: c.end}, Compacted: maxKeys > 0, MaxKeys: maxKeys,
			})
			got := fmt.Sprint(v.Result, " ", v.Records)
			if v.Offset != nil {
				got = fmt.Sprint(v.Result, " at ", *v.Offset)
			}
			if got != want {
				t.Errorf("%s, %d keys: %s, want %s: %s", c.name, maxKeys, got, want, v.Detail)
			}
		}
	}
}
