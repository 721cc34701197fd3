package model

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// action is a request that changes a task.
type action string

const (
	acceptJob  action = "accept"
	rejectJob  action = "reject"
	cancelJob  action = "cancel"
	purgeLive  action = "purge"
	purgeDead  action = "purge with include_dead"
	resendJob  action = "resend"
	redriveJob action = "redrive"
	deliverNow action = "deliver-now"
)

// span is the real time from a request to its response.
type span struct{ sent, ended time.Time }

func since(sent time.Time) span { return span{sent, time.Now()} }

func (s span) String() string { return timestamp(s.sent) + " to " + timestamp(s.ended) }

// change is an action, and what its client was told. Unless it is acknowledged, it may take
// effect at any time after it was sent.
type change struct {
	action
	span
	outcome outcome
}

// precedes reports whether the change has certainly taken effect before a time.
func (c *change) precedes(t time.Time) bool { return c.outcome == acknowledged && c.ended.Before(t) }

// mayPrecede reports whether the change can have taken effect before a time.
func (c *change) mayPrecede(t time.Time) bool { return c.outcome != notApplied && c.sent.Before(t) }

func (c *change) revives() bool { return c.action == resendJob || c.action == redriveJob }

// task is a record of the filtered queue's topic.
type task struct {
	id        string
	matches   bool // the queue's filter
	delayed   bool // for longer than any run
	partition int32
	offset    int64
	write     change
	changes   []*change // including purges
}

func (t *task) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s at %d/%d (delayed: %t), written %v (%v)", t.id, t.partition, t.offset, t.delayed, t.write.span, t.write.outcome)
	for _, c := range t.changes {
		fmt.Fprintf(&text, "\n\t%s %v: %v", c.action, c.span, c.outcome)
	}
	return text.String()
}

// certainly returns an action whose effect has lasted for all of a span, or "".
func (t *task) certainly(during span, actions ...action) action {
	for _, c := range t.changes {
		mayUndo := func(u *change) bool { return u.revives() && u.mayPrecede(during.ended) && !u.precedes(c.sent) }
		// A purge may miss a record that is being written.
		if slices.Contains(actions, c.action) && c.precedes(during.sent) && t.write.precedes(c.sent) && !slices.ContainsFunc(t.changes, mayUndo) {
			return c.action
		}
	}
	return ""
}

// possibly reports whether one of the actions can be in effect at some time of a span.
func (t *task) possibly(during span, actions ...action) bool {
	return slices.ContainsFunc(t.changes, func(c *change) bool {
		undoes := func(u *change) bool { return u.revives() && u.precedes(during.sent) && c.precedes(u.sent) }
		return slices.Contains(actions, c.action) && c.mayPrecede(during.ended) && !slices.ContainsFunc(t.changes, undoes)
	})
}

// count returns how many of the actions have taken effect, at least before a span and at most before its end.
func (t *task) count(during span, actions ...action) (least, most int) {
	for _, c := range t.changes {
		if slices.Contains(actions, c.action) && c.precedes(during.sent) {
			least++
		}
		if slices.Contains(actions, c.action) && c.mayPrecede(during.ended) {
			most++
		}
	}
	return least, most
}

// due reports whether the task's delay must have ended, and whether it may have.
func (t *task) due(during span) (must, may bool) {
	least, most := t.count(during, deliverNow, resendJob)
	return !t.delayed || least > 0, !t.delayed || most > 0
}

// jobState is the response to a lookup.
type jobState struct {
	Partition     int32
	Offset        int64
	State, Detail string
	Redrives      int
	LastError     string `json:"last_error"`
	Record        struct{ Value string }
}

// dying reports whether the job has failed, and waits for its dead letter to be written.
func (s jobState) dying() bool {
	return s.State == "waiting" && strings.Contains(s.Detail, "dead letter")
}

// allows reports whether the task can be in a state at some time of a span.
func (t *task) allows(state string, during span) bool {
	mustBeDue, mayBeDue := t.due(during)
	switch ended := t.certainly(during, acceptJob, cancelJob); {
	case !t.matches:
		return state == "skipped"
	case state == "accepted":
		return t.possibly(during, acceptJob) && t.certainly(during, cancelJob, rejectJob) == ""
	case state == "canceled":
		return t.possibly(during, cancelJob, purgeLive, purgeDead) && t.certainly(during, acceptJob) == ""
	case state == "dead":
		return t.possibly(during, rejectJob) && ended == "" && t.certainly(during, purgeDead) == ""
	case ended != "" || t.certainly(during, rejectJob, purgeLive, purgeDead) != "":
		return false
	case state == "delayed":
		return !mustBeDue
	}
	return mayBeDue && (state == "waiting" || state == "locked")
}

