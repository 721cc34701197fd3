package durablestreams

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// memoryLog applies changes as a node without a cache does: it decodes the state from the records for each change.
type memoryLog []record.Record

func (l *memoryLog) apply(t *testing.T, c *change) (stored bool, code string) {
	t.Helper()
	s := &stream{last: int64(len(*l)) - 1}
	if len(*l) > 0 {
		if err := s.takeState(true, &(*l)[s.last]); err != nil {
			t.Fatal(err)
		}
	}
	if s.needsTable(c) {
		var err error
		if s.table, err = decodeTable(&(*l)[s.tableAt]); err != nil {
			t.Fatal(err)
		}
	}
	next, err := s.apply(&target{}, c, 0)
	if err != nil {
		return false, problem.CodeOf(err)
	} else if next == nil {
		return false, ""
	}
	var a partition.RecordAppend
	addRecords(&a, next, &c.content)
	*l = append(*l, record.Record{Offset: int64(len(*l)), Value: a.Value, Headers: a.Headers})
	return true, ""
}

func produced(id int, epoch, seq int64) *change {
	p := &producer{ID: [8]byte{byte(id), byte(id >> 8)}, Epoch: epoch, Seq: seq}
	return &change{Producer: p, content: content{body: []byte("1"), count: 1}}
}

func newMemoryLog(t *testing.T) *memoryLog {
	l := new(memoryLog)
	l.apply(t, &change{Action: creating, Settings: settings{TTL: noTTL}})
	return l
}

func TestProducersFollowTheProtocolThroughTables(t *testing.T) {
	type last struct{ epoch, seq int64 }
	rng, l, model := rand.New(rand.NewPCG(1, 2)), newMemoryLog(t), map[int]last{}
	for range 20_000 {
		id := rng.IntN(5 * maxRecent)
		was, known := model[id]
		epoch, seq := was.epoch, max(was.seq+rng.Int64N(4)-1, 0)
		if rng.IntN(10) == 0 {
			epoch, seq = max(epoch+rng.Int64N(3)-1, 0), rng.Int64N(2)
		}
		var want string
		switch {
		case known && epoch < was.epoch:
			want = problem.CodeStaleProducerEpoch
		case known && epoch > was.epoch && seq > 0:
			want = problem.CodeInvalidProducer
		case !known && seq > 0, known && epoch == was.epoch && seq > was.seq+1:
			want = problem.CodeSequenceGap
		}
		wantStored := want == "" && (!known || epoch > was.epoch || seq > was.seq)
		if stored, code := l.apply(t, produced(id, epoch, seq)); stored != wantStored || code != want {
			t.Fatalf("%d/%d after %v (known: %v): stored %v with %q, want %v with %q", epoch, seq, was, known, stored, code, wantStored, want)
		}
		if wantStored {
			model[id] = last{epoch, seq}
		}
	}
}

//test:norace
//test:long
func TestProducersAreLimited(t *testing.T) {
	long.Only(t)
	const count = 3 * maxProducers
	l, size := newMemoryLog(t), 0
	for id := range count {
		l.apply(t, produced(id, 0, 0))
	}
	for _, rec := range (*l)[count-maxProducers:] {
		size += record.RecordSize(nil, nil, rec.Headers)
	}
	if size /= maxProducers; size > 2000 {
		t.Errorf("an append of a new producer has %d bytes of headers", size)
	}
	if stored, code := l.apply(t, produced(count-maxProducers, 0, 0)); stored || code != "" {
		t.Errorf("the retry of a remembered producer: stored %v with %q", stored, code)
	}
	if stored, code := l.apply(t, produced(0, 0, 1)); stored || code != problem.CodeConflict {
		t.Errorf("a forgotten producer: stored %v with %q", stored, code)
	}
}

func TestSplit(t *testing.T) {
	const most = 300
	limits := server.TopicLimits{MaxMessageBytes: most, MaxDecompressed: 1 << 20}
	for body, want := range map[string]string{
		`{"a": 1}`:                   `{"a": 1}`,
		"\ufeff [ 1 ,\r\n[2, 3] ]\n": `1|[2, 3]`,
		`[12345678901234567890,1.0,"\u0061",null,[]]`: `12345678901234567890|1.0|"\u0061"|null|[]`,
		`[ ]`:                                    ``,
		`[1,]`:                                   problem.CodeInvalidJSON,
		"1\n2":                                   problem.CodeInvalidJSON,
		" ":                                      problem.CodeInvalidJSON,
		"\"\xff\"":                               problem.CodeInvalidJSON,
		`"` + strings.Repeat("x", most) + `"`:    problem.CodeRecordTooLarge,
		"[" + strings.Repeat("1,", 1<<20) + "1]": problem.CodeRecordTooLarge,
	} {
		c := &change{Settings: settings{ContentType: "Application/JSON; charset=utf-8"}}
		var got string
		if err := c.setBody(&target{name: "s"}, []byte(body), limits); err != nil {
			got = problem.CodeOf(err)
		} else {
			got = string(bytes.Join(slices.Collect(c.messages), []byte("|")))
		}
		if got != want {
			t.Errorf("%.40q gives %.80q, want %q", body, got, want)
		}
	}
	text, c := []byte(strings.Repeat("a€😀", most)), &change{Settings: settings{ContentType: "text/plain"}}
	err := c.setBody(&target{name: "s"}, text, limits)
	parts := slices.Collect(c.messages)
	if err != nil || !bytes.Equal(slices.Concat(parts...), text) || slices.ContainsFunc(parts, func(m []byte) bool { return len(m) > most || !utf8.Valid(m) }) {
		t.Errorf("a long text is cut into %q: %v", parts, err)
	}
}

