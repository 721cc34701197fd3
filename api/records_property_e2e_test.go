package api_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// modelRecord is a record that the test has written. Its value starts with its id.
type modelRecord struct {
	id        int
	partition int32
	offset    int64
	timestamp int64
	key       string
	value     *string
	aborted   bool
	rank      int64 // set by selectRecords
}

// logModel is a topic as a plain list.
type logModel struct {
	t          *testing.T
	n          *servertest.Node
	rng        *rand.Rand
	partitions int
	used       []int32 // the partitions that get records
	sorted     bool    // each partition's timestamps ascend
	base       int64   // two hours ago, so control records are newer than most data
	records    []*modelRecord
	offsets    map[int32]partition.Offsets
}

// newRecords returns up to 24 records. Unless the log is sorted, some are late and a few are in the future.
func (m *logModel) newRecords() (list []*modelRecord) {
	for range 1 + m.rng.IntN(24) {
		r := &modelRecord{id: len(m.records), partition: m.used[m.rng.IntN(len(m.used))], key: fmt.Sprint("k", m.rng.IntN(25))}
		r.timestamp = m.base + int64(r.id/3)*10
		switch dice := m.rng.IntN(200); {
		case m.sorted:
		case dice == 0:
			r.timestamp += (130 * time.Minute).Milliseconds()
		case dice < 60:
			r.timestamp += m.rng.Int64N(400) - 300
		}
		if dice := m.rng.IntN(20); dice > 0 { // large values make reads take several pieces
			r.value = new(fmt.Sprint(r.id, " ", strings.Repeat("x", 3000*(dice/19))))
		}
		m.records, list = append(m.records, r), append(list, r)
	}
	return list
}

// writeHTTP writes a batch, or a committed transaction.
func (m *logModel) writeHTTP(transactional bool) {
	list, items := m.newRecords(), []map[string]any{}
	for _, r := range list {
		item := map[string]any{"partition": r.partition, "timestamp": r.timestamp, "key": r.key, "value": r.value}
		if items = append(items, item); transactional {
			item["topic"] = "t"
		}
	}
	path, field := "/v1/topics/t/batches", "records"
	if transactional {
		path, field = "/v1/transactions", "produce"
	}
	body, _ := json.Marshal(map[string]any{field: items})
	var response struct{ Results, Records []produced }
	call(m.t, m.n, "POST "+path, body, asJSON).want(http.StatusOK).decode(&response)
	for i, result := range append(response.Results, response.Records...) {
		list[i].offset = result.Offset
	}
}

// writeKafka leaves a transaction open.
func (m *logModel) writeKafka(client *kgo.Client) []*modelRecord {
	list := m.newRecords()
	var batch []*kgo.Record
	for _, r := range list {
		rec := &kgo.Record{Topic: "t", Partition: r.partition, Key: []byte(r.key), Timestamp: time.UnixMilli(r.timestamp)}
		if batch = append(batch, rec); r.value != nil {
			rec.Value = []byte(*r.value)
		}
	}
	if err := cmp.Or(client.BeginTransaction(), client.ProduceSync(m.t.Context(), batch...).FirstErr()); err != nil {
		m.t.Fatal(err)
	}
	for i, r := range list {
		r.offset, r.aborted = batch[i].Offset, true
	}
	return list
}

// settled reads the offsets, and reports whether no transaction is open.
func (m *logModel) settled() bool {
	settled := true
	for _, p := range m.used {
		o, err := m.n.Broker.Offsets(m.t.Context(), "t", p)
		if err != nil {
			m.t.Fatal(err)
		}
		m.offsets[p], settled = o, settled && o.LastStable == o.LogEnd
	}
	return settled
}

