package compat

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// shape is a column of the matrix. A cell passes if the library reads all of the column's logs.
type shape struct {
	name            string
	recipes         []recipe
	moved, restored bool
}

func allRecipes() []recipe {
	return []recipe{largeAbort, abortsAtEnd, openTransaction, endsInTombstone, endsInMarker, trimmedInBatch, trimmedToEnd, withFences}
}

// shapes returns the columns. The full form moves and restores every log.
func shapes(full bool) []shape {
	copied := []recipe{openTransaction, endsInTombstone, endsInMarker, trimmedInBatch}
	if full {
		copied = allRecipes()
	}
	return []shape{
		{name: "large abort", recipes: []recipe{largeAbort, abortsAtEnd}},
		{name: "open transaction", recipes: []recipe{openTransaction}},
		{name: "idle compacted", recipes: []recipe{endsInTombstone, endsInMarker}},
		{name: "trimmed", recipes: []recipe{trimmedInBatch, trimmedToEnd}},
		{name: "fenced", recipes: []recipe{withFences}},
		{name: "moved", recipes: copied, moved: true},
		{name: "restored", recipes: copied, restored: true},
	}
}

const exactlyOnce = "exactly-once loop"

// TestMatrix has each library read logs of every shape from three nodes, and run an exactly-once loop.
func TestMatrix(t *testing.T) {
	m := newMatrix(t, libraries, shapes(wanted(t)))
	t.Parallel()
	source, b := chronikBrokers(t, 1), chronikBrokers(t, 3)
	restored := m.write(t, source, func(s shape) bool { return s.restored })
	source.compact(t, restored)
	b.restore(t, source, restored)
	moved := m.write(t, b, func(s shape) bool { return s.moved })
	others := m.write(t, b, func(s shape) bool { return !s.moved && !s.restored })
	b.compact(t, slices.Concat(moved, others))
	b.move(t, moved)
	m.run(t, b)
}

// TestMatrixOnKafka proves that the limitations which TestMatrix accepts are those of the libraries:
// they must show on Apache Kafka, too. This also validates the drivers and the checks.
func TestMatrixOnKafka(t *testing.T) {
	onlyFull(t)
	columns := slices.DeleteFunc(shapes(true), func(s shape) bool {
		return s.moved || s.restored || slices.ContainsFunc(s.recipes, func(r recipe) bool { return r.chronikOnly })
	})
	lib, m := jars(t), newMatrix(t, libraries, columns)
	t.Parallel()
	b := apacheBrokers(t, lib)
	b.compact(t, m.write(t, b, func(shape) bool { return true }))
	m.run(t, b)
}

// matrix holds the logs of all cells. Each library has its own, because a check appends to them.
type matrix struct {
	libraries []library
	shapes    []shape
	commands  map[string][]string       // by library
	logs      map[[2]string][]*topicLog // by library and shape
}

func newMatrix(t *testing.T, rows []library, columns []shape) *matrix {
	t.Helper()
	m := &matrix{libraries: rows, shapes: columns, commands: map[string][]string{}, logs: map[[2]string][]*topicLog{}}
	for _, lib := range rows {
		m.commands[lib.name] = lib.build(t)
	}
	return m
}

func topicName(parts ...string) string { return strings.ReplaceAll(strings.Join(parts, "."), " ", "-") }

// write creates the logs of the selected shapes.
func (m *matrix) write(t *testing.T, b *brokers, selected func(shape) bool) (logs []*topicLog) {
	t.Helper()
	for _, lib := range m.libraries {
		for _, s := range m.shapes {
			if !selected(s) {
				continue
			}
			cell := [2]string{lib.name, s.name}
			for _, r := range s.recipes {
				m.logs[cell] = append(m.logs[cell], b.create(t, topicName(lib.name, s.name, r.name), r))
			}
			logs = append(logs, m.logs[cell]...)
		}
	}
	for _, l := range logs {
		l.write(t, l)
	}
	return logs
}

// run checks all cells concurrently. They mostly wait, so they share one slot of -parallel.
func (m *matrix) run(t *testing.T, b *brokers) {
	var rows sync.WaitGroup
	defer rows.Wait()
	for _, lib := range m.libraries {
		rows.Go(func() { t.Run(lib.name, func(t *testing.T) { m.runRow(t, b, lib) }) })
	}
}

func (m *matrix) runRow(t *testing.T, b *brokers, lib library) {
	d := startDriver(t, m.commands[lib.name], b.seed)
	var cells sync.WaitGroup
	defer cells.Wait()
	for _, s := range m.shapes {
		for _, l := range m.logs[[2]string{lib.name, s.name}] {
			cells.Go(func() { t.Run(s.name+"/"+l.name, func(t *testing.T) { checkRead(t, lib, d, l) }) })
		}
	}
	if !lib.ignoresTransactions {
		t.Run(exactlyOnce, func(t *testing.T) { checkCopy(t, b, d, topicName(lib.name, exactlyOnce)) })
	}
}

