package server

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// As a topic grows, a key keeps its partition or moves to a new one, and the list has all its
// former partitions.
func TestJumpHashPartitions(t *testing.T) {
	const most = 64
	counts := make([]int, most)
	for k := range 2000 {
		key := "key-" + strconv.Itoa(k)
		full := jumpHashPartitions(nil, key, most)
		was := int32(-1)
		for n := int32(1); n <= most; n++ {
			list := jumpHashPartitions(nil, key, n)
			current := list[len(list)-1]
			if current >= n || current < 0 {
				t.Fatalf("%s: home %d of %d", key, current, n)
			}
			if current != was && current != n-1 {
				t.Fatalf("%s: from %d to %d when partition %d came", key, was, current, n-1)
			}
			if !slices.Contains(full, current) {
				t.Fatalf("%s: former home %d is not in %v", key, current, full)
			}
			was = current
		}
		counts[was]++
	}
	for p, n := range counts {
		if n < 10 || n > 70 { // 31 expected
			t.Errorf("partition %d has %d of 2000 keys", p, n)
		}
	}
}

// The list has a record key's partition for each partition count that the topic has had.
func TestKeyPartitions(t *testing.T) {
	for k := range 200 {
		key := []byte("key-" + strconv.Itoa(k))
		list := topicmeta.KeyPartitions(nil, key, topicmeta.Layouts{Counts: []int32{1, 4, 6}}, record.PartitionerMurmur2, 12)
		if current := list[len(list)-1]; current != record.PartitionForKey(key, 12) {
			t.Fatalf("%s: home %d", key, current)
		}
		for _, n := range []int32{1, 4, 6} {
			if !slices.Contains(list, record.PartitionForKey(key, n)) {
				t.Fatalf("%s: the home of %d partitions is not in %v", key, n, list)
			}
		}
		if slices.Sort(list); len(slices.Compact(list)) != len(list) {
			t.Fatalf("%s: one home is there twice", key)
		}
	}
}

// A retry reaches the partition of the first attempt although the topic has grown several
// times in between, also if the record has a key.
func TestIdempotencyKeyKeepsItsPartition(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		b := newBroker(t, nil)
		topic := mustCreate(t, b, TopicSpec{Name: "t", Partitions: 2})
		first := map[string]int32{}
		send := func(name string) (int32, partition.Appended) {
			r := plain("x")
			if keyed {
				r.Key = []byte("user of " + name)
			}
			p := mustChoose(t, b, topic, r.Key, name)
			r.IdempotencyKey, r.BodyHash = name, [16]byte{1}
			res, err := appendOne(t, b, "t", p, r)
			if err != nil {
				t.Fatal(err)
			}
			return p, res
		}
		fresh := map[int32]bool{}
		for _, total := range []int32{2, 5, 16} {
			var err error
			if topic, err = b.AddPartitions(t.Context(), "t", Growth{Total: total}); err != nil {
				t.Fatal(err)
			}
			for name, p := range first {
				if again, res := send(name); again != p || !res.Duplicate {
					t.Errorf("keyed %v, %s of %d: in %d, then %d: %+v", keyed, name, total, p, again, res)
				}
			}
			clear(fresh)
			for i := range 100 {
				name := fmt.Sprint(total, " ", i)
				first[name], _ = send(name)
				fresh[first[name]] = true
			}
		}
		if len(fresh) < 12 {
			t.Errorf("new keys went to %d of 16 partitions", len(fresh))
		}
		if err := b.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		b.meta.View(func(img *meta.Image) {
			if left := img.Entries(spaces.Layouts); len(left) > 0 {
				t.Errorf("of the deleted topic is left: %v", left)
			}
		})
	}
}

func mustChoose(t *testing.T, b *Broker, topic Topic, key []byte, idempotencyKey string) int32 {
	p, err := b.ChoosePartition(t.Context(), topic, key, idempotencyKey)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestChoosePartition(t *testing.T) {
	now := time.Now()
	b := newBroker(t, func(o *Options) { o.Now = func() time.Time { return now } })
	topic := mustCreate(t, b, TopicSpec{Name: "t", Partitions: 4})
	key := []byte("some key")
	if got, want := mustChoose(t, b, topic, key, "idem"), record.PartitionForKey(key, 4); got != want {
		t.Errorf("a keyed record went to %d, not %d", got, want)
	}
	const stickiness = 64
	counts := map[int32]int{}
	runs, last := 0, int32(-1)
	for range 4 * 4 * stickiness {
		p := mustChoose(t, b, topic, nil, "")
		counts[p]++
		if p != last {
			runs++
		}
		last = p
	}
	if len(counts) != 4 || counts[0] != 4*stickiness || runs != 16 {
		t.Errorf("spread %v in %d runs", counts, runs)
	}
	if n := testing.AllocsPerRun(100, func() { mustChoose(t, b, topic, key, "") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
