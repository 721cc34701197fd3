package hosted

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

// A topic's 0 is a value, where the log's is "not set".
func TestLogConfigOfZeros(t *testing.T) {
	for _, tt := range []struct {
		name, value string
		good        func(plog.Config) bool
	}{
		{"retention.ms", "0", func(c plog.Config) bool { return c.Retention == time.Millisecond }},
		{"retention.ms", "-1", func(c plog.Config) bool { return c.Retention < 0 }},
		{"retention.bytes", "0", func(c plog.Config) bool { return c.Retention == time.Millisecond }},
		{"retention.bytes", "-1", func(c plog.Config) bool { return c.Retention == 7*24*time.Hour && c.RetentionBytes < 0 }},
		{"min.cleanable.dirty.ratio", "0", func(c plog.Config) bool { return c.MinDirtyRatio > 0 && c.MinDirtyRatio < 1e-9 }},
		{"min.cleanable.dirty.ratio", "1", func(c plog.Config) bool { return c.MinDirtyRatio > 1 }},
		{"max.compaction.lag.ms", "1", func(c plog.Config) bool { return c.MaxCompactionLag == time.Millisecond }},
	} {
		v, err := topicconfig.Parse(map[string]string{tt.name: tt.value}, 1)
		if c := logConfig(&v); err != nil || !tt.good(c) {
			t.Errorf("%s=%s: %+v, %v", tt.name, tt.value, c, err)
		}
	}
}

func TestMinISRFollowsEachPartition(t *testing.T) {
	one, two, three := []domain.NodeID{1}, []domain.NodeID{1, 2}, []domain.NodeID{1, 2, 3}
	for name, c := range map[string]struct {
		config string
		flag   int16
		state  meta.Partition
		want   int
	}{
		"one replica":           {state: meta.Partition{Replicas: one}, want: 1},
		"two replicas":          {state: meta.Partition{Replicas: two}, want: 1},
		"three replicas":        {state: meta.Partition{Replicas: three}, want: 2},
		"growing":               {state: meta.Partition{Replicas: three, Target: three, Former: two}, want: 1},
		"moving two replicas":   {state: meta.Partition{Replicas: three, Target: []domain.NodeID{1, 3}, Former: two}, want: 1},
		"moving three":          {state: meta.Partition{Replicas: []domain.NodeID{1, 2, 4, 3}, Target: []domain.NodeID{1, 2, 4}, Former: three}, want: 2},
		"flag":                  {flag: 3, state: meta.Partition{Replicas: three}, want: 3},
		"flag above replicas":   {flag: 3, state: meta.Partition{Replicas: two}, want: 2},
		"set":                   {config: "2", flag: 1, state: meta.Partition{Replicas: two}, want: 2},
		"set, growing":          {config: "2", state: meta.Partition{Replicas: three, Target: three, Former: one}, want: 1},
		"set, growing from two": {config: "2", state: meta.Partition{Replicas: three, Target: three, Former: two}, want: 2},
		"set above replicas":    {config: "2", state: meta.Partition{Replicas: one}, want: 1},
	} {
		h, e := &Replicas{o: &domain.Options{MinInsync: c.flag}}, new(TopicEntry)
		if c.config != "" {
			e.Topic.Configs = map[string]string{"min.insync.replicas": c.config}
		}
		e.Values, _ = topicconfig.Parse(e.Topic.Configs, 3)
		if got := h.MinISR(e, &c.state); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
