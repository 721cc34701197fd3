// Package entries gives the queues, the schedules and the schema registry access to their metadata entries.
// Package server exports Queues and Schemas, so their exported methods are released API.
package entries

import (
	"context"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Nodes waits until every live node has applied an index; *nodes.Set implements it.
type Nodes interface {
	AwaitAllNodes(ctx context.Context, index uint64) error
}

// Set holds a node's Queues, Schedules and Schemas.
type Set struct {
	Schedules Schedules
	Queues    Queues
	Schemas   Schemas
}

// New returns a Set that has no entries until Start.
func New(log *metalog.Log, ns Nodes) *Set {
	s := &Set{Schedules: Schedules{log}, Queues: Queues{meta: log, nodes: ns}, Schemas: Schemas{meta: log, nodes: ns}}
	log.Watch(spaces.Queues, s.Queues.notify)
	for _, space := range append(readonly.Spaces(), spaces.SourceSecret) {
		log.Watch(space, func(string) { s.Queues.notify("") })
	}
	return s
}

// Start makes the entries readable. The metadata must have caught up.
func (s *Set) Start() {
	s.Queues.start()
	s.Schemas.start()
}

// Applied receives the events of each applied entry of the metadata log. It does not block.
// The registry does not use Watch, because it needs the values of each command together.
func (s *Set) Applied(events []meta.Event) { s.Schemas.applied(events) }

// Schedules reports the changes of schedules' definitions.
type Schedules struct{ meta *metalog.Log }

// Watch is metalog.Log.Watch for the definitions.
func (s *Schedules) Watch(changed func(name string)) { s.meta.Watch(spaces.Schedules, changed) }
