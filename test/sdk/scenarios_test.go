package sdk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/chaos"
	"github.com/chroniklog/chronik/test/long"
)

var chronikBinary chaos.SharedBinary

func TestMain(m *testing.M) {
	if os.Getenv(goDriverVariable) != "" {
		os.Exit(runGoDriver())
	}
	m.Run()
	chronikBinary.Remove()
}

func TestScenarios(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_SDK") == "" {
		t.Skip("needs python3, npm and nginx: make sdk")
	}
	bin, err := chronikBinary.Path()
	check(t, err)
	all := drivers(t)
	for _, tt := range []struct {
		name    string
		nodes   int
		secured bool
		run     func(*world)
	}{
		{"jobs through node kills", 3, false, jobsThroughKills},
		{"killed leader", 3, false, recordsThroughKills},
		{"frozen node", 3, true, frozenNode},
		{"rebalance", 1, false, func(w *world) { w.each(rebalance) }},
		{"lost response", 1, false, func(w *world) { w.each(lostResponse) }},
		{"revoked token", 3, true, func(w *world) { w.each(revokedToken) }},
		{"nginx as shipped", 1, false, func(w *world) { w.behindNginx(shippedNginx); recordsThroughKills(w) }},
		{"nginx with defaults", 1, false, func(w *world) { w.behindNginx(defaultNginx); recordsThroughKills(w) }},
		{"binary values and 64-bit numbers", 1, false, exactValues},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.run(newWorld(t, bin, all, tt.nodes, tt.secured))
		})
	}
}

// traffic is one client's single writes, batching producer and stream reader, all on one topic.
type traffic struct {
	topic                      string
	writer, producer, follower *process
	written, sent              sequence
	stops                      []func()
}

func (w *world) startTraffic(d driver) *traffic {
	tr := &traffic{topic: d.name, written: sequence{name: "write"}, sent: sequence{name: "send"}}
	w.createTopic(tr.topic, 3, nil)
	w.Cleanup(func() {
		if w.Failed() {
			partitions, err := w.admin.Partitions(context.Background(), tr.topic)
			w.Logf("%s: %d writes and %d sends were begun; %v; partitions %+v, %v",
				tr.topic, tr.written.count(), tr.sent.count(), tr.follower, partitions, err)
		}
	})
	tr.writer, tr.producer = w.start(d, "writer"), w.start(d, "producer")
	tr.follower = w.start(d, "follower").begin(command{Op: "follow", Topic: tr.topic})
	tr.stops = []func(){
		feed(w.T, func() bool { return tr.writer.try(command{Op: "write", Topic: tr.topic, Records: tr.written.next(2)}) }),
		feed(w.T, func() bool {
			return tr.producer.try(command{Op: "send", Topic: tr.topic, Records: tr.sent.next(sequenceKeys)})
		}),
	}
	return tr
}

// awaitProgress waits until each follower has records for every key that were written after the call.
func awaitProgress(all []*traffic) {
	var waits []func()
	for _, tr := range all {
		for p, s := range map[*process]*sequence{tr.writer: &tr.written, tr.producer: &tr.sent} {
			want := s.count() + sequenceKeys
			waits = append(waits, func() {
				tr.follower.await("gets new records from the "+p.name, func() bool {
					if p.hasEnded() {
						p.t.Fatalf("exited: %v", p)
					}
					return len(s.numbers(tr.follower.printed())) >= want
				})
			})
		}
	}
	for _, await := range waits {
		await()
	}
}

