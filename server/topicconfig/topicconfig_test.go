package topicconfig

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestTableIsSortedAndDefaultsAreValid(t *testing.T) {
	if !sort.SliceIsSorted(definitions, func(i, j int) bool { return definitions[i].name < definitions[j].name }) {
		t.Fatal("definitions are looked up by binary search: sort them")
	}
	for i := range definitions {
		d := &definitions[i]
		for _, rf := range []int32{1, 3} {
			if err := d.check(d.fallback(rf)); err != nil {
				t.Errorf("default of %s: %v", d.name, err)
			}
		}
		if !strings.HasSuffix(d.doc, ".") {
			t.Errorf("%s: doc %q is no sentence", d.name, d.doc)
		}
	}
}

func TestParseDefaults(t *testing.T) {
	v, err := Parse(nil, 3)
	if err != nil {
		t.Fatal(err)
	}
	want := Values{
		Delete: true, Retention: 7 * 24 * time.Hour, RetentionBytes: -1, SegmentBytes: 256 << 20,
		SegmentAge: 7 * 24 * time.Hour, MaxMessageBytes: 1<<20 + 12, TimestampBefore: maxDuration,
		TimestampAfter: time.Hour, Compression: "producer", GzipLevel: -1, LZ4Level: 9, ZstdLevel: 3, MinInsyncReplicas: 2,
		DeleteRetention: 24 * time.Hour, MinCleanableRatio: 0.5, MaxCompactionLag: maxDuration, Partitioner: "murmur2", KeyIndex: "auto",
		EraseLag: 24 * time.Hour,
		Tiering:  Tiering{LocalRetention: -2 * time.Millisecond, LocalRetentionBytes: -2},
	}
	if v != want {
		t.Errorf("got %+v\nwant %+v", v, want)
	}
	if v, _ := Parse(nil, 1); v.MinInsyncReplicas != 1 {
		t.Errorf("min.insync.replicas of one replica = %d", v.MinInsyncReplicas)
	}
}

func TestCheck(t *testing.T) {
	tests := []struct {
		name, value string
		wantErr     string // empty: valid
	}{
		{ValueSchema, "", ""},
		{ValueSchema, "shop/Bestellung ü", ""},
		{ValueSchema, "orders-value ", "without surrounding spaces"},
		{ValueSchema, `{"type":"object"}`, "the name of a subject"},
		{KeyStrategy, "io.confluent.kafka.serializers.subject.RecordNameStrategy", ""},
		{ValueStrategy, "com.example.RecordNameStrategy", "TopicNameStrategy or RecordNameStrategy or TopicRecordNameStrategy"},
		{"retention.ms", "-1", ""},
		{"retention.ms", "-2", "milliseconds, -1 or more"},
		{"retention.ms", "1d", `retention.ms="1d"`},
		{"retention.ms", "", "expected an integer"},
		{"retention.msec", "1", `the closest known config is "retention.ms"`},
		{"cleanup_policy", "compact", `the closest known config is "cleanup.policy"`},
		{"cleanup.policy", "compact,delete", ""},
		{"cleanup.policy", "delete, compact", ""},
		{"cleanup.policy", "compact,", "expected compact or delete"},
		{"cleanup.policy", "keep", "expected compact or delete"},
		{"compression.type", "zstd", ""},
		{"compression.type", "brotli", "expected producer or"},
		{"message.timestamp.type", "LogAppendTime", ""},
		{"message.timestamp.type", "logappendtime", "expected CreateTime"},
		{"max.message.bytes", "67108864", ""},
		{"max.message.bytes", "2147483648", "bytes, from 1 to 2147483647"},
		{"segment.bytes", "1", "bytes, from 65536"},
		{"min.cleanable.dirty.ratio", "NaN", "from 0 to 1"},
		{"min.cleanable.dirty.ratio", "1", ""},
		{"min.insync.replicas", "0", "from 1"},
		{"min.insync.replicas", "4", ""},
		{"min.insync.replicas", "3", ""},
		{"unclean.leader.election.enable", "false", ""},
		{"unclean.leader.election.enable", "true", ""},
		{"flush.messages", "1", ""},
		{"preallocate", "true", ""},
		{"preallocate", "yes", "expected false or true"},
		{"compression.gzip.level", "-1", ""},
		{"compression.gzip.level", "0", "from -1 to 9, but not 0"},
		{"leader.replication.throttled.replicas", "", ""},
		{"leader.replication.throttled.replicas", "*", ""},
		{"leader.replication.throttled.replicas", "0:1, 12:3", ""},
		{"follower.replication.throttled.replicas", "0:1,*", "partition:node"},
		{"follower.replication.throttled.replicas", "0:", "partition:node"},
		{"follower.replication.throttled.replicas", "-1:1", "partition:node"},
	}
	for _, tt := range tests {
		err := Check(map[string]string{tt.name: tt.value}, 3)
		switch {
		case tt.wantErr == "" && err != nil:
			t.Errorf("%s=%s: %v", tt.name, tt.value, err)
		case tt.wantErr != "" && err == nil:
			t.Errorf("%s=%s was accepted", tt.name, tt.value)
		case tt.wantErr != "" && (!errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), tt.wantErr)):
			t.Errorf("%s=%s: %v, want %q", tt.name, tt.value, err, tt.wantErr)
		}
	}
}

