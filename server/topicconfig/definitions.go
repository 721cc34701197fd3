package topicconfig

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// Kind is the type of a config's value.
type Kind int8

// The kinds of values.
const (
	KindInt    Kind = iota // a decimal integer
	KindSmall              // one that fits 32 bits
	KindBool               // true or false
	KindEnum               // one word of a list
	KindList               // words of a list, separated by commas
	KindRatio              // a number between 0 and 1
	KindPlaces             // partition:node pairs, separated by commas, or *
)

// String names the kind as Kafka's DescribeConfigs does.
func (k Kind) String() string {
	return [...]string{"long", "int", "boolean", "string", "list", "double", "list"}[k]
}

// IsList tells whether a value of the kind has parts that can be added and
// taken out.
func (k Kind) IsList() bool { return k == KindList || k == KindPlaces }

// MaxMessageBytes bounds max.message.bytes: a batch is held in memory while
// it is checked, synced and replicated.
const MaxMessageBytes = 64 << 20

// Partitioner is the name of the config that selects a record.Partitioner.
const Partitioner = "chronik.partitioner"

// definition is a row of the table. The zero min and max of an int mean "any
// value that fits".
type definition struct {
	name     string
	node     string // what the default is called among a node's configs; empty: it isn't there
	kind     Kind
	value    string // default
	min, max int64  // KindInt
	notZero  bool   // of min to max, 0 is refused
	words    []string
	doc      string
	// idle is set where nothing here obeys the config: it is kept for clients
	// that set it or copy it from another cluster.
	idle bool
}