// recordsThroughKills kills every node in turn, so each partition loses its leader and each client its connection.
func recordsThroughKills(w *world) {
	var all []*traffic
	for _, d := range w.drivers {
		all = append(all, w.startTraffic(d))
	}
	w.awaitHealthy()
	for _, m := range w.cluster.Members {
		awaitProgress(all)
		w.cluster.Kill(m)
		if len(w.cluster.Members) > 1 {
			awaitProgress(all)
		}
		w.restart(m)
	}
	awaitProgress(all)

	for _, tr := range all {
		for _, stop := range tr.stops {
			stop()
		}
	}
	for _, tr := range all {
		burst := tr.sent.next(100) // more than a proxy accepts in one request
		for i := range burst {
			burst[i].Value = append(burst[i].Value, bytes.Repeat([]byte(" "), 16<<10)...)
		}
		tr.producer.run(command{Op: "send", Topic: tr.topic, Records: burst})
		tr.producer.run(command{Op: "flush", Topic: tr.topic})
		stored := w.stored(tr.topic)
		tr.written.checkOnceInOrder(w.T, "topic "+tr.topic, stored)
		tr.sent.checkOnceInOrder(w.T, "topic "+tr.topic, stored)
		tr.follower.awaitRecords(len(stored))
		checkSameRecords(w.T, tr.follower.name, tr.follower.printed(), stored)
	}
}

// checkSameRecords compares the records of each partition, in their order.
func checkSameRecords(t *testing.T, what string, got, want []record) {
	t.Helper()
	byPartition := func(a, b record) int { return cmp.Compare(a.Partition, b.Partition) }
	got, want = slices.SortedStableFunc(slices.Values(got), byPartition), slices.SortedStableFunc(slices.Values(want), byPartition)
	for i := range min(len(got), len(want)) {
		if !reflect.DeepEqual(got[i], want[i]) { // unlike bytes.Equal, it tells null from empty
			t.Errorf("%s has %v with header %q, want %v with header %q", what, got[i], got[i].Header, want[i], want[i].Header)
			return
		}
	}
	if len(got) != len(want) {
		t.Errorf("%s has %d records, want %d", what, len(got), len(want))
	}
}

func jobsThroughKills(w *world) {
	portion := long.Size(250, 500)
	total := 20 * portion
	workers, jobs := make([]*process, len(w.drivers)), make([]sequence, len(w.drivers))
	for i, d := range w.drivers {
		w.createTopic(d.name, 3, nil)
		w.createQueue(d.name)
		workers[i], jobs[i].name = w.start(d, "worker").begin(command{Op: "work", Topic: d.name, PauseMs: 20}), "job"
	}
	// Adding jobs in portions keeps the fast workers busy for as long as the slow ones.
	advance := func(portions int) {
		for range portions {
			for i, d := range w.drivers {
				check(w, w.write(w.step(), d.name, jobs[i].next(portion)))
			}
			for i, worker := range workers {
				worker.awaitRecords(jobs[i].count() - portion + 1)
			}
		}
	}
	for _, m := range w.cluster.Members {
		advance(1)
		w.awaitHealthy()
		advance(3)
		w.cluster.Kill(m)
		advance(2)
		w.restart(m)
	}
	advance((total - jobs[0].count()) / portion)

	for i, d := range w.drivers {
		var q client.Queue
		workers[i].await("empties its queue", func() bool {
			w.must(func(ctx context.Context) (err error) {
				q, err = w.admin.Queue(ctx, d.name)
				return err
			})
			return !q.Incomplete && q.Waiting+q.Locked+q.Delayed == 0
		})
		workers[i].stop()
		done := workers[i].printed()
		if got := jobs[i].distinct(done); got != total || q.Dead+q.Expired > 0 {
			w.Errorf("%s did %d of %d jobs, and its queue has %+v", d.name, got, total, q.QueueCounts)
		}
		// A kill repeats only jobs that were in flight. A worker that drops acknowledgments repeats far more.
		if repeated := len(done) - total; repeated > total/5 {
			w.Errorf("%s repeated %d jobs", d.name, repeated)
		}
		w.Logf("%s: %d deliveries", d.name, len(done))
	}
}

