package queue

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
)

func TestSettingsOutOfRange(t *testing.T) {
	push := func(change func(*Push)) func(*Settings) {
		return func(s *Settings) {
			s.Push = &Push{URL: "https://example.com", Concurrency: DefaultPushConcurrency, Timeout: DefaultPushTimeout}
			change(s.Push)
		}
	}
	for want, change := range map[string]func(*Settings){
		"lock_ms is 99: expected 100 to 43200000":      func(s *Settings) { s.Lock = 99 * time.Millisecond },
		"lock_ms is 43200001":                          func(s *Settings) { s.Lock = MaxLock + time.Millisecond },
		"max_deliveries is 0: expected 1 to 1000":      func(s *Settings) { s.MaxDeliveries = 0 },
		"max_locked is 100001: expected 1 to 100000":   func(s *Settings) { s.MaxLocked = 100_001 },
		"backoff_ms[1] is -1: expected 0 to 604800000": func(s *Settings) { s.Backoff[1] = -time.Millisecond },
		"backoff_ms has 33 entries":                    func(s *Settings) { s.Backoff = make([]time.Duration, 33) },
		`topics: invalid topic name: "jobs "`:          func(s *Settings) { s.Topics = []string{"jobs "} },
		"topics has 101 entries":                       func(s *Settings) { s.Topics = strings.Fields(strings.Repeat("t ", 101)) },
		"from is before 1970":                          func(s *Settings) { s.From.Time = -1 },
		"from has several positions":                   func(s *Settings) { s.From = Start{Latest: true, Time: 1} },
		"dead_letter_topic: invalid topic name":        func(s *Settings) { s.DeadLetterTopic = "a/b" },
		`the queue reads "q.dead"`:                     func(s *Settings) { s.Topics = []string{"q.dead"} },
		"push.url is empty":                            push(func(p *Push) { p.URL = "" }),
		"push.concurrency is 257: expected 1 to 256":   push(func(p *Push) { p.Concurrency = 257 }),
		"push.timeout_ms is 0: expected 100 to 300000": push(func(p *Push) { p.Timeout = 0 }),
	} {
		s := Defaults("q")
		change(&s)
		if err := s.Check("q"); !errors.Is(err, ErrInvalidSettings) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}

func TestQueueNames(t *testing.T) {
	for _, name := range []string{"", "a\n", "\xff", strings.Repeat("q", MaxNameBytes+1)} {
		if err := CheckName(name); !errors.Is(err, ErrInvalidSettings) {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"Aufträge", "a b", strings.Repeat("q", MaxNameBytes)} {
		s, kafka := Defaults(name), KafkaDefaults()
		if err := errors.Join(CheckName(name), kafka.Check(name)); err != nil {
			t.Errorf("%q without dead letters: %v", name, err)
		}
		if err := s.Check(name); err == nil || !strings.Contains(err.Error(), "set dead_letter_topic") {
			t.Errorf("%q with the default dead-letter topic: %v", name, err)
		}
	}
}

func TestDeadLetterCycles(t *testing.T) {
	link := func(from, to string) *Queue {
		return &Queue{Settings: Settings{Topics: []string{from}, DeadLetterTopic: to}, Subscriptions: map[string]Subscription{from: {}}}
	}
	others := []*Queue{link("b", ""), link("b", "c"), link("c", "d"), link("x", "y"), link("y", "x")}
	for _, c := range []struct {
		from, to string
		cycle    bool
	}{{"a", "b", false}, {"c", "b", true}, {"d", "b", true}, {"b", "d", false}, {"d", "", false}, {"a", "x", false}} {
		if err := checkCycle(link(c.from, c.to), others); (err != nil) != c.cycle {
			t.Errorf("%s to %s: %v", c.from, c.to, err)
		}
	}
}

func TestOrigin(t *testing.T) {
	added, recreated := server.Topic{Name: "t", ID: server.TopicID{1}}, server.Topic{Name: "t", ID: server.TopicID{2}}
	q := &Queue{Subscriptions: map[string]Subscription{
		"t": {TopicID: added.ID, Generation: 1, Earliest: 2, Origins: Origins{0: {Offset: 7, Generation: 2}}},
	}}
	for name, c := range map[string]struct {
		topic     server.Topic
		partition int32
		want      Origin
	}{
		"reset":              {added, 0, Origin{7, 2}},
		"existing partition": {added, 1, Origin{-1, 1}},
		"new partition":      {added, 2, Origin{0, 1}},
		"new topic":          {recreated, 0, Origin{0, 1}},
	} {
		if got, ok := q.Origin(c.topic, c.partition); !ok || got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func sampleDefinition(partitions int32) *Queue {
	q := &Queue{Name: "q", ID: ID{1}, CreatedAt: time.Unix(1, 0).UTC(), Settings: Defaults("q"), Generation: 2}
	origins := Origins{0: {Offset: -1, Generation: 2}}
	for p := int32(2); p < partitions; p++ {
		origins[p] = Origin{Offset: 1 << 30, Generation: 1}
	}
	q.Settings.Topics = []string{"t"}
	q.Subscriptions = map[string]Subscription{"t": {TopicID: server.TopicID{3}, Generation: 1, Origins: origins}}
	return q
}

func TestDefinitionEncoding(t *testing.T) {
	want := sampleDefinition(5000)
	value := encodeQueue(want)
	if len(value) > meta.MaxEntry {
		t.Errorf("5000 origins need %d bytes", len(value))
	}
	if got, err := decodeQueue("q", value); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded another queue: %v", err)
	}
	const settings = `{"settings":{"topics":["t"],"lock":1,"max_deliveries":1,"max_locked":1}%s}`
	for _, value := range []string{
		"", "null", "{}", "[]", fmt.Sprintf(settings, ""), fmt.Sprintf(settings, `,"subscriptions":{"t":{"origins":"gA"}}`),
	} {
		if q, err := decodeQueue("q", []byte(value)); err == nil {
			t.Errorf("%s was decoded as %+v", value, q)
		}
	}
}

func FuzzDefinition(f *testing.F) {
	f.Add(encodeQueue(sampleDefinition(4)))
	f.Fuzz(func(t *testing.T, value []byte) {
		q, err := decodeQueue("q", value)
		if err != nil {
			return
		}
		if again, err := decodeQueue("q", encodeQueue(q)); err != nil || !bytes.Equal(encodeQueue(again), encodeQueue(q)) {
			t.Errorf("%s does not survive encoding: %v", value, err)
		}
	})
}

// 0.3.0 stores no owner of dead letters, and drops the field when it changes a queue.
func TestDeadLetterOwnerOfAReleasedDefinition(t *testing.T) {
	const push = `,"push":{"url":"u","concurrency":1,"timeout":1,"owner":"User:a","login":{"user_created":5}}`
	for fields, want := range map[string]*Owner{
		"":                               nil,
		push:                             nil,
		push + `,"dead_letter_owner":{}`: {},
		`,"dead_letter_owner":{"principal":"User:b","user_created":6,"token":"t"}`: {"User:b", Login{UserCreated: 6, Token: "t"}},
	} {
		q, err := decodeQueue("q", []byte(`{"settings":{"lock":1,"max_deliveries":1,"max_locked":1,"dead_letter_topic":"d"`+fields+`}}`))
		if err == nil {
			q, err = decodeQueue("q", encodeQueue(q))
		}
		if err != nil || !reflect.DeepEqual(q.Settings.DeadLetterOwner, want) {
			t.Errorf("%s: %+v, %v", fields, q, err)
		}
	}
}
