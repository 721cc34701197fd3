package upload

import (
	"net/http"
	"sync"

	"github.com/chroniklog/chronik/api/middleware"
)

// memory counts the bytes that a stream holds. What exceeds middleware.StreamCharge, which
// the request was charged at its start, is charged to the node's bytes in flight.
type memory struct {
	w        http.ResponseWriter
	maxLines int64

	mu      sync.Mutex
	lines   int64 // bytes of the lines that await their results
	charged int64 // for lines
}

// charge counts n bytes if there is room, or releases -n. With spare, only the spare part of
// the node's limit may be used.
func (m *memory) charge(n int, spare bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return middleware.Charge(m.w, int64(n), spare)
}

// addLines counts n bytes of lines, or releases -n.
func (m *memory) addLines(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lines += n; m.owed() < 0 {
		m.settle()
	}
}

// hasRoom reports whether the stream may read more lines. If the node has no room, the
// stream must wait for its own results until it needs none.
func (m *memory) hasRoom() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lines <= m.maxLines && m.settle()
}

func (m *memory) owed() int64 { return max(m.lines-middleware.StreamCharge, 0) - m.charged }

func (m *memory) settle() bool {
	owed := m.owed()
	if owed != 0 && !middleware.Charge(m.w, owed, true) {
		return false
	}
	m.charged += owed
	return true
}