// fill writes batches, committed and aborted transactions and fence records, trims, and leaves a transaction open.
func (m *logModel) fill() {
	create(m.t, m.n, fmt.Sprintf(`{"name":"t","partitions":%d,
		"configs":{"cleanup.policy":"compact,delete","min.compaction.lag.ms":"86400000"}}`, m.partitions))
	client, err := kgo.NewClient(kgo.SeedBrokers(m.n.Kafka), kgo.TransactionalID("model"), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(time.Millisecond))
	if err != nil {
		m.t.Fatal(err)
	}
	defer client.Close()
	for step := range 36 {
		switch m.rng.IntN(6) {
		case 0:
			path := fmt.Sprintf("PUT /v1/topics/t/partitions/%d/fence", m.used[m.rng.IntN(len(m.used))])
			call(m.t, m.n, path, fmt.Appendf(nil, `{"token":"f%d"}`, step), asJSON).want(http.StatusNoContent)
		case 1:
			m.writeKafka(client)
			m.writeHTTP(false)
			if err := client.EndTransaction(m.t.Context(), kgo.TryAbort); err != nil {
				m.t.Fatal(err)
			}
			wait.Until(m.t, "the abort markers", m.settled)
		case 2, 3:
			m.writeHTTP(true)
		default:
			m.writeHTTP(false)
		}
	}
	wait.Until(m.t, "the commit markers", m.settled)
	for _, p := range m.used[:(len(m.used)+1)/2] {
		if _, err := m.n.Broker.Trim(m.t.Context(), "t", p, 1+m.rng.Int64N(m.offsets[p].HighWatermark/3)); err != nil {
			m.t.Fatal(err)
		}
	}
	m.writeKafka(client) // not committed, like an aborted one
	m.writeHTTP(false)
	m.settled()
}

// modelQuery is a read. Numbers that it leaves out are -1.
type modelQuery struct {
	path                           string
	partition                      int32
	offset, end, tail, from, until int64
	key, order                     string
	where, uncommitted             bool
}

func (m *logModel) randomQuery() modelQuery {
	q := modelQuery{path: "/v1/topics/t/records?", partition: -1, offset: -1, end: -1, tail: -1, from: -1, until: -1}
	oneIn := func(n int) bool { return m.rng.IntN(n) == 0 }
	someTime := func() int64 { return m.records[m.rng.IntN(len(m.records))].timestamp + m.rng.Int64N(2) }
	if oneIn(5) {
		q.partition = m.used[m.rng.IntN(len(m.used))]
		q.path = fmt.Sprintf("/v1/topics/t/partitions/%d/records?", q.partition)
	} else if m.partitions <= 256 && oneIn(5) {
		q.path = "/v1/records?topics=t&"
	}
	o := m.offsets[q.partition]
	switch dice := m.rng.IntN(4); {
	case dice == 0:
		q.from = someTime()
	case dice == 1:
		q.tail = m.rng.Int64N(90)
	case dice == 2 && q.partition >= 0:
		q.offset = o.LogStart + m.rng.Int64N(o.HighWatermark-o.LogStart)
	}
	if q.partition >= 0 && oneIn(3) {
		q.end = max(q.offset, m.rng.Int64N(o.HighWatermark+5))
	}
	if oneIn(3) {
		q.until = max(q.from, someTime())
	}
	if oneIn(4) && (q.tail < 0 || q.partition >= 0 || m.partitions == 1) { // TestOrderOfAKey has the tails of several partitions
		q.key, q.tail = fmt.Sprint("k", m.rng.IntN(25)), min(q.tail, m.rng.Int64N(9))
	}
	q.where, q.uncommitted, q.order = oneIn(4), oneIn(3), []string{"", "time", "newest"}[m.rng.IntN(3)]
	return q
}

const modelWhere = `offset % 3 != 0 && key.startsWith("k1")`

func matchesWhere(r *modelRecord) bool { return r.offset%3 != 0 && strings.HasPrefix(r.key, "k1") }

