package server

import "github.com/chroniklog/chronik/server/internal/format"

// ExtendedCursors reports whether every node of the cluster accepts read cursors of version 2.
func (b *Broker) ExtendedCursors() bool { return b.allows(format.ExtendedCursors) }