func rebalance(w *world, d driver) {
	topic, records := d.name, sequence{name: "record"}
	w.createTopic(topic, 4, nil)
	join := func(role string, pause, session time.Duration, count int) *process {
		p := w.start(d, role).begin(command{
			Op: "consume", Topic: topic, Group: topic, PauseMs: int(pause.Milliseconds()), SessionMs: int(session.Milliseconds()),
		})
		p.awaitRecords(count)
		return p
	}
	describe := func() (g client.Group) {
		w.must(func(ctx context.Context) (err error) {
			g, err = w.admin.Group(ctx, topic)
			return err
		})
		return g
	}
	stopWriting := feed(w.T, func() bool {
		err := w.write(w.Context(), topic, records.next(8))
		if err != nil && w.Context().Err() == nil {
			w.Error(err)
		}
		return err == nil
	})

	first := join("first member", 3*time.Millisecond, time.Minute, 20)
	second := join("second member", time.Millisecond, time.Minute, 20)
	first.awaitRecords(len(first.printed()) + 1)
	first.stop()
	if members := describe().Members; len(members) != 1 {
		w.Errorf("after one of two members has stopped, the group has %+v", members)
	}
	// This member is killed while it handles its first record, so it must have committed nothing.
	join("killed member", time.Hour, 6*time.Second, 1).kill()
	stopWriting()

	handled := func() []record { return slices.Concat(first.printed(), second.printed()) }
	second.await("handles the remaining records", func() bool { return records.distinct(handled()) == records.count() })
	second.stop()
	if got := len(handled()); got != records.count() {
		w.Errorf("the members that stopped gracefully handled %d records, want each of %d once", got, records.count())
	}
	for _, p := range []*process{first, second} {
		next := map[int32]int64{}
		for _, r := range p.printed() {
			if r.Offset < next[r.Partition] {
				w.Fatalf("%s handled %v after offset %d", p.name, r, next[r.Partition]-1)
			}
			next[r.Partition] = r.Offset + 1
		}
	}
	if g := describe(); g.Lag != 0 || len(g.Members) != 0 {
		w.Errorf("the group ends with lag %d and members %+v", g.Lag, g.Members)
	}
}

// counter is the value of a key that the command "increment" changes.
type counter struct {
	N int64 `json:"n"`
}

// createCounter creates a compacted topic whose key "n" has a counter.
func (w *world) createCounter(topic string, n int64) {
	w.createTopic(topic, 1, map[string]string{"cleanup.policy": "compact"})
	check(w, w.write(w.step(), topic, []record{{Key: []byte("n"), Value: fmt.Appendf(nil, `{"n":%d}`, n)}}))
}

func (w *world) checkCounter(topic string, want int64, after string) {
	w.Helper()
	var text json.RawMessage
	w.must(func(ctx context.Context) error {
		return w.admin.Call(ctx, http.MethodGet, client.Path("topics", topic, "keys", "n"), nil, &text)
	})
	var got counter
	if err := json.Unmarshal(text, &got); err != nil || got.N != want {
		w.Fatalf("after %s, the key has %s, want %d", after, text, want)
	}
}

func lostResponse(w *world, d driver) {
	topic, counters := d.name, d.name+"-counter"
	w.createTopic(topic, 3, nil)
	w.createCounter(counters, 0)
	proxy := w.behindLossyProxy()
	p := w.start(d, "writer")
	for _, op := range []string{"write", "batch", "send", "transaction", "increment"} {
		records, before := sequence{name: op}, proxy.lost.Load()
		for range losses {
			switch op {
			case "increment":
				p.run(command{Op: op, Topic: counters, Key: "n"})
			case "write":
				p.run(command{Op: op, Topic: topic, Records: records.next(1)})
			default:
				p.run(command{Op: op, Topic: topic, Records: records.next(2 * sequenceKeys)})
				p.run(command{Op: "flush", Topic: topic})
			}
		}
		if lost := proxy.lost.Load() - before; lost < losses {
			w.Errorf("%s: %d responses were lost, want at least %d", op, lost, losses)
		}
		records.checkOnceInOrder(w.T, op, w.stored(topic))
	}
	w.checkCounter(counters, losses, "increments with lost responses")
}