func (q *modelQuery) url() string {
	v := url.Values{}
	set := func(given bool, name string, value any) {
		if given {
			v.Set(name, fmt.Sprint(value))
		}
	}
	set(q.offset >= 0, "offset", q.offset)
	set(q.end >= 0, "end", q.end)
	set(q.tail >= 0, "tail", q.tail)
	set(q.from >= 0, "timestamp", q.from)
	set(q.until >= 0, "until", time.UnixMilli(q.until).UTC().Format(time.RFC3339Nano))
	set(q.key != "", "key", q.key)
	set(q.order != "", "order", q.order)
	set(q.where, "where", modelWhere)
	set(true, "isolation", map[bool]string{false: "read_committed", true: "read_uncommitted"}[q.uncommitted])
	return q.path + v.Encode()
}

// selectRecords returns what a read must return, in time order unless the read asks for the newest first.
func (m *logModel) selectRecords(q *modelQuery) (want []*modelRecord) {
	for _, p := range m.used {
		o := m.offsets[p]
		end := o.LastStable
		if q.uncommitted {
			end = o.HighWatermark
		}
		visible := slices.DeleteFunc(slices.Clone(m.records), func(r *modelRecord) bool {
			return r.partition != p || q.partition >= 0 && p != q.partition ||
				r.offset < o.LogStart || r.offset >= end || r.aborted && !q.uncommitted
		})
		started, rank, tailStart := false, int64(math.MinInt64), end-q.tail
		if left := q.tail; q.key != "" {
			tailStart = end
			for _, r := range slices.Backward(visible) {
				if r.key == q.key && left > 0 {
					tailStart, left = r.offset, left-1
				}
			}
		}
		for _, r := range visible {
			started = started || r.timestamp >= q.from && r.offset >= q.offset && (q.tail < 0 || r.offset >= tailStart)
			if started || m.wide(q) && q.order == "newest" { // a mark without offsets ranks by all records of the partition
				rank = max(rank, r.timestamp)
			}
			if started && (q.until >= 0 && r.timestamp >= q.until || q.end >= 0 && r.offset >= q.end) {
				break
			}
			if r.rank = rank; started && (q.key == "" || r.key == q.key) && (!q.where || matchesWhere(r)) {
				want = append(want, r)
			}
		}
	}
	slices.SortStableFunc(want, func(a, b *modelRecord) int { return cmp.Compare(a.rank, b.rank) })
	if q.order == "newest" {
		slices.Reverse(want)
	}
	return want
}

func (m *logModel) wide(q *modelQuery) bool { return m.partitions > 256 && q.partition < 0 }

// readPieces repeats a request with the last cursor until the read is complete.
func (m *logModel) readPieces(target, format string) (got []wire) {
	for cursor := ""; len(got) <= len(m.records); {
		a := call(m.t, m.n, "GET "+target+"&format="+format+cursor, nil).want(http.StatusOK)
		var pg searched
		if format == "json" {
			a.decode(&pg)
		} else {
			lines := a.lines()
			end := lines[len(lines)-1].End
			pg.Records = slices.DeleteFunc(lines, func(w wire) bool { return w.Key == nil })
			pg.Cursor, pg.More = end.Cursor, new(end.Reason == "limit" && end.Cursor != "")
		}
		if got = append(got, pg.Records...); !*pg.More {
			break
		}
		cursor = "&cursor=" + pg.Cursor
	}
	return got
}

// readEvents reads an event stream up to its limit.
func (m *logModel) readEvents(target string) (got []wire) {
	for line := range strings.Lines(string(call(m.t, m.n, "GET "+target, nil).want(http.StatusOK).body)) {
		var event struct {
			wire
			Records []wire
		}
		if data, ok := strings.CutPrefix(line, "data: "); ok && json.Unmarshal([]byte(data), &event) == nil {
			if got = append(got, event.Records...); event.Key != nil {
				got = append(got, event.wire)
			}
		}
	}
	return got
}