// Numbers have the ranges of Apache Kafka 4.3, where the text does not say why not.
func TestRangesAreKafkas(t *testing.T) {
	const long, whole = math.MaxInt64, math.MaxInt32
	for _, tt := range []struct {
		name        string
		least, most int64    // that Kafka takes
		own         [2]int64 // what is taken here, if that differs
		why         string
	}{
		{name: "compression.gzip.level", least: -1, most: 9},
		{name: "compression.lz4.level", least: 1, most: 17},
		{name: "compression.zstd.level", least: -131072, most: 22},
		{name: "delete.retention.ms", least: 0, most: long},
		{name: "file.delete.delay.ms", least: 0, most: long},
		{name: "flush.messages", least: 1, most: long},
		{name: "flush.ms", least: 0, most: long},
		{name: "index.interval.bytes", least: 0, most: whole},
		{name: "local.retention.bytes", least: -2, most: long},
		{name: "local.retention.ms", least: -2, most: long},
		{name: "max.compaction.lag.ms", least: 1, most: long},
		{name: "max.message.bytes", least: 0, most: whole, own: [2]int64{1, whole}, why: "0 would reject every record"},
		{name: "max.decompressed.message.bytes", least: 1, most: whole - 8},
		{name: eraseLag, least: 1000, most: long},
		{name: keyTTL, least: -1, most: long},
		{name: "remote.copy.lag.bytes", least: -1, most: long},
		{name: "remote.copy.lag.ms", least: -1, most: long},
		{name: "message.timestamp.after.max.ms", least: 0, most: long},
		{name: "message.timestamp.before.max.ms", least: 0, most: long},
		{name: "min.compaction.lag.ms", least: 0, most: long},
		{name: "min.insync.replicas", least: 1, most: whole, own: [2]int64{1, math.MaxInt16}, why: "a replication factor has 16 bits"},
		{name: "retention.bytes", least: math.MinInt64, most: long},
		{name: "retention.ms", least: -1, most: long},
		{name: "segment.bytes", least: 1 << 20, most: whole, own: [2]int64{64 << 10, whole},
			why: "small segments do no harm"},
		{name: "segment.index.bytes", least: 4, most: whole},
		{name: "segment.jitter.ms", least: 0, most: long},
		{name: "segment.ms", least: 1, most: long},
	} {
		least, most := tt.least, tt.most
		if tt.why != "" {
			least, most = tt.own[0], tt.own[1]
		}
		values := []int64{-1, 0, 1, tt.least, tt.most, least, most}
		if least > math.MinInt64 {
			values = append(values, least-1)
		}
		if most < math.MaxInt64 {
			values = append(values, most+1)
		}
		for _, v := range values {
			err := Check(map[string]string{tt.name: strconv.FormatInt(v, 10)}, 3)
			good := least <= v && v <= most && (v != 0 || tt.name != "compression.gzip.level" && tt.name != keyTTL)
			if good != (err == nil) {
				t.Errorf("%s=%d: %v", tt.name, v, err)
			}
		}
	}
	covered := 0
	for i := range definitions {
		if k := definitions[i].kind; k == KindInt || k == KindSmall {
			covered++
		}
	}
	if covered != 27 {
		t.Errorf("the table has %d numbers, 27 are covered", covered)
	}
}

