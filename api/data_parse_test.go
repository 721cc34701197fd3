package api

import (
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// collected is a sink that keeps what it is given.
type collected struct {
	known  []string
	values map[string]string
}

func (c *collected) Names() []string { return c.known }

func (c *collected) Set(name, value string) error {
	c.values[name] = value
	return nil
}

// FuzzQuery holds the parser against net/url: what it accepts, net/url reads
// the same, each name once.
func FuzzQuery(f *testing.F) {
	for _, seed := range []string{
		"", "key=u1&partition=0", "offset=5&end=6&limit=1", "key=%00%ff+a", "clamp", "key=%zz", "key=a&key=b", "a;b=c", "&&key=1&",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		got := collected{known: append(recordParams, readParamNames...), values: map[string]string{}}
		if len(got.known) > 32 {
			t.Fatal("the sink has too many names")
		}
		if err := request.ParseQuery(raw, &got); err != nil {
			return
		}
		want, err := url.ParseQuery(raw)
		if err != nil && !strings.Contains(raw, ";") { // net/url refuses semicolons, we take them as text
			t.Fatalf("accepted %q, net/url: %v", raw, err)
		}
		for name, values := range want {
			if name != "" && (len(values) != 1 || got.values[name] != values[0]) {
				t.Fatalf("%q: %s is %q, net/url has %q", raw, name, got.values[name], values)
			}
		}
	})
}

// Who asks a topic for an offset is told where offsets are.
func TestReadQueryOfTopicHints(t *testing.T) {
	s := &Server{limits: DefaultLimits(), now: time.Now}
	for _, raw := range []string{"offset=3", "end=3", "partition=0", "from=3"} {
		_, err := s.readReadParams(getRequest("/?"+raw), topicReadParamNames)
		var e *problem.Error
		if !errors.As(err, &e) || !strings.Contains(e.Detail, "/partitions/{partition}/records?offset=") {
			t.Errorf("%s: %v", raw, err)
		}
	}
}

func TestReadQueryRefuses(t *testing.T) {
	tests := []struct{ raw, code, parameter, detail string }{
		{"ofset=1", problem.CodeUnknownParameter, "ofset", "did you mean offset?"},
		{"offset=1&offset=2", problem.CodeInvalidParameter, "offset", "twice"},
		{"offset=-1", problem.CodeInvalidParameter, "offset", "from 0 to 9007199254740991"},
		{"offset=9007199254740992", problem.CodeInvalidParameter, "offset", "from 0 to 9007199254740991"},
		{"offset=99999999999999999999999", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=+1", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=%2B1", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=1.0", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=%zz", problem.CodeInvalidParameter, "offset", "percent-encoding"},
		{"offset=1&from=latest", problem.CodeInvalidParameter, "from", "either offset or from"},
		{"from=now", problem.CodeInvalidParameter, "from", "write latest"},
		{"from=7", problem.CodeInvalidParameter, "from", "for a number use offset"},
		{"limit=0", problem.CodeInvalidParameter, "limit", "from 1"},
		{"limit=1001", problem.CodeInvalidParameter, "limit", "at most 1000"},
		{"max_bytes=10485761", problem.CodeInvalidParameter, "max_bytes", "10485760"},
		{"wait=61", problem.CodeInvalidParameter, "wait", "1m0s"},
		{"wait=NaN", problem.CodeInvalidParameter, "wait", "seconds"},
		{"wait=-1s", problem.CodeInvalidParameter, "wait", "seconds"},
		{"isolation=dirty", problem.CodeInvalidParameter, "isolation", "read_committed"},
		{"clamp=yes", problem.CodeInvalidParameter, "clamp", "true or false"},
		{"format=xml", problem.CodeInvalidParameter, "format", "ndjson"},
		{"value=xml", problem.CodeInvalidParameter, "value", "json"},
		{"topic_id=1", problem.CodeInvalidParameter, "topic_id", "UUID"},
		{"topic_id=zzzzzzzz-zzzz-zzzz-zzzz-zzzzzzzzzzzz", problem.CodeInvalidParameter, "topic_id", "UUID"},
		{"offset=5&end=4", problem.CodeInvalidParameter, "end", "less than offset"},
		{"follow=true&format=json", problem.CodeInvalidParameter, "follow", "ndjson"},
		{"value=json&format=value", problem.CodeInvalidParameter, "value", "cannot be used"},
		{"cursor=", problem.CodeInvalidCursor, "cursor", "omit it"},
	}
	s := &Server{limits: DefaultLimits(), now: time.Now}
	for _, tt := range tests {
		_, err := s.readReadParams(getRequest("/?"+tt.raw), readParamNames)
		var e *problem.Error
		if !errors.As(err, &e) {
			t.Errorf("%s: %v", tt.raw, err)
			continue
		}
		if e.Code != tt.code || e.Members.Parameter != tt.parameter || !strings.Contains(e.Detail, tt.detail) {
			t.Errorf("%s: %s %q %q", tt.raw, e.Code, e.Members.Parameter, e.Detail)
		}
	}
}