// failure is the reason that workers give for a task.
func failure(id string) string { return "failure of " + id }

// taskModel is the model of the filtered queue. Requests for a task overlap, so it keeps when
// each ran, and a response must fit some order of them.
type taskModel struct {
	mu      sync.Mutex
	tasks   map[string]*task
	written []*task   // those with a known offset
	purges  []*change // for tasks that are added later
}

func newTaskModel() *taskModel { return &taskModel{tasks: map[string]*task{}} }

func (m *taskModel) add(t *task) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.write.sent = time.Now()
	t.changes = slices.DeleteFunc(slices.Clone(m.purges), func(c *change) bool { return c.outcome != unknown })
	m.tasks[t.id] = t
}

func (m *taskModel) wrote(t *task, a attempt) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.write.ended, t.write.outcome = time.Now(), a.outcome
	if len(a.offsets) == 1 {
		t.offset, m.written = a.offsets[0], append(m.written, t)
	}
}

// recent returns the task that was written so many before the latest, or the first one, or nil.
func (m *taskModel) recent(back int) *task {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.written) == 0 {
		return nil
	}
	return m.written[max(0, len(m.written)-1-back)]
}

// begin records a change before it is sent. A purge has no id.
func (m *taskModel) begin(a action, id string) *change {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &change{action: a, span: span{sent: time.Now()}}
	if id == "" {
		m.purges = append(m.purges, c)
		for _, t := range m.tasks {
			t.changes = append(t.changes, c)
		}
	} else if t := m.tasks[id]; t != nil {
		t.changes = append(t.changes, c)
	}
	return c
}

func (m *taskModel) end(c *change, o outcome) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c.ended, c.outcome = time.Now(), o
}

// delivered checks a delivery to a request.
func (m *taskModel) delivered(id string, during span) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tasks[id]
	if t == nil || t.write.outcome == notApplied {
		return fmt.Errorf("rejected or aborted, but applied: %q was never written", id)
	}
	if !t.matches {
		return fmt.Errorf("delivered despite the filter: %v", t)
	}
	if _, may := t.due(during); !may {
		return fmt.Errorf("delivered early: %v", t)
	}
	if a := t.certainly(during, acceptJob, rejectJob, cancelJob, purgeLive, purgeDead); a != "" {
		return fmt.Errorf("delivered after its %s, to a request of %v: %v", a, during, t)
	}
	return nil
}

// described checks what a request was told about a task.
func (m *taskModel) described(id string, s jobState, during span) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tasks[id]
	if t == nil {
		return fmt.Errorf("wrong job state: %q was never written, but is %+v", id, s)
	}
	if s.dying() {
		s.State = "dead"
	}
	_, revivals := t.count(during, resendJob, redriveJob)
	redrives, _ := t.count(during, redriveJob)
	wrongError := s.LastError != failure(id) && (s.State == "dead" || strings.HasPrefix(s.LastError, failure("")))
	if !t.allows(s.State, during) || s.Redrives < redrives || s.Redrives > revivals || wrongError {
		return fmt.Errorf("wrong job state: a request of %v got %s, %d redrives and the error %q for %v", during, s.State, s.Redrives, s.LastError, t)
	}
	return nil
}

// inBackup returns the model of a restored backup. What happened while it was taken may be in it or not.
func (m *taskModel) inBackup(b savedBackup) *taskModel {
	m.mu.Lock()
	defer m.mu.Unlock()
	inBackup := func(c change) *change {
		switch {
		case c.sent.After(b.ended):
			c.outcome = notApplied
		case c.outcome == acknowledged && c.ended.After(b.began):
			c.outcome = unknown
		}
		return &c
	}
	restored := newTaskModel()
	for id, original := range m.tasks {
		t := *original
		t.write, t.changes, restored.tasks[id] = *inBackup(t.write), nil, &t
		for _, c := range original.changes {
			t.changes = append(t.changes, inBackup(*c))
		}
	}
	return restored
}
