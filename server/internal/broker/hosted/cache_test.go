package hosted

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/internal/domain"
)

func testEntry(name string, id byte) *TopicEntry {
	return &TopicEntry{Topic: domain.Topic{Name: name, ID: domain.TopicID{id}}, Partitions: []*PartitionEntry{{}}}
}

func TestCacheList(t *testing.T) {
	d := newCache()
	d.apply([]*TopicEntry{testEntry("b2", 1), testEntry("a", 2), testEntry("b1", 3), testEntry("c", 4), testEntry("b3", 5)}, nil)
	tests := []struct {
		prefix, after string
		limit         int
		want          string
		more          bool
	}{
		{"", "", 10, "a b1 b2 b3 c", false},
		{"b", "", 10, "b1 b2 b3", false},
		{"b", "b1", 1, "b2", true},
		{"b", "b1", 2, "b2 b3", false},
		{"b", "a", 10, "b1 b2 b3", false},
		{"", "c", 10, "", false},
		{"x", "", 10, "", false},
		{"", "", 0, "", true},
	}
	for _, tt := range tests {
		list, more := d.DescribeTopics(tt.prefix, tt.after, tt.limit)
		got := ""
		for i, e := range list {
			if i > 0 {
				got += " "
			}
			got += e.Name
		}
		if got != tt.want || more != tt.more {
			t.Errorf("DescribeTopics(%q, %q, %d) = %q, %v; want %q, %v", tt.prefix, tt.after, tt.limit, got, more, tt.want, tt.more)
		}
	}
}

// A name that was deleted and created anew is another topic: removing the old
// one, which may come later, does not remove the new one.
func TestCacheNameReuse(t *testing.T) {
	d := newCache()
	d.apply([]*TopicEntry{testEntry("t", 1)}, nil)
	d.apply([]*TopicEntry{testEntry("t", 2)}, nil)
	if removed := d.apply(nil, []domain.TopicID{{1}}); len(removed) != 1 {
		t.Fatalf("removed %d", len(removed))
	}
	e, err := d.Topic("t")
	if err != nil || e.Topic.ID != (domain.TopicID{2}) {
		t.Fatalf("topic: %v, %v", e, err)
	}
	if d.TopicByID(domain.TopicID{1}) != nil || d.TopicByID(domain.TopicID{2}) == nil {
		t.Error("ids")
	}
	d.apply(nil, []domain.TopicID{{2}})
	if _, err := d.Topic("t"); !errors.Is(err, domain.ErrUnknownTopic) {
		t.Errorf("after removal: %v", err)
	}
	if list, _ := d.DescribeTopics("", "", 10); len(list) != 0 {
		t.Errorf("list has %d", len(list))
	}
}

func TestCachePartition(t *testing.T) {
	d := newCache()
	d.apply([]*TopicEntry{testEntry("t", 1)}, nil)
	for _, p := range []int32{-1, 1} {
		if _, _, err := d.Partition("t", p); !errors.Is(err, domain.ErrUnknownPartition) {
			t.Errorf("partition %d: %v", p, err)
		}
	}
	if n := testing.AllocsPerRun(100, func() { _, _, _ = d.Partition("t", 0) }); n != 0 {
		t.Errorf("a look-up makes %v allocations", n)
	}
}