func TestLogHeaders(t *testing.T) {
	tests := []struct {
		line string
		want record.HeaderKV
	}{
		{"Name=value", record.HeaderKV{Key: "Name", Value: []byte("value")}},
		{"Name=a=b", record.HeaderKV{Key: "Name", Value: []byte("a=b")}},
		{"Name=", record.HeaderKV{Key: "Name", Value: []byte{}}},
		{"Name", record.HeaderKV{Key: "Name"}},
		{"Name=:AAEC:", record.HeaderKV{Key: "Name", Value: []byte{0, 1, 2}}},
		{"Name=::", record.HeaderKV{Key: "Name", Value: []byte{}}},
		{"Name=:x", record.HeaderKV{Key: "Name", Value: []byte(":x")}},
		{":w6Q=:=x", record.HeaderKV{Key: "ä", Value: []byte("x")}},
		{":w6Q=:", record.HeaderKV{Key: "ä"}},
		{":x=1", record.HeaderKV{Key: ":x", Value: []byte("1")}},
		{"=v", record.HeaderKV{Key: "", Value: []byte("v")}},
	}
	for _, tt := range tests {
		got, err := decodeHeader(tt.line)
		if err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q: %q, %v", tt.line, got, err)
		}
	}
	for _, bad := range []string{"Name=:!:", ":?:=x", "Name=:AAE:"} {
		if _, err := decodeHeader(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
	for line, hint := range map[string]string{
		"trace: abc": "write trace=abc", "trace:  a=b": "write trace=a=b", "a:b: c": "write a:b=c",
	} {
		if _, err := decodeHeader(line); err == nil || !strings.HasSuffix(err.Error(), hint) {
			t.Errorf("%q: %v, want %s", line, err, hint)
		}
	}
}

func anyBytes(t *rapid.T, label string) []byte {
	b := rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, label)
	if rapid.Bool().Draw(t, label+" null") {
		return nil
	}
	return append([]byte{}, b...)
}

func anyHeaders(t *rapid.T) []record.HeaderKV {
	var headers []record.HeaderKV
	for range rapid.IntRange(0, 3).Draw(t, "headers") {
		headers = append(headers, record.HeaderKV{Key: rapid.String().Draw(t, "name"), Value: anyBytes(t, "header")})
	}
	return headers
}

func TestLogHeadersRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for _, h := range anyHeaders(t) {
			line := string(encodeHeader(nil, &h))
			if strings.ContainsAny(line, "\r\n\x00") || strings.TrimSpace(line) != line {
				t.Fatalf("%q can't be a header", line)
			}
			got, err := decodeHeader(line)
			if err != nil || !reflect.DeepEqual(got, h) {
				t.Fatalf("%q became %q as %q: %v", h, got, line, err)
			}
		}
	})
}

func testFeed(whole bool, next ...int64) *feed {
	f := &feed{whole: whole}
	f.addTopic(server.Topic{ID: server.TopicID{1, 15: 9}, Name: "t", Partitions: int32(len(next))}, next...)
	return f
}

func (f *feed) addTopic(t server.Topic, next ...int64) {
	src := &source{topic: t}
	f.sources = append(f.sources, src)
	for i, n := range next {
		f.spans = append(f.spans, span{source: src, partition: int32(i), next: n, end: noEnd})
	}
}

// severalTopics has as many partitions of as many topics as a read may have.
func severalTopics() *feed {
	f := &feed{whole: true, several: true}
	for i := range maxTopics {
		next := []int64{server.MaxOffset, 0, int64(i)}
		if i >= maxMerged-2*maxTopics {
			next = next[:2]
		}
		f.addTopic(server.Topic{ID: server.TopicID{byte(i), 255}, Partitions: int32(len(next))}, next...)
	}
	return f
}

