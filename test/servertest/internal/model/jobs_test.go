package model

import (
	"fmt"
	"sync"
	"time"
)

// behavior is what workers do with a job.
type behavior int

const (
	succeeds behavior = iota
	failsOnce
	alwaysFails
	isRejected
)

// job is a record of the queue's topic, and what clients know about it. Times are real, except due.
type job struct {
	value     string
	partition int32
	offset    int64
	behavior  behavior
	due       time.Time // by the nodes' clock

	outcome    outcome // of its write
	writtenAt  time.Time
	deliveries int
	// acceptSent is the time of the first accept, which may have been applied, and acceptedAt
	// that of the first confirmation.
	acceptSent, acceptedAt time.Time
}

func (j *job) String() string {
	return fmt.Sprintf("%s at %d/%d (%v; %d deliveries; accept sent %s, confirmed %s)",
		j.value, j.partition, j.offset, j.outcome, j.deliveries, timestamp(j.acceptSent), timestamp(j.acceptedAt))
}

// jobModel is the model of the queue.
type jobModel struct {
	mu    sync.Mutex
	jobs  map[string]*job
	ends  [jobPartitions]int64 // after the highest acknowledged offset
	trims [jobPartitions]int64 // the highest that were requested
	// unsureTrims are the highest trims with an unknown outcome. The queue may have seen one that a failover has undone.
	unsureTrims [jobPartitions]int64
}

func newJobModel() *jobModel { return &jobModel{jobs: map[string]*job{}} }

func (m *jobModel) add(j *job) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.jobs[j.value] = j
}

func (m *jobModel) addUnsureTrim(partition int32, before int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unsureTrims[partition] = max(m.unsureTrims[partition], before)
}

func (m *jobModel) written(j *job, a attempt) {
	m.mu.Lock()
	defer m.mu.Unlock()
	j.outcome, j.writtenAt = a.outcome, time.Now()
	if len(a.offsets) == 1 {
		j.offset = a.offsets[0]
		m.ends[j.partition] = max(m.ends[j.partition], j.offset+1)
	}
}

// trim returns an offset that a partition can be trimmed to.
func (m *jobModel) trim(p int32, share float64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := int64(float64(m.ends[p]) * share)
	m.trims[p] = max(m.trims[p], before)
	return before
}

func (m *jobModel) trimmedTo(p int32) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trims[p]
}

// delivered records the response to a request that was sent at a real time. now is the nodes' time.
func (m *jobModel) delivered(value string, sent, now time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	j := m.jobs[value]
	switch {
	case j == nil:
		return fmt.Errorf("rejected or aborted, but applied: %q was never written", value)
	case now.Before(j.due):
		return fmt.Errorf("delivered early, by %v: %v", j.due.Sub(now), j)
	case !j.acceptedAt.IsZero() && j.acceptedAt.Before(sent):
		return fmt.Errorf("delivered after its accept, to a request of %s: %v", timestamp(sent), j)
	}
	j.deliveries++
	return nil
}

func (m *jobModel) acceptedBefore(value string, t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	j := m.jobs[value]
	return j != nil && !j.acceptedAt.IsZero() && j.acceptedAt.Before(t)
}

// decide returns what a worker does with a delivery, and notes an accept before it is sent.
func (m *jobModel) decide(value string, delivery int) behavior {
	m.mu.Lock()
	defer m.mu.Unlock()
	j := m.jobs[value]
	if j == nil {
		return isRejected
	}
	if j.behavior != succeeds && (j.behavior != failsOnce || delivery == 1) {
		return j.behavior
	}
	if j.acceptSent.IsZero() {
		j.acceptSent = time.Now()
	}
	return succeeds
}

func (m *jobModel) confirm(value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[value]; j.acceptedAt.IsZero() {
		j.acceptedAt = time.Now()
	}
}

// inBackup returns the model of a restored backup. What happened while it was taken may be in it or not.
func (m *jobModel) inBackup(b savedBackup) *jobModel {
	m.mu.Lock()
	defer m.mu.Unlock()
	restored := newJobModel()
	restored.unsureTrims = m.unsureTrims
	for value, original := range m.jobs {
		j := *original
		if j.outcome == acknowledged && j.writtenAt.After(b.began) {
			j.outcome = unknown
		}
		if j.acceptedAt.After(b.began) {
			j.acceptedAt = time.Time{}
		}
		if j.acceptSent.After(b.ended) {
			j.acceptSent = time.Time{}
		}
		j.deliveries, restored.jobs[value] = 0, &j
	}
	return restored
}

// queueEnd is the state after the queue was drained.
type queueEnd struct {
	counts          queueCounts
	stored, letters []storedRecord
	mayRepeat       bool // a dead letter may have been written twice
}

// check requires each job to be accepted, dead-lettered, or trimmed and counted as expired.
func (m *jobModel) check(end queueEnd) (found []violation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	violate := func(format string, args ...any) {
		found = append(found, violation{message: fmt.Sprintf(format, args...)})
	}
	stored, letters := map[string]bool{}, map[string]int{}
	for _, record := range end.stored {
		j := m.jobs[record.Value]
		stored[record.Value] = j == nil || record.Offset >= m.unsureTrims[j.partition]
	}
	for _, record := range end.letters {
		letters[record.Value]++
	}
	mustExpire := 0
	for value, j := range m.jobs {
		switch unfinished := j.acceptSent.IsZero() && letters[value] == 0; {
		case j.outcome == notApplied && j.deliveries+letters[value] > 0:
			violate("rejected or aborted, but applied: %v", j)
		case letters[value] > 1 && !end.mayRepeat:
			violate("applied twice: %d dead letters of %v", letters[value], j)
		case unfinished && stored[value]:
			violate("job lost: %v is neither accepted nor dead-lettered", j)
		case unfinished && j.outcome == acknowledged:
			mustExpire++
		}
	}
	if end.counts.Expired < mustExpire {
		violate("job lost: %d unfinished jobs were trimmed, but %d are counted as expired", mustExpire, end.counts.Expired)
	}
	if end.counts.Dead > len(letters) {
		violate("job lost: %d are counted as dead, but %d have a dead letter", end.counts.Dead, len(letters))
	}
	return found
}
