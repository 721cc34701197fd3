package api

import (
	"context"

	"github.com/chroniklog/chronik/server"
)

// Mirrors copies topics from other clusters.
type Mirrors interface {
	// Put validates and normalizes the settings, tests the connection, and creates or replaces the mirror.
	Put(ctx context.Context, name string, s server.MirrorSettings, createOnly bool) (status server.MirrorStatus, created bool, err error)
	// List returns the mirrors whose names have the prefix. A cluster has too few to need paging.
	List(ctx context.Context, prefix string) ([]server.MirrorStatus, error)
	Describe(ctx context.Context, name string) (server.MirrorStatus, error)
	Delete(ctx context.Context, name string) error
	// Pause and Resume take names or patterns of topics. Without any, they apply to the whole mirror.
	Pause(ctx context.Context, name string, topics []string) (server.MirrorStatus, error)
	Resume(ctx context.Context, name string, topics []string, skipGap bool) (server.MirrorStatus, error)
	// Promote starts a promotion, or returns the one that is running. Describe reports its progress under the same ID.
	// A zero Timeout selects the default, and QuietFor is taken as given.
	Promote(ctx context.Context, name string, req server.MirrorPromote) (server.MirrorPromotion, error)
	// Verify may take hours. It calls emit sequentially, once for each partition.
	Verify(ctx context.Context, name string, topics []string, emit func(server.MirrorVerification) error) error
}