func revokedToken(w *world, d driver) {
	topic, records := d.name, sequence{name: "record"}
	w.createTopic(topic, 1, nil)
	w.createQueue(topic)
	var token client.NewToken
	w.must(func(ctx context.Context) (err error) {
		token, err = w.admin.CreateToken(ctx, client.TokenSpec{})
		return err
	})
	env := "CHRONIK_TOKEN=" + token.Token
	producer := w.start(d, "producer", env)
	feed(w.T, func() bool {
		return producer.try(command{Op: "send", Topic: topic, Records: records.next(1)}) && producer.try(command{Op: "flush", Topic: topic})
	})
	var readers []*process
	for _, op := range []string{"follow", "consume", "work"} {
		readers = append(readers, w.start(d, op, env).begin(command{Op: op, Topic: topic, Group: topic + "-readers", SessionMs: 30_000}))
	}
	for _, p := range readers {
		p.awaitRecords(1)
	}
	producer.await("is running", func() bool { return true })

	w.must(func(ctx context.Context) error { return w.admin.DeleteToken(ctx, token.ID) })
	// A client that retried would outlast awaitExit: writes retry for a minute, and readers forever.
	for _, p := range append(readers, producer) {
		if p.awaitExit(); p.failure == nil || p.failure.Status != http.StatusUnauthorized || p.failure.Retryable {
			w.Errorf("%v, want a permanent 401", p)
		}
	}
}

func exactValues(w *world) {
	everyByte := make([]byte, 256)
	for i := range everyByte {
		everyByte[i] = byte(i)
	}
	var samples []record
	for _, b := range [][]byte{
		everyByte,
		{0xff},
		{0xed, 0xa0, 0x80}, // a surrogate, which is not valid UTF-8
		[]byte("\ufeffbyte order mark"),
		[]byte("a\r\nb\n\ndata: \u2028\u0085\x00 é😀"),
		[]byte(" a/b+c%2F&d=:YQ==: "),
		[]byte(`{ "n": 18446744073709551615, "x": 1.0 }`),
	} {
		samples = append(samples, record{Key: b, Value: b, Header: b})
	}
	samples = append(samples, record{Key: []byte("empty"), Value: []byte{}, Header: []byte{}})

	const topic = "values"
	w.createTopic(topic, 1, nil)
	var all []*process
	for _, d := range w.drivers {
		all = append(all, w.start(d, "client"))
	}
	var want []record
	for _, p := range all {
		for _, op := range []string{"write", "batch", "send", "transaction"} {
			p.run(command{Op: op, Topic: topic, Records: samples})
			p.run(command{Op: "flush", Topic: topic})
			want = append(want, samples...)
			stored := w.stored(topic)
			for i := range min(len(want), len(stored)) {
				want[i].Offset = stored[i].Offset // transaction markers take offsets too
			}
			if checkSameRecords(w.T, "after "+op+" by the "+p.name+", the topic", stored, want); w.Failed() {
				return
			}
		}
	}
	for _, p := range all {
		p.run(command{Op: "read", Topic: topic})
		checkSameRecords(w.T, p.name, p.printed(), want)
	}

	// Each client increments what each other one wrote. A float64 cannot hold these numbers.
	for i, n := range []int64{1<<53 - 2, math.MaxInt64 - 100, math.MinInt64} {
		counters := fmt.Sprint("counter-", i)
		w.createCounter(counters, n)
		for _, a := range all {
			for _, b := range all {
				for _, p := range []*process{a, b} {
					p.run(command{Op: "increment", Topic: counters, Key: "n"})
					n++
					w.checkCounter(counters, n, "an increment by the "+p.name)
				}
			}
		}
	}
}