// What 0, -1 and the greatest numbers mean.
func TestLimitsMean(t *testing.T) {
	greatest := strconv.Itoa(math.MaxInt64)
	for _, tt := range []struct {
		name, value string
		got         func(*Values) any
		want        any
	}{
		{"retention.ms", "0", func(v *Values) any { return v.Retention }, time.Duration(0)},
		{"retention.ms", "-1", func(v *Values) any { return v.Retention < 0 }, true},
		{"retention.ms", greatest, func(v *Values) any { return v.Retention }, maxDuration},
		{"retention.bytes", "0", func(v *Values) any { return v.RetentionBytes }, int64(0)},
		{"retention.bytes", "-7", func(v *Values) any { return v.RetentionBytes < 0 }, true},
		{"segment.bytes", "2147483647", func(v *Values) any { return v.SegmentBytes }, int64(1 << 30)},
		{"segment.ms", greatest, func(v *Values) any { return v.SegmentAge }, maxDuration},
		{"min.compaction.lag.ms", greatest, func(v *Values) any { return v.MinCompactionLag }, maxDuration},
		{"delete.retention.ms", "0", func(v *Values) any { return v.DeleteRetention }, time.Duration(0)},
		{"min.cleanable.dirty.ratio", "0", func(v *Values) any { return v.MinCleanableRatio }, 0.0},
	} {
		v, err := Parse(map[string]string{tt.name: tt.value}, 3)
		if err != nil || tt.got(&v) != tt.want {
			t.Errorf("%s=%s: %v, %v, want %v", tt.name, tt.value, tt.got(&v), err, tt.want)
		}
	}
}

func TestLagsContradict(t *testing.T) {
	lags := map[string]string{"min.compaction.lag.ms": "60000", "max.compaction.lag.ms": "60000"}
	if err := Check(lags, 1); err != nil {
		t.Error(err)
	}
	lags["max.compaction.lag.ms"] = "59999"
	if err := Check(lags, 1); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "exceeds max.compaction.lag.ms") {
		t.Errorf("got %v", err)
	}
}

// These are the configs that a topic of Apache Kafka 4.3 has. Tools that copy
// topics set any of them.
func TestKafkasConfigsAreKnown(t *testing.T) {
	effective := strings.Fields(`cleanup.policy compression.gzip.level compression.lz4.level compression.type
		compression.zstd.level delete.retention.ms flush.messages flush.ms max.compaction.lag.ms max.message.bytes
		message.timestamp.after.max.ms message.timestamp.before.max.ms message.timestamp.type min.cleanable.dirty.ratio
		min.compaction.lag.ms min.insync.replicas preallocate remote.storage.enable retention.bytes retention.ms segment.bytes
		segment.ms unclean.leader.election.enable local.retention.bytes local.retention.ms remote.log.copy.disable
		remote.log.delete.on.disable`)
	effective = append(effective, Partitioner, ValueSchema, Mirror, KeyIndex, eraseLag, keyTTL, keyTTLWriters, Results) // Chronik's own
	effective = append(effective, KeyValidation, KeyStrategy, ValueValidation, ValueStrategy)                           // Confluent's
	idle := strings.Fields(`file.delete.delay.ms follower.replication.throttled.replicas index.interval.bytes
		leader.replication.throttled.replicas segment.index.bytes segment.jitter.ms
		errors.deadletterqueue.group.enable max.decompressed.message.bytes remote.copy.lag.bytes remote.copy.lag.ms`)
	if len(effective)+len(idle) != len(definitions) {
		t.Errorf("%d and %d of %d", len(effective), len(idle), len(definitions))
	}
	for _, e := range Describe(nil, 1) {
		if strings.HasPrefix(e.Name, "chronik.") && Since(e.Name) < 6 {
			t.Errorf("%s may be set in version %d, whose nodes do not know it", e.Name, Since(e.Name))
		}
		if !slices.Contains(effective, e.Name) && !e.Idle || slices.Contains(idle, e.Name) != e.Idle {
			t.Errorf("%s: Idle = %v", e.Name, e.Idle)
		}
		if err := Check(map[string]string{e.Name: e.Value}, 1); err != nil {
			t.Error(err)
		}
		if e.Idle != strings.HasPrefix(e.Doc, "Without effect: ") {
			t.Errorf("%s says %q", e.Name, e.Doc)
		}
	}
}