// compare checks the records, the order within each partition, and if ordered the order among partitions.
func (m *logModel) compare(target string, got []wire, want []*modelRecord, ordered bool) {
	m.t.Helper()
	if !ordered {
		slices.SortStableFunc(got, func(a, b wire) int { return cmp.Compare(a.Partition, b.Partition) })
		slices.SortStableFunc(want, func(a, b *modelRecord) int { return cmp.Compare(a.partition, b.partition) })
	}
	var have, expected []string
	describe := func(p int32, offset, timestamp int64, key string, value *string) string {
		return fmt.Sprintf("%d/%d@%d %s=%.4s", p, offset, timestamp-m.base, key, *cmp.Or(value, new("null")))
	}
	for _, w := range got {
		have = append(have, describe(w.Partition, w.Offset, w.Timestamp, *w.Key, w.Value))
	}
	for _, r := range want {
		expected = append(expected, describe(r.partition, r.offset, r.timestamp, r.key, r.value))
	}
	for i := range max(len(have), len(expected)) {
		if i >= len(have) || i >= len(expected) || have[i] != expected[i] {
			m.t.Fatalf("%s (base %d): %d records, want %d; from index %d:\n%q\nwant\n%q", target, m.base, len(have), len(expected), i,
				have[i:min(i+5, len(have))], expected[i:min(i+5, len(expected))])
		}
	}
}

// checkRead reads in a random format.
func (m *logModel) checkRead(q *modelQuery) {
	want, target := m.selectRecords(q), q.url()
	// Without a mark, newest ranks a late record by the records that were read with it.
	ordered := m.wide(q) || q.partition >= 0 || q.order == "time" || q.order == "newest" && m.sorted
	limit := fmt.Sprint("&limit=", 1+len(want)/8+m.rng.IntN(len(want)/2+1))
	var got []wire
	switch dice := m.rng.IntN(8); {
	case dice == 0 && len(want) > 0 && q.order != "newest" && !m.wide(q) && q.until < time.Now().UnixMilli():
		target += fmt.Sprintf("&limit=%d&format=%s", len(want), []string{"sse", "messages"}[m.rng.IntN(2)])
		got = m.readEvents(target)
	case dice == 1:
		target += "&format=value"
		want = slices.DeleteFunc(want, func(r *modelRecord) bool { return r.value == nil })
		for line := range strings.Lines(string(call(m.t, m.n, "GET "+target, nil).want(http.StatusOK).body)) {
			var id int
			if _, err := fmt.Sscan(line, &id); err != nil {
				m.t.Fatalf("%s: %v", target, err)
			}
			r := m.records[id]
			got = append(got, wire{Partition: r.partition, Offset: r.offset, Timestamp: r.timestamp, Key: &r.key, Value: r.value})
		}
	case dice == 2:
		got = m.readPieces(target, "ndjson")
	case dice == 3 && q.partition < 0:
		target += limit
		got = m.readPieces(target, "ndjson")
	case dice == 4:
		target += "&max_bytes=12000"
		got = m.readPieces(target, "json")
	default:
		target += limit
		got = m.readPieces(target, "json")
	}
	m.compare(target, got, want, ordered)
}

// checkMovingRead trims and adds partitions between the pages of a read. It must return each record that remains.
func (m *logModel) checkMovingRead() {
	q := m.randomQuery()
	q.offset, q.end, q.key, q.where = -1, -1, "", false
	want, target := m.selectRecords(&q), q.url()+"&clamp=true"
	seen, pages := map[[2]int64]bool{}, 0
	all(m.t, m.n, fmt.Sprint(target, "&limit=", 1+len(want)/6), func(pg searched) {
		for _, r := range pg.Records {
			id := [2]int64{int64(r.Partition), r.Offset}
			if seen[id] && !(m.wide(&q) && q.order == "newest") {
				m.t.Fatalf("%s: %v is repeated", target, id)
			}
			seen[id] = true
		}
		if pages++; pages > 2 {
			return
		}
		for _, p := range m.used {
			trim(m.t, m.n, p, min(m.offsets[p].LogStart+m.rng.Int64N(6), m.offsets[p].LastStable))
		}
		m.partitions++
		addPartitions(m.t, m.n, m.partitions)
		m.settled()
	})
	for _, r := range want {
		if !seen[[2]int64{int64(r.partition), r.offset}] && r.offset >= m.offsets[r.partition].LogStart && r.timestamp >= q.from {
			m.t.Fatalf("%s: %d/%d is missing", target, r.partition, r.offset)
		}
	}
}

