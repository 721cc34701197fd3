package api

import (
	"context"

	"github.com/chroniklog/chronik/server"
)

// ErasureHolders is a service that can have the records of an erased key.
type ErasureHolders interface {
	// ErasureHolders returns the places that may still have them. Any node can call it.
	ErasureHolders(context.Context, server.Topic, server.Erasure) ([]server.Holder, error)
}
