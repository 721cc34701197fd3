package entries

import (
	"sync"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// Schedules reports the changes of ScheduleSpace.
type Schedules struct {
	mu      sync.Mutex
	changed func(name string)
}

// Watch sets the function that is called after a definition has changed, with an empty name if any
// of them may have. It must not block. Nil ends the calls.
func (s *Schedules) Watch(changed func(name string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = changed
}

func (s *Schedules) applied(events []meta.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		return
	}
	for _, event := range events {
		switch e := event.(type) {
		case meta.EntryChanged:
			if e.Space == metalog.ScheduleSpace {
				s.changed(e.Key)
			}
		case meta.EntriesChanged:
			if e.Space == metalog.ScheduleSpace {
				s.changed("")
			}
		case meta.ImageReplaced:
			s.changed("")
		}
	}
}
