package model

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// operation is a client that runs while faults are injected.
type operation struct {
	workers int
	// run returns when worker.next says so. It records each write in the history before sending it.
	run func(*worker)
}

// operations are the features under test. Compaction and retention need no client.
func operations() map[string]operation {
	return map[string]operation{
		"flip":              {0, nil}, // it runs after the faults, because it may lose acknowledged records
		"append":            {1, plainAppends},
		"idempotent":        {1, idempotentAppends},
		"upload":            {1, uploads},
		"slow-upload":       {3, slowUploads},
		"events":            {1, eventUploads},
		"expect-offset":     {5, conditionClients},
		"transaction":       {3, httpTransactions},
		"sequence":          {2 * feedPartitions, sequencedAppends},
		"stream":            {1 + 3*feedPartitions, streamClients},
		"group":             {4, groupClients},
		"group-migration":   {4, migratingMembers},
		"group-trim":        {2, overtakenClients},
		"resize":            {resizedPartitions, resizes},
		"group-offsets":     {1, groupCommits},
		"keys":              {4, keyClients},
		"erase":             {3, chatClients},
		"durable-stream":    {4, answerClients},
		"large-rows":        {3, largeRows},
		"kafka-produce":     {1, kafkaProduces},
		"kafka-transaction": {3, kafkaTransactions},
		"queue":             {7, queueClients},
		"job-control":       {6, controlClients},
		"rate-limit":        {3, limitedReceives},
		"schedule":          {3, scheduleClients},
		"trim":              {1, trims},
		"add-partitions":    {1, addPartitions},
		"growth":            {1, growthClients},
		"move-leader":       {1, moveLeaders},
		"reassign":          {1, reassignments},
		"backup":            {1, backups},
		"restore-point":     {1, restorePoints},
		"topic-restore":     {1, topicRestores},
		"tiering":           {5, tieringClients},
		"rewind":            {0, nil},          // it runs after the faults, because it loses acknowledged records
		"mirror":            {1, plainAppends}, // the standby has its own goroutines
		"standby":           {1, plainAppends}, // likewise
	}
}

// worker is one goroutine of an operation. It has its own keys and its own group.
type worker struct {
	*run
	rng       *rand.Rand
	operation string
	name      string
	index     int // among the workers of its operation
	began     time.Time
	values    int // created so far
	keys      int // chosen so far
	committed int // the last group offset

	// These are the run's, except for the clients of a restored backup or a failover.
	active  context.Context
	cluster *cluster
	history *history
	jobs    *jobModel
}

func (r *run) startOperations() {
	for _, name := range split(r.plan.operations) {
		op := operations()[name]
		for i := range op.workers {
			w := r.newWorker(name, i)
			r.workers.Go(func() { op.run(w) })
		}
	}
}

func (r *run) newWorker(operation string, i int) *worker {
	name := fmt.Sprint(operation, i)
	return &worker{
		run: r, rng: r.plan.random("worker " + name), operation: operation, name: name, index: i, began: time.Now(),
		active: r.active, cluster: r.cluster, history: r.history, jobs: r.jobs,
	}
}

// fullLoadTime is how long a worker runs at its full rate. Its short pauses then grow with its age, up to slowPauseMillis.
// Otherwise, a slow fault leaves more tiny segments and objects, which slow the next fault until the seed times out.
const (
	fullLoadTime    = 15 * time.Second
	slowPauseMillis = 500
)

// next waits up to so many milliseconds, and reports whether the worker is to continue.
func (w *worker) next(mostMillis int) bool {
	slowed := float64(mostMillis) * float64(time.Since(w.began)) / float64(fullLoadTime)
	mostMillis = max(mostMillis, min(int(slowed), slowPauseMillis))
	return sleep(w.active, millis(w.rng, mostMillis/4, mostMillis))
}

func (w *worker) chance(probability float64) bool { return w.rng.Float64() < probability }

func (w *worker) anyNode() int32 { return 1 + w.rng.Int32N(3) }

func (w *worker) newValue() string {
	w.values++
	return fmt.Sprintf("%s-%d", w.name, w.values)
}

// padded is a value as it is sent: large enough to fill segments.
func padded(value string) string { return value + strings.Repeat(" ", 600) }

// bulky is so large that a follower's fetch often ends between a record and its marker.
func bulky(value string) string { return value + strings.Repeat(" ", 6000) }

// A value is sent as a JSON event between these. The white space and the escape must be stored.
const eventStart, eventEnd = `{ "id": "`, `", "n": 1.0, "s": "\u0061}" }`

func unpadded(value string) string {
	if id, ok := strings.CutPrefix(value, eventStart); ok {
		value = strings.TrimSuffix(id, eventEnd)
	}
	return strings.TrimRight(value, " ")
}

// logRecord is a new record for a topic that is not compacted.
func (w *worker) logRecord() effect {
	p := partitionID{events, w.rng.Int32N(w.eventPartitions.Load())}
	if w.chance(0.25) {
		p = partitionID{expiring, 0}
	}
	return w.recordFor(p)
}

func (w *worker) recordFor(p partitionID) effect {
	return effect{partitionID: p, value: w.newValue(), offset: noOffset}
}

// nextKey mostly chooses from a window that moves, and sometimes an old key. So most values
// and tombstones that are written during a fault are still the latest at the end of the run.
func (w *worker) nextKey() string {
	w.keys++
	n := w.keys/4 + w.rng.IntN(4)
	if w.chance(0.3) {
		n = w.rng.IntN(n + 1)
	}
	return fmt.Sprintf("%s-k%d", w.name, n)
}

func partitionOf(key string, count int) int32 {
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic(table).Partition(&kgo.Record{Key: []byte(key)}, count))
}

func tableRecord(key, value string) effect {
	return effect{partitionID: partitionID{table, partitionOf(key, tablePartitions)}, key: key, value: value, offset: noOffset}
}

// groupOffset is a new offset for the worker's group.
func (w *worker) groupOffset() effect {
	w.committed++
	value := offsetValue(w.name, int64(w.committed))
	return effect{partitionID: partitionID{topic: groupOffsets}, key: w.name, value: value, offset: noOffset}
}

func offsetValue(group string, offset int64) string {
	return group + ":" + strconv.FormatInt(offset, 10)
}

// transactionRecords are records for several partitions, with at most one for each key.
func (w *worker) transactionRecords() []effect {
	effects := []effect{w.logRecord()}
	if w.chance(0.5) {
		effects = append(effects, w.logRecord())
	}
	used := map[string]bool{}
	for range 1 + w.rng.IntN(3) {
		key, value := w.nextKey(), w.newValue()
		if w.chance(0.25) {
			value = ""
		}
		if !used[key] {
			used[key], effects = true, append(effects, tableRecord(key, value))
		}
	}
	return effects
}

func (w *worker) begin(effects ...effect) *write {
	return w.history.begin(&write{operation: w.operation, effects: effects})
}

func (w *worker) record(wr *write, a attempt) {
	if err := w.history.record(wr, a); err != nil {
		w.violate("wrong offset: %v", err)
	}
}
