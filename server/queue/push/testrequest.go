package push

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
)

// The test requests that a node has in flight, for one queue and for all.
const maxQueueTests, maxTests = 4, 64

// tooManyTestsError is server.ErrThrottled without its text, which is about writes.
type tooManyTestsError struct{}

// Error implements error.
func (tooManyTestsError) Error() string {
	return fmt.Sprintf("a node sends at most %d test requests at a time for a queue, and %d in all; retry when one has ended", maxQueueTests, maxTests)
}

func (tooManyTestsError) Unwrap() error { return server.ErrThrottled }

// testSlots counts the test requests in flight.
type testSlots struct {
	mu      sync.Mutex
	total   int
	byQueue map[queue.ID]int
}

func (t *testSlots) acquire(id queue.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.total >= maxTests || t.byQueue[id] >= maxQueueTests {
		return false
	}
	t.total++
	t.byQueue[id]++
	return true
}

func (t *testSlots) release(id queue.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.total--
	if t.byQueue[id]--; t.byQueue[id] == 0 {
		delete(t.byQueue, id)
	}
}

// Test sends a test request to the endpoint of a queue that has one, and adds it to the history. The response has no
// effect on the queue. After an error, nothing was sent. It checks no permissions.
func (s *Service) Test(ctx context.Context, q *queue.Queue) (Attempt, error) {
	if err := s.checkHistory(ctx); err != nil {
		return Attempt{}, err
	}
	if s.running.Err() != nil {
		return Attempt{}, fmt.Errorf("send a test request: %w", server.ErrShuttingDown)
	}
	if !s.tests.acquire(q.ID) {
		return Attempt{}, tooManyTestsError{}
	}
	defer s.tests.release(q.ID)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()

	a := s.newAttempt(q, "msg_test_"+rand.Text())
	body, _ := json.Marshal(struct { // never fails for strings
		Type      string `json:"type"`
		Queue     string `json:"queue"`
		Timestamp string `json:"timestamp"`
	}{"chronik.test", q.Name, time.UnixMicro(a.Time).UTC().Format(time.RFC3339)})
	headers := [...]string{"Content-Type", contentType(q.Settings.Push, typeJSON, body), "Log-Test", "true"}
	if req, err := s.newRequest(ctx, q, &a, body, headers); err != nil {
		a.Error = invalidReason
	} else {
		s.post(req, q.Settings.Push.Timeout, credentialsOf(q.Settings.Push), &a, nil)
	}
	s.history.RecordNow(ctx, &a)
	return a, nil
}