// A topic may have configs of a newer release: they stay, and don't keep
// others from being changed. Nothing unknown comes in.
func TestChange(t *testing.T) {
	text := func(s string) *string { return &s }
	stored := map[string]string{"from.the.future": "1", "retention.ms": "ever", "segment.ms": "5"}
	for _, tt := range []struct {
		changes map[string]*string
		want    map[string]string // nil: refused
	}{
		{nil, stored},
		{map[string]*string{"segment.ms": text("6")}, map[string]string{"from.the.future": "1", "retention.ms": "ever", "segment.ms": "6"}},
		{map[string]*string{"segment.ms": nil, "retention.ms": nil, "flush.ms": nil}, map[string]string{"from.the.future": "1"}},
		{map[string]*string{"from.the.future": nil}, map[string]string{"retention.ms": "ever", "segment.ms": "5"}},
		{map[string]*string{"from.the.future": text("2")}, nil},
		{map[string]*string{"retention.ms": text("later")}, nil},
		{map[string]*string{"retention.msec": nil}, nil},
		{map[string]*string{"min.insync.replicas": text("0")}, nil},
	} {
		got, err := Change(stored, tt.changes, 1)
		if (err != nil) != (tt.want == nil) || err != nil && !errors.Is(err, ErrInvalid) || !maps.Equal(got, tt.want) && err == nil {
			t.Errorf("%v: %v, %v", tt.changes, got, err)
		}
	}
	if len(stored) != 3 || stored["segment.ms"] != "5" {
		t.Errorf("what is stored became %v", stored)
	}
}

func TestCheckIsOrdered(t *testing.T) {
	err := Check(map[string]string{"zzz": "1", "aaa": "1"}, 1)
	if err == nil || !strings.Contains(err.Error(), `"aaa"`) {
		t.Errorf("want the first name's error, got %v", err)
	}
}

func TestDescribe(t *testing.T) {
	entries := Describe(map[string]string{"retention.ms": "5"}, 3)
	if len(entries) != len(definitions) {
		t.Fatalf("%d entries, want %d", len(entries), len(definitions))
	}
	for _, e := range entries {
		if e.Set != (e.Name == "retention.ms") {
			t.Errorf("%s: Set = %v", e.Name, e.Set)
		}
		if e.Name == "retention.ms" && (e.Value != "5" || e.Default != "604800000") {
			t.Errorf("retention.ms: %+v", e)
		}
		if e.Kind.String() == "" {
			t.Errorf("%s has no kind", e.Name)
		}
	}
}

// What Check accepts, Parse reads.
func TestCheckedConfigsParse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		configs := map[string]string{}
		for range rapid.IntRange(0, 4).Draw(t, "n") {
			d := &definitions[rapid.IntRange(0, len(definitions)-1).Draw(t, "row")]
			value := rapid.OneOf(rapid.StringMatching(`-?[0-9]{1,20}`), rapid.String(),
				rapid.SampledFrom(append([]string{"true", "false", "0.3"}, d.words...))).Draw(t, "value")
			configs[d.name] = value
		}
		if Check(configs, 3) != nil {
			return
		}
		v, err := Parse(configs, 3)
		if err != nil {
			t.Fatalf("Check accepted %v, Parse: %v", configs, err)
		}
		if !v.Delete && !v.Compact {
			t.Fatalf("no cleanup policy in %v", configs)
		}
	})
}
