package api_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// all reads a topic page by page, and calls each with every page.
func all(t testing.TB, n *servertest.Node, query string, each func(searched)) (records []wire, last string) {
	t.Helper()
	cursor := ""
	for {
		pg := searched{}
		call(t, n, "GET "+query+cursor, nil).want(http.StatusOK).decode(&pg)
		each(pg)
		records = append(records, pg.Records...)
		if !*pg.More {
			return records, pg.Cursor
		}
		cursor = "&cursor=" + pg.Cursor
	}
}

func noCheck(searched) {}

func TestOrder(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	const a, b, c = `{"id":"a","total":7000}`, `{"id":"b","total":50}`, "hello"
	first := find(t, n, ordersPath, "order=newest&limit=2") // case 7
	second := find(t, n, ordersPath, "order=newest&limit=2&cursor="+first.Cursor)
	if !slices.Equal(values(first.Records), []string{c, b}) || !*first.More ||
		!slices.Equal(values(second.Records), []string{a}) || *second.More {
		t.Errorf("case 7: %q, more %v; %q, more %v", values(first.Records), *first.More, values(second.Records), *second.More)
	}
	for query, want := range map[string][]string{
		"order=time": {a, b, c}, "order=newest": {c, b, a}, "order=newest&until=2026-12-17T00:00:02": {b, a},
		"order=newest&from=2026-12-17T00:00:01": {c, b}, "order=newest&where=has(json.id)": {b, a}, "order=time&key=u2": {b},
		"order=newest&from=latest": nil, "order=newest&tail=0": nil,
	} {
		if pg := find(t, n, ordersPath, query); !slices.Equal(values(pg.Records), want) || *pg.More {
			t.Errorf("%s: %q, more %v", query, values(pg.Records), *pg.More)
		}
		lines := call(t, n, "GET "+ordersPath+"?format=ndjson&"+query, nil).want(http.StatusOK).lines()
		if last := lines[len(lines)-1]; !slices.Equal(values(lines), want) || last.End == nil || last.End.Reason != "tail" {
			t.Errorf("%s: %q, %+v", query, values(lines), last.End)
		}
	}
	for _, tt := range []struct{ query, code, says string }{
		{"order=newest&follow=true", "invalid_parameter", "order: newest"}, // case 13
		{"order=newest&format=sse", "invalid_parameter", "order: newest"},
		{"order=newest&wait=5", "invalid_parameter", "omit wait"},
		{"order=desc", "invalid_parameter", "order=newest"}, {"order=asc", "invalid_parameter", "order=time"},
		{"cursor=" + first.Cursor, "invalid_cursor", "order=newest"},
		{"order=newest&cursor=" + find(t, n, ordersPath, "limit=1").Cursor, "invalid_cursor", "without order"},
	} {
		if p := bad(t, n, "GET "+ordersPath+"?"+tt.query, nil).problem(http.StatusBadRequest, tt.code); !strings.Contains(p.Detail, tt.says) {
			t.Errorf("%s: %s", tt.query, p.Detail)
		}
	}
}

// A key's records have the same order as among all records, although the key index omits the others.
func TestOrderOfAKey(t *testing.T) {
	n := servertest.Start(t)
	for _, partitions := range []int{2, 257} {
		topic := fmt.Sprint("t", partitions)
		path := "/v1/topics/" + topic + "/records?"
		create(t, n, fmt.Sprintf(`{"name":%q,"partitions":%d,"configs":{"retention.ms":"-1"}}`, topic, partitions))
		other := strings.Repeat("x", 10_000)
		for _, r := range []struct {
			partition, time int
			key, value      string
		}{
			{0, 100, "other", other}, {0, 55, "other", other}, {0, 10, "k", "a1"}, {0, 500, "other", other}, {0, 20, "k", "a2"},
			{1, 50, "k", "b1"}, {1, 60, "k", "b2"}, {1, 300, "k", "b3"}, {1, 600, "k", "b4"},
		} {
			query := fmt.Sprintf("partition=%d&timestamp=%d&key=%s", r.partition, 1797465600000+r.time, r.key)
			call(t, n, "POST "+path+query, []byte(r.value)).want(http.StatusCreated)
		}
		starts := map[string]string{"from=earliest": "b1 b2 a1 b3 a2 b4", "tail=6": "a1 b1 b2 b3 a2 b4"} // records before the tail do not count
		if partitions > 256 {                                                                            // the key belongs to neither partition, so the tail counts offsets
			delete(starts, "tail=6")
			starts["tail=4"] = "b1 a1 b2 b3 a2 b4"
		}
		for start, want := range starts {
			for limit := 1; limit <= 6; limit++ {
				query := fmt.Sprintf("%sorder=time&key=k&%s&limit=%d", path, start, limit)
				records, _ := all(t, n, query, func(pg searched) {
					if pg.Search.Bytes >= int64(len(other)) {
						t.Errorf("%s scans %d bytes, which include another key's record", query, pg.Search.Bytes)
					}
				})
				if got := strings.Join(values(records), " "); got != want {
					t.Errorf("%s: %s, want %s", query, got, want)
				}
			}
		}
	}
}