// checkRead has the driver read the log to its end, and then what is committed while it waits there.
func checkRead(t *testing.T, lib library, d *driver, l *topicLog) {
	started := time.Now()
	receivesAll := func() error {
		got, err := d.result(l.topic)
		for i := 1; i < len(got); i++ {
			if got[i].offset <= got[i-1].offset {
				t.Fatalf("received %v after %v", got[i], got[i-1])
			}
		}
		if lib.ignoresTransactions && l.transactional {
			got = slices.DeleteFunc(got, func(r logRecord) bool {
				return r.isMarker() || l.brokers.chronik == nil && slices.Contains(l.aborted, r)
			})
		}
		want := l.visible()
		mismatch := fmt.Errorf("received %v, want %v", got[:min(len(got), 20)], want)
		switch {
		case err != nil:
			t.Fatalf("%v; %v", err, mismatch)
		case len(got) > len(want) || !slices.Equal(got, want[:len(got)]):
			t.Fatal(mismatch)
		case len(got) < len(want):
			return mismatch
		}
		return nil
	}
	d.send(t, "read", l.topic)
	awaitIdle(t, l, started, receivesAll)
	if len(l.open) > 0 {
		l.end(t, kgo.TryCommit)
		awaitIdle(t, l, started, receivesAll)
	}
	l.append(t, "late=1")
	awaitIdle(t, l, started, receivesAll)
	if !lib.ignoresTransactions || !l.transactional {
		return
	}
	got, _ := d.result(l.topic)
	if !slices.ContainsFunc(got, logRecord.isMarker) {
		t.Error("received no transaction marker, but the library is documented to return them")
	}
	if l.brokers.chronik == nil && !l.compacted && len(l.aborted) > 0 && !slices.Contains(got, l.aborted[0]) {
		t.Error("received no aborted record, but the library is documented to return them from Apache Kafka")
	}
}

// awaitIdle waits until done returns nil while the consumer is in a long poll, which means that it has
// reached the end of the log. It fails the test if the consumer spins.
func awaitIdle(t *testing.T, l *topicLog, started time.Time, done func() error) {
	t.Helper()
	// By default, every library lets a fetch wait for 500 ms or more. A slow machine only loosens the limit.
	const longPoll, fetchesToRead, fetchesPerSecond = 250 * time.Millisecond, 50, 4
	eventually(t, func() error {
		err := done()
		fetches, elapsed := l.brokers.fetches.of(l.topic), time.Since(started)
		if fetches.count > fetchesToRead+int(fetchesPerSecond*elapsed.Seconds()) {
			t.Fatalf("the consumer spins: %d fetches in %v; missing result: %v", fetches.count, elapsed.Round(time.Millisecond), err)
		}
		if err == nil && (fetches.pending.IsZero() || time.Since(fetches.pending) < longPoll) {
			return fmt.Errorf("the consumer does not wait at the end of the log, after %d fetches", fetches.count)
		}
		return err
	})
}

// checkCopy has the driver copy a topic in transactions, one of which it aborts.
func checkCopy(t *testing.T, b *brokers, d *driver, topic string) {
	in, out := b.create(t, topic, recipe{}), b.create(t, topic+".output", recipe{})
	in.append(t, "a=1", "b=2", "abort=3", "c=4")
	sameContent := func(a, b logRecord) bool { return a.key == b.key && a.value == b.value }
	copiesAll := func() error {
		if _, err := d.result(topic); err != nil {
			t.Fatal(err)
		}
		want := in.visible()
		offsets, err := b.admin.FetchOffsets(t.Context(), topic)
		if err != nil {
			return err
		}
		if o, _ := offsets.Lookup(topic, 0); o.At != int64(len(want)) {
			return fmt.Errorf("the group's offset is %d, want %d", o.At, len(want))
		}
		got, err := b.stored(t, out.topic, true)
		if err == nil && !slices.EqualFunc(got, want, sameContent) {
			return fmt.Errorf("the output is %v, want the keys and values of %v", got, want)
		}
		return err
	}
	started := time.Now()
	d.send(t, "copy", topic, out.topic)
	awaitIdle(t, in, started, copiesAll)
	in.append(t, "late=5")
	awaitIdle(t, in, started, copiesAll)

	want := slices.Insert(in.visible(), 2, logRecord{key: "abort", value: "3"})
	if got, err := b.stored(t, out.topic, false); err != nil || !slices.EqualFunc(got, want, sameContent) {
		t.Errorf("with aborted records, the output is %v (error: %v), want the keys and values of %v", got, err, want)
	}
}