func TestCursorRoundTrip(t *testing.T) {
	offsets := make([]int64, maxMerged)
	for i := range offsets {
		offsets[i] = server.MaxOffset - int64(i)
	}
	for _, f := range []*feed{
		testFeed(true, 0), testFeed(true, 5, 1<<53-1, 0), testFeed(true, offsets...), testFeed(false, 77), severalTopics(),
	} {
		f.turn = len(f.spans) - 1
		text := string(appendCursor(nil, f))
		c, err := parseCursor("cursor", text)
		if err != nil || len(text) > maxCursor {
			t.Fatalf("%s: %v", text, err)
		}
		if f.whole && c.first != f.turn {
			t.Errorf("turn %d, want %d", c.first, f.turn)
		}
		if err := c.fits("cursor", f); err != nil {
			t.Error(err)
		}
		for i := range f.spans {
			if next, ok := c.next(&f.spans[i]); !ok || next != f.spans[i].next {
				t.Errorf("partition %d: %d, want %d", i, next, f.spans[i].next)
			}
		}
	}
}

func TestCursorFits(t *testing.T) {
	feedOf := func(id byte, partitions int32, number int32) *feed {
		f := &feed{whole: number == server.AnyPartition}
		f.addTopic(server.Topic{ID: server.TopicID{id, 15: 9}, Partitions: partitions}, make([]int64, partitions)...)
		if !f.whole {
			f.spans = f.spans[number : number+1]
		}
		return f
	}
	several, others := severalTopics(), severalTopics()
	others.sources[3].topic.ID[5]++
	whole, single := feedOf(1, 2, server.AnyPartition), feedOf(1, 2, 0)
	for i, tt := range []struct {
		of, read *feed
		want     string
	}{
		{whole, whole, ""},
		{whole, feedOf(1, 3, server.AnyPartition), ""},
		{single, single, ""},
		{several, several, ""},
		{whole, feedOf(2, 2, server.AnyPartition), problem.CodeTopicIDMismatch},
		{whole, feedOf(1, 1, server.AnyPartition), problem.CodeInvalidCursor},
		{whole, single, problem.CodeInvalidCursor},
		{single, whole, problem.CodeInvalidCursor},
		{single, feedOf(1, 2, 1), problem.CodeInvalidCursor},
		{several, whole, problem.CodeInvalidCursor},
		{whole, several, problem.CodeInvalidCursor},
		{several, others, problem.CodeInvalidCursor},
	} {
		c, err := parseCursor("cursor", string(appendCursor(nil, tt.of)))
		if err != nil {
			t.Fatal(err)
		}
		var e *problem.Error
		got := ""
		if errors.As(c.fits("cursor", tt.read), &e) {
			got = e.Code
		}
		if got != tt.want {
			t.Errorf("case %d: %q, want %q", i, got, tt.want)
		}
	}
}

// FuzzCursor: whatever is accepted is what this node would write.
func FuzzCursor(f *testing.F) {
	f.Add(string(appendCursor(nil, testFeed(true, 1, 2, 3))))
	f.Add(string(appendCursor(nil, testFeed(false, 1<<40))))
	newest, marked := testFeed(false, 7), testFeed(true)
	newest.order = orderNewest
	marked.order, marked.mark = orderTime, &mark{time: 1797465600000, partition: 99_999, offset: server.MaxOffset, began: 1797465600000}
	listed, farther := testFeed(true, 5, 7, 0), testFeed(true)
	listed.keys, listed.turn, listed.spans[1].began = true, 1, 6
	farther.keys, farther.mark = true, &mark{partition: 300, offset: 5}
	for _, other := range []*feed{newest, marked, severalTopics(), listed, farther} {
		f.Add(string(appendCursor(nil, other)))
	}
	if n := len(appendCursor(nil, marked)); n > 70 {
		f.Errorf("a mark has %d characters", n)
	}
	f.Add(string(appendEventID(nil, testFeed(true, 1, 2), 7)))
	f.Add(string(appendExtended(nil, newest, unlimited, []uint64{3})))
	f.Add(string(appendExtended(nil, marked, unlimited, []uint64{2, 50, 0, 7})))
	f.Add(string(appendExtended(nil, listed, unlimited, []uint64{9, 4})))
	f.Add("AQ")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parseCursor("cursor", text)
		if err != nil {
			return
		}
		again := &feed{whole: c.whole, several: c.several, turn: c.first, order: c.order, mark: c.mark, keys: c.keys}
		for _, p := range c.places {
			again.addTopic(server.Topic{ID: p.topic}, p.next...)
		}
		switch {
		case !c.whole:
			again.spans[0].partition = int32(c.first)
		case c.keys && c.mark == nil:
			again.spans[c.first].began = c.began
		}
		if got := string(appendExtended(nil, again, c.left, c.extra)); got != text {
			t.Fatalf("%q is written %q", text, got)
		}
	})
}