// A lookup by time for each record of a frequent key would cost far more than a scan.
func TestOrderOfAFrequentKey(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":3,"configs":{"retention.ms":"-1"}}`)
	rng := rand.New(rand.NewPCG(1, 2))
	for batch := range 30 {
		var lines strings.Builder
		for i := batch * 100; i < batch*100+100; i++ {
			fmt.Fprintf(&lines, `{"partition":%d,"timestamp":%d,"key":"%d","value":"%d"}`+"\n",
				i%3, 1797465600000+10*i+rng.IntN(500), rng.IntN(10), i)
		}
		call(t, n, "POST /v1/topics/t/batches", []byte(lines.String()), header{"Content-Type", "application/x-ndjson"}).want(http.StatusOK)
	}
	for _, start := range []string{"from=earliest&limit=1000", "from=earliest&limit=7", "tail=1000&limit=1000", "tail=1000&limit=7"} {
		var scanned [2]int64
		var got [2][]string
		for i, filter := range []string{"key=3", "where=key==%223%22"} {
			records, _ := all(t, n, "/v1/topics/t/records?order=time&"+start+"&"+filter, func(pg searched) { scanned[i] += pg.Search.Bytes })
			got[i] = values(records)
		}
		if len(got[0]) < 100 || !slices.Equal(got[0], got[1]) {
			t.Errorf("%s: the key selects %v, and the expression %v", start, got[0], got[1])
		}
		if scanned[0] < scanned[1]*3/4 {
			t.Errorf("%s: the key scans only %d of %d bytes, so it takes lookups", start, scanned[0], scanned[1])
		}
	}
}

func TestOrderOfAKeyAmongLargeRecords(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	large := strings.Repeat("x", 8<<10)
	for range 20 {
		var lines strings.Builder
		for i := range 82 {
			key, value := "other", large
			if i >= 80 {
				key, value = "k", "v"
			}
			fmt.Fprintf(&lines, `{"partition":%d,"key":%q,"value":%q}`+"\n", i%2, key, value)
		}
		call(t, n, "POST /v1/topics/t/batches", []byte(lines.String()), header{"Content-Type", "application/x-ndjson"}).want(http.StatusOK)
	}
	var scanned int64
	records, _ := all(t, n, "/v1/topics/t/records?order=time&key=k&from=earliest", func(pg searched) { scanned += pg.Search.Bytes })
	if len(records) != 40 || scanned > 2<<20 {
		t.Errorf("%d records after scanning %d bytes of 13 MB", len(records), scanned)
	}
}

// The past by time, then what comes as it comes.
func TestOrderThenLive(t *testing.T) {
	n := servertest.Start(t)
	orders(t, n)
	l := follow(t, n, "GET "+ordersPath+"?follow=true&order=time")
	var got []string
	for i := 0; len(got) < 4 && l.lines.Scan(); i++ {
		if text := l.lines.Text(); strings.Contains(text, `"value":`) {
			got = append(got, text)
		}
		if len(got) == 3 && i < 10 {
			i = 10
			call(t, n, "POST "+ordersPath+"?timestamp=2026-12-01", []byte("late")).want(http.StatusCreated)
		}
	}
	if len(got) != 4 || !strings.Contains(got[0], `7000`) || !strings.Contains(got[2], "hello") || !strings.Contains(got[3], "late") {
		t.Errorf("%q", got)
	}
}

// fillTopic writes records that are dated a second apart, in turns over all partitions;
// each tenth of a partition is dated before its predecessor.
func fillTopic(t testing.TB, n *servertest.Node, topic string, partitions, each int) {
	t.Helper()
	create(t, n, fmt.Sprintf(`{"name":%q,"partitions":%d,"configs":{"retention.ms":"-1"}}`, topic, partitions))
	for part := range 4 { // several batches in each partition
		var b strings.Builder
		for i := part * each / 4; i < (part+1)*each/4; i++ {
			for p := range partitions {
				at := 1797465600000 + int64(i*partitions+p)*1000
				if i%10 == 9 {
					at -= int64(partitions) * 3500
				}
				fmt.Fprintf(&b, "{\"value\":\"%d/%d\",\"partition\":%d,\"timestamp\":%d}\n", p, i, p, at)
			}
		}
		// Verbatim: the length of the lines decides where batches begin, and order=newest ranks a
		// misdated record by its own time if it is the first of the piece that is read.
		r := request(t, n, "POST /v1/topics/"+topic+"/batches", []byte(b.String()), header{"Content-Type", ndjson}, header{"Prefer", "return=minimal"})
		a := roundTrip(t, n, r.WithContext(servertest.Verbatim(r.Context())))
		if a.want(http.StatusOK); !strings.Contains(string(a.body), `"failed":0`) {
			t.Fatalf("%s", a.body)
		}
	}
}