// definitions is the table, by name. It is never written.
var definitions = []definition{
	{
		name: Partitioner, kind: KindEnum, value: "murmur2", words: []string{"murmur2", "crc32", "fnv1a"},
		doc: "The hash that maps a key to a partition over HTTP: murmur2 as in Java, crc32 as in librdkafka, fnv1a as in Sarama.",
	},
	{
		name: "cleanup.policy", node: "log.cleanup.policy", kind: KindList, value: "delete", words: []string{"compact", "delete"},
		doc: "delete removes old segments; compact keeps each key's last value; both may be combined.",
	},
	{
		name: "compression.gzip.level", node: "compression.gzip.level", kind: KindSmall, value: "-1", min: -1, max: 9, notZero: true,
		doc: "How hard gzip compresses where compression.type is gzip: 1 to 9, or -1, which is 6.",
	},
	{
		name: "compression.lz4.level", node: "compression.lz4.level", kind: KindSmall, value: "9", min: 1, max: 17,
		doc: "How hard lz4 compresses where compression.type is lz4; 9 is the fast way, any other the thorough one.",
	},
	{
		name: "compression.type", node: "compression.type", kind: KindEnum, value: "producer",
		words: []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
		doc:   "The codec that batches are stored with; producer keeps the client's choice.",
	},
	{
		name: "compression.zstd.level", node: "compression.zstd.level", kind: KindSmall, value: "3", min: -131072, max: 22,
		doc: "How hard zstd compresses where compression.type is zstd: below 3 it is fastest, from 6 on it is thorough.",
	},
	{
		name: "delete.retention.ms", node: "log.cleaner.delete.retention.ms", value: "86400000", max: math.MaxInt64,
		doc: "How long a compacted topic keeps tombstones.",
	},
	{
		name: "file.delete.delay.ms", node: "log.segment.delete.delay.ms", value: "60000", max: math.MaxInt64, idle: true,
		doc: "Without effect: files are removed once nobody reads them.",
	},
	{
		name: "flush.messages", node: "log.flush.interval.messages", value: strconv.FormatInt(math.MaxInt64, 10), min: 1, max: math.MaxInt64,
		doc: "Fulfilled at any value: every record is synced before it is acknowledged.",
	},
	{
		name: "flush.ms", node: "log.flush.interval.ms", value: strconv.FormatInt(math.MaxInt64, 10), max: math.MaxInt64,
		doc: "Fulfilled at any value: every record is synced before it is acknowledged.",
	},
	{
		name: "follower.replication.throttled.replicas", kind: KindPlaces, idle: true,
		doc: "Without effect: a throttle holds for all partitions that are being moved.",
	},
	{
		name: "index.interval.bytes", node: "log.index.interval.bytes", kind: KindSmall, value: "4096", max: math.MaxInt32, idle: true,
		doc: "Without effect: an index has an entry for every 16 KiB.",
	},
	{
		name: "leader.replication.throttled.replicas", kind: KindPlaces, idle: true,
		doc: "Without effect: a throttle holds for all partitions that are being moved.",
	},
	{
		name: "local.retention.bytes", node: "log.local.retention.bytes", value: "-2", min: -2, max: math.MaxInt64, idle: true,
		doc: "Without effect: there is no remote tier.",
	},
	{
		name: "local.retention.ms", node: "log.local.retention.ms", value: "-2", min: -2, max: math.MaxInt64, idle: true,
		doc: "Without effect: there is no remote tier.",
	},
	{
		name: "max.compaction.lag.ms", node: "log.cleaner.max.compaction.lag.ms", value: strconv.FormatInt(math.MaxInt64, 10), min: 1, max: math.MaxInt64,
		doc: "The longest time that a record stays uncompacted; at least min.compaction.lag.ms.",
	},
	{
		name: "max.message.bytes", node: "message.max.bytes", kind: KindSmall, value: "1048588", min: 1, max: MaxMessageBytes,
		doc: "The largest record batch, as stored.",
	},
	{
		name: "message.timestamp.after.max.ms", node: "log.message.timestamp.after.max.ms", value: "3600000", max: math.MaxInt64,
		doc: "How far a client's timestamp may lie after the broker's clock.",
	},
	{
		name: "message.timestamp.before.max.ms", node: "log.message.timestamp.before.max.ms", value: strconv.FormatInt(math.MaxInt64, 10), max: math.MaxInt64,
		doc: "How far a client's timestamp may lie before the broker's clock.",
	},
	{
		name: "message.timestamp.type", node: "log.message.timestamp.type", kind: KindEnum, value: "CreateTime",
		words: []string{"CreateTime", "LogAppendTime"},
		doc:   "Whether a record keeps the client's timestamp or gets the broker's.",
	},
	{
		name: "min.cleanable.dirty.ratio", node: "log.cleaner.min.cleanable.ratio", kind: KindRatio, value: "0.5",
		doc: "The share of uncompacted bytes that makes a log worth compacting; with 0 any are, with 1 none.",
	},
	{
		name: "min.compaction.lag.ms", node: "log.cleaner.min.compaction.lag.ms", value: "0", max: math.MaxInt64,
		doc: "The shortest time that a record stays uncompacted.",
	},
	{
		name: "min.insync.replicas", node: "min.insync.replicas", kind: KindSmall, value: "", min: 1, max: math.MaxInt16,
		doc: "The in-sync replicas that must have synced a record before acks=all answers; " +
			"2 when the replication factor is 3 or more, else 1.",
	},
	{
		name: "preallocate", node: "log.preallocate", kind: KindBool, value: "false",
		doc: "Fulfilled at any value: journal and segments reserve their space.",
	},
	{
		name: "remote.log.copy.disable", kind: KindBool, value: "false", idle: true,
		doc: "Without effect: there is no remote tier.",
	},
	{
		name: "remote.log.delete.on.disable", kind: KindBool, value: "false", idle: true,
		doc: "Without effect: there is no remote tier.",
	},
	{
		name: "remote.storage.enable", kind: KindBool, value: "false", words: []string{"false"},
		doc: "Only false: there is no remote tier.",
	},
	{
		name: "retention.bytes", node: "log.retention.bytes", value: "-1", min: math.MinInt64, max: math.MaxInt64,
		doc: "The bytes that a partition keeps; 0 keeps nothing, -1 is without limit.",
	},
	{
		name: "retention.ms", node: "log.retention.ms", value: "604800000", min: -1, max: math.MaxInt64,
		doc: "How long records are kept, by their timestamps; 0 keeps nothing, -1 is without limit.",
	},
	{
		name: "segment.bytes", node: "log.segment.bytes", kind: KindSmall, value: "268435456", min: 64 << 10, max: math.MaxInt32,
		doc: "The size at which a segment is sealed, 1 GiB at most.",
	},
	{
		name: "segment.index.bytes", node: "log.index.size.max.bytes", kind: KindSmall, value: "10485760", min: 4, max: math.MaxInt32, idle: true,
		doc: "Without effect: an index grows with its segment.",
	},
	{
		name: "segment.jitter.ms", node: "log.roll.jitter.ms", value: "0", max: math.MaxInt64, idle: true,
		doc: "Without effect: segments are sealed at segment.ms.",
	},
	{
		name: "segment.ms", node: "log.roll.ms", value: "604800000", min: 1, max: math.MaxInt64,
		doc: "The age at which a segment is sealed.",
	},
	{
		name: "unclean.leader.election.enable", node: "unclean.leader.election.enable", kind: KindBool, value: "false", words: []string{"false"},
		doc: "Only false: a replica outside the in-sync set never leads.",
	},
}