func TestEventLines(t *testing.T) {
	if got, want := string(appendLines(nil, []byte(" a\r\n\r b\n"))), "  a\ndata:\ndata:  b\ndata:"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The values are those that release 0.6.0 stores and sends to other nodes.
func TestFormats(t *testing.T) {
	p := producer{[8]byte{1, 2, 3, 4, 5, 6, 7, 8}, 2, 300}
	rec := &record.Record{Offset: 90, Timestamp: 7, Headers: []record.HeaderKV{
		{Key: "content-type", Value: []byte("text/plain")}, {Key: "chronik-stream", Value: []byte("AXgABQEAFAIwOQEBAgMEBQYHCAKsAg")},
		{Key: "chronik-stream-producers", Value: []byte("AQECAwQFBgcIAqwC")},
	}}
	want := state{settings{"text/plain", 60, 0}, 88, position{90, 7}, "09", []producer{p}, 10}
	if got, _, err := decodeState(rec); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the state is %+v: %v", got, err)
	}
	if got, err := decodeTable(rec); err != nil || !slices.Equal(got, want.recent) {
		t.Errorf("the table is %+v: %v", got, err)
	}
	if got := want.tail.String(); got != "0000000000000091_7" {
		t.Errorf("the offset is %s", got)
	}
	messages, err := json.Marshal([]any{forwarded{Change: change{Action: renewing, Producer: &p}}, reply{}})
	zeros := "[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]"
	wire := fmt.Sprintf(`[{"Topic":"","TopicID":%s,"Name":"","Baggage":"","Change":{"Action":2,"Settings":{"ContentType":"","TTL":0,"ExpiresAt":0},`+
		`"Close":false,"Seq":"","Producer":{"ID":[1,2,3,4,5,6,7,8],"Epoch":2,"Seq":300},"IdempotencyKey":"","Owner":%[1]s,"BodyHash":%[1]s}},`+
		`{"Outcome":{"Decided":false,"Stored":false,"ContentType":"","Tail":{"Offset":0,"Timestamp":0},"Closed":false,"Producer":null},"Problem":null}]`, zeros)
	if err != nil || string(messages) != wire {
		t.Errorf("the messages are %s: %v", messages, err)
	}
}

func TestCacheIsLimited(t *testing.T) {
	var c cache
	kept := &target{name: "kept"}
	c.put(kept, &stream{})
	for i := range 200_000 {
		c.put(&target{name: fmt.Sprint(i)}, &stream{})
		if c.get(kept, 0) == nil {
			t.Fatalf("a stream in use is dropped after %d others", i)
		}
	}
	if n := len(c.current) + len(c.previous); n*new(stream).size(&target{}) > maxCacheBytes || c.get(kept, 1) != nil {
		t.Errorf("the cache has %d entries, or an entry from before a rewind", n)
	}
}

func FuzzState(f *testing.F) {
	f.Add([]byte("AXgABQEAFAIwOQEBAgMEBQYHCAKsAg"))
	f.Fuzz(func(t *testing.T, value []byte) {
		rec := &record.Record{Offset: 90, Headers: []record.HeaderKV{{Key: stateHeader, Value: value}, {Key: producersHeader, Value: value}}}
		_, _ = decodeTable(rec)
		s, _, err := decodeState(rec)
		if err != nil {
			return
		}
		rec.Headers[0].Value = s.encode()
		if again, _, err := decodeState(rec); err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v becomes %+v: %v", s, again, err)
		}
	})
}

func FuzzInput(f *testing.F) {
	for _, seed := range []string{` [1, {"a":[]} ] `, `"a"`, "0000000000000091_7", "0000000000000091-e282_7", "0000000000000091-_7", "0000000000000091-41e2_7"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if p, withheld, err := parseOffset(string(body)); err == nil && p.Offset >= 0 && formatOffset(p, withheld) != string(body) {
			t.Fatalf("%q is the offset %v", body, p)
		}
		got, want := []json.RawMessage{}, []json.RawMessage{}
		c := &change{Settings: settings{ContentType: "application/json"}}
		if len(body) == 0 {
			return
		}
		err := c.setBody(&target{}, body, server.TopicLimits{MaxMessageBytes: 1 << 24, MaxDecompressed: 1 << 24})
		if err == nil {
			for message := range c.messages {
				got = append(got, message)
			}
		}
		body = bytes.TrimPrefix(body, []byte("\ufeff"))
		if valid := json.Valid(body) && utf8.Valid(body); valid != (err == nil) {
			t.Fatalf("%q: %v", body, err)
		}
		if err == nil && (json.Unmarshal(body, &want) != nil || want == nil) {
			want = []json.RawMessage{bytes.TrimSpace(body)}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%q has the messages %q, want %q", body, got, want)
		}
	})
}