// checkOrder wants each record once, each partition in its order, and the others by time.
func checkOrder(t *testing.T, name string, records []wire, partitions, each int, newest bool) {
	t.Helper()
	next, last, count := make([]int64, partitions), int64(0), 0
	if newest {
		for p := range next {
			next[p] = int64(each) - 1
		}
		last = 1 << 60
	}
	for _, r := range records {
		if r.Value == nil || *r.Value == "meanwhile" {
			continue
		}
		count++
		if r.Offset != next[r.Partition] {
			t.Fatalf("%s: partition %d gives offset %d, want %d", name, r.Partition, r.Offset, next[r.Partition])
		}
		step := int64(1)
		if newest {
			step = -1
		}
		next[r.Partition] += step
		if r.Offset%10 == 9 {
			continue // misdated
		}
		if (r.Timestamp-last)*step < 0 {
			t.Fatalf("%s: partition %d offset %d is out of order", name, r.Partition, r.Offset)
		}
		last = r.Timestamp
	}
	if count != partitions*each {
		t.Errorf("%s: %d records of %d", name, count, partitions*each)
	}
}

// Pages of an ordered read are one read.
func TestOrderedPages(t *testing.T) {
	n := servertest.Start(t)
	fillTopic(t, n, "t", 5, 80)
	for _, order := range []string{"time", "newest"} {
		for _, limit := range []int{1000, 37} {
			records, _ := all(t, n, fmt.Sprintf("/v1/topics/t/records?order=%s&limit=%d", order, limit), noCheck)
			checkOrder(t, fmt.Sprint(order, limit), records, 5, 80, order == "newest")
		}
	}
	records, _ := all(t, n, "/v1/topics/t/partitions/3/records?order=newest&limit=7", noCheck)
	for i, r := range records {
		if r.Offset != int64(79-i) {
			t.Fatalf("record %d of the partition has offset %d", i, r.Offset)
		}
	}
	if len(records) != 80 {
		t.Errorf("%d records", len(records))
	}
	// Without a cursor, too: where a page has come to is the end of the next one.
	for next := int64(80); next > 0; {
		pg := find(t, n, "/v1/topics/t/partitions/3/records", fmt.Sprint("order=newest&limit=30&end=", next))
		if len(pg.Records) == 0 || pg.Records[0].Offset != next-1 || pg.NextOffset != max(next-30, 0) {
			t.Fatalf("before %d there are %d records, next is %d", next, len(pg.Records), pg.NextOffset)
		}
		next = pg.NextOffset
	}
}

// Case 8: more partitions than a cursor has room for, while others write.
func TestOrderOfManyPartitions(t *testing.T) {
	n := servertest.Start(t)
	const partitions, each = 300, 12
	fillTopic(t, n, "t", partitions, each)
	stop, wrote := make(chan struct{}), sync.WaitGroup{}
	wrote.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				call(t, n, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", i%partitions), []byte("meanwhile"))
			}
		}
	})
	for _, order := range []string{"time", "newest"} {
		records, last := all(t, n, "/v1/topics/t/records?limit=900&order="+order, func(pg searched) {
			if len(pg.Cursor) >= 100+2*partitions || len(pg.Partitions) != 0 {
				t.Errorf("cursor %q, %d partitions", pg.Cursor, len(pg.Partitions))
			}
		})
		if last != "" {
			t.Errorf("%s: the last cursor is %q", order, last)
		}
		checkOrder(t, order, records, partitions, each, order == "newest")
	}
	close(stop)
	wrote.Wait()
	for _, form := range []string{"json", "ndjson"} { // a search, and lines, are read likewise
		a := call(t, n, "GET /v1/topics/t/records?where=value+%3D%3D+%22299/7%22&format="+form, nil).want(http.StatusOK)
		if strings.Count(string(a.body), `"value":"299/7"`) != 1 || !strings.Contains(string(a.body), `"left_records":0`) {
			t.Errorf("%.2000s", a.body)
		}
	}
	if p := call(t, n, "GET /v1/topics/t/records?follow=true", nil).problem(http.StatusBadRequest, "invalid_partitions"); !strings.Contains(p.Detail, "consumer group") {
		t.Error(p.Detail)
	}
}
