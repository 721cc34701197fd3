package api

import (
	"net/http"
	"sync"

	"github.com/chroniklog/chronik/api/middleware"
)

// lineLoad counts what a stream holds. What it was not charged for when it began
// is charged to the node's bytes in flight.
type lineLoad struct {
	w    http.ResponseWriter
	most int64 // of lines

	mu      sync.Mutex
	lines   int64 // that await their answers, with their results
	charged int64 // for lines
}

// buffer counts a buffer that grows, if there is room, or shrinks.
func (l *lineLoad) buffer(more int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return middleware.Charge(l.w, int64(more), false)
}

// spare counts queued results, which may use only the spare part of the node's limit.
func (l *lineLoad) spare(more int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return middleware.Charge(l.w, int64(more), true)
}

// add counts bytes of lines.
func (l *lineLoad) add(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines += bytes
}

// answered counts bytes no longer.
func (l *lineLoad) answered(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines -= bytes
	if l.owed() < 0 {
		l.charge()
	}
}

// fits tells whether the stream may take more lines. Where the node has no room,
// it has to wait for answers to its own, until it needs none.
func (l *lineLoad) fits() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines <= l.most && l.charge()
}

func (l *lineLoad) owed() int64 { return max(l.lines-middleware.StreamCharge, 0) - l.charged }

func (l *lineLoad) charge() bool {
	owed := l.owed()
	if owed != 0 && !middleware.Charge(l.w, owed, true) {
		return false
	}
	l.charged += owed
	return true
}