// fallback is the default; min.insync.replicas follows the replication factor.
func (d *definition) fallback(replicas int32) string {
	if d.name != "min.insync.replicas" {
		return d.value
	}
	if replicas >= 3 {
		return "2"
	}
	return "1"
}

// check judges a value.
func (d *definition) check(v string) error {
	switch d.kind {
	case KindInt, KindSmall:
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < d.min || n > d.max || n == 0 && d.notZero {
			but := ""
			if d.notZero {
				but = ", but not 0"
			}
			return fmt.Errorf("%w: %s=%q: want an integer from %d to %d%s", ErrInvalid, d.name, clip(v), d.min, d.max, but)
		}
	case KindRatio:
		f, err := strconv.ParseFloat(v, 64)
		if err != nil || !(f >= 0 && f <= 1) {
			return fmt.Errorf("%w: %s=%q: want a number from 0 to 1", ErrInvalid, d.name, clip(v))
		}
	case KindList:
		return d.checkWords(v, splitList(v))
	case KindPlaces:
		return d.checkPlaces(v)
	case KindBool, KindEnum:
		return d.checkWords(v, []string{v})
	}
	return nil
}

func (d *definition) checkPlaces(v string) error {
	if v == "" || v == "*" {
		return nil
	}
	for _, place := range splitList(v) {
		p, node, _ := strings.Cut(place, ":")
		_, err1 := strconv.ParseUint(p, 10, 31)
		_, err2 := strconv.ParseUint(node, 10, 31)
		if err1 != nil || err2 != nil {
			return fmt.Errorf("%w: %s=%q: want * or partition:node pairs such as 0:1,0:2", ErrInvalid, d.name, clip(v))
		}
	}
	return nil
}

func (d *definition) checkWords(v string, words []string) error {
	allowed := d.words
	if d.kind == KindBool && allowed == nil {
		allowed = []string{"false", "true"}
	}
	for _, w := range words {
		if !slices.Contains(allowed, w) {
			return fmt.Errorf("%w: %s=%q: want %s (%s)", ErrInvalid, d.name, clip(v),
				strings.Join(allowed, " or "), d.doc)
		}
	}
	return nil
}

// lookup finds a row; an unknown name's error proposes the nearest known one.
func lookup(name string) (*definition, error) {
	i := sort.Search(len(definitions), func(i int) bool { return definitions[i].name >= name })
	if i < len(definitions) && definitions[i].name == name {
		return &definitions[i], nil
	}
	near, distance := "", math.MaxInt
	for i := range definitions {
		if n := editDistance(clip(name), definitions[i].name); n < distance {
			near, distance = definitions[i].name, n
		}
	}
	return nil, fmt.Errorf("%w: unknown config %q; the nearest known one is %q", ErrInvalid, clip(name), near)
}

// editDistance is Levenshtein's: insertions, deletions and replacements.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		diagonal := row[0]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := diagonal
			if a[i-1] != b[j-1] {
				cost = 1 + min(diagonal, row[j], row[j-1])
			}
			diagonal, row[j] = row[j], cost
		}
	}
	return row[len(b)]
}

// clip bounds what a client's text may add to an error.
func clip(s string) string {
	if len(s) > 128 {
		return s[:128]
	}
	return s
}