// checkKeys compares listings with the last committed record of each key in each partition.
func (m *logModel) checkKeys() {
	var latest []*modelRecord
	for _, r := range m.records {
		if !r.aborted && r.offset >= m.offsets[r.partition].LogStart {
			latest = slices.DeleteFunc(latest, func(old *modelRecord) bool { return old.partition == r.partition && old.key == r.key })
			latest = append(latest, r)
		}
	}
	for filter, keep := range map[string]func(*modelRecord) bool{
		"limit=9":           func(*modelRecord) bool { return true },
		"limit=4&prefix=k2": func(r *modelRecord) bool { return strings.HasPrefix(r.key, "k2") },
		"limit=3&where=" + url.QueryEscape(modelWhere): matchesWhere,
	} {
		want := slices.DeleteFunc(slices.Clone(latest), func(r *modelRecord) bool { return r.value == nil || !keep(r) })
		for _, format := range []string{"json", "ndjson"} {
			m.compare(format+" keys?"+filter, m.readPieces("/v1/topics/t/keys?"+filter, format), want, false)
		}
	}
}

// checkOffsets compares the lookup by time with the first record that is not known to be aborted.
func (m *logModel) checkOffsets() {
	for range 20 {
		p, ts := m.used[m.rng.IntN(len(m.used))], m.records[m.rng.IntN(len(m.records))].timestamp
		o := m.offsets[p]
		want := o.HighWatermark
		for _, r := range m.records {
			if r.partition == p && r.offset >= o.LogStart && r.timestamp >= ts && (!r.aborted || r.offset >= o.LastStable) {
				want = min(want, r.offset)
			}
		}
		path := fmt.Sprintf("/v1/topics/t/partitions/%d/offsets?timestamp=%d", p, ts)
		if got := get[struct{ Offset int64 }](m.t, m.n, path); got.Offset != want {
			m.t.Fatalf("%s: offset %d, want %d", path, got.Offset, want)
		}
	}
}

// Every form of read returns what a plain list of the written records says. READ_SEEDS=50 tries more logs.
//
//test:quick
func TestReadsMatchAList(t *testing.T) {
	t.Parallel()
	seeds, err := strconv.ParseUint(cmp.Or(os.Getenv("READ_SEEDS"), "1"), 10, 32)
	if err != nil {
		t.Fatalf("READ_SEEDS: %v", err)
	}
	for _, tt := range []struct {
		partitions, queries int
		used                []int32
		sorted              bool
	}{
		{1, 60, []int32{0}, false},
		{3, 100, []int32{0, 1, 2}, false},
		{3, 40, []int32{0, 1, 2}, true},
		{257, 80, []int32{0, 1, 128, 256}, false},
	} {
		for seed := range seeds {
			t.Run(fmt.Sprintf("partitions=%d,sorted=%v,seed=%d", tt.partitions, tt.sorted, seed), func(t *testing.T) {
				m := &logModel{
					t: t, n: servertest.Start(t, servertest.Unchecked()), rng: rand.New(rand.NewPCG(seed, uint64(tt.partitions))),
					partitions: tt.partitions, used: tt.used, sorted: tt.sorted, offsets: map[int32]partition.Offsets{},
					base: time.Now().Add(-2 * time.Hour).UnixMilli(),
				}
				m.fill()
				queries := long.Size(tt.queries/4, tt.queries)
				for i := range queries {
					if i == queries/2 && tt.partitions == 3 { // from here on the records come from segments
						m.n.Restart()
					}
					q := m.randomQuery()
					m.checkRead(&q)
				}
				m.checkKeys()
				m.checkOffsets()
				for range long.Size(2, 8) {
					m.checkMovingRead()
				}
			})
		}
	}
}
