package replica

import "github.com/chroniklog/chronik/server/internal/keyindex"

// fullLog is everything that a Replica needs from its log. Unlike the exported Log interface, which must
// stay compatible, it may gain methods. Add a method here instead of testing for it with a type assertion.
type fullLog interface {
	Log
	streamer
	admitter
	abortLister
	timeFinder
	purger
	localPurger
	remover
	emptier
	stateDropper
	backlogWriter
	eraser
	keyindex.LocalLog
}

// fullStore is everything that a Replica needs from the store. Unlike the exported Store, it may gain methods.
type fullStore interface {
	Store
	exhaustible
	overlapper
}
