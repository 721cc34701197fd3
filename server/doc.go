// Package server is the broker, which the HTTP and Kafka adapters call. It combines the
// cluster's metadata (package raft) with the partitions on this node (package replica,
// over one plog.Store), and forwards requests to leaders on other nodes.
//
// # Lifecycle
//
//	b := server.New(options)                    // no metadata yet
//	node, err := raft.Open(ctx, raft.Options{OnApply: b.Applied, …})
//	err = b.Start(ctx, node, store)             // registered, caught up, serving
//	…
//	b.Drain()                                   // streams close, no longer ready
//	err = b.Close(ctx)                          // replicas synced and closed
//
// # Files
//
// A file's name begins with its subject:
//
//	broker.go          the Broker type, its lifecycle, and the assembly of its parts
//	admin.go           methods that delegate to those parts
//	types.go           aliases of their arguments, results and errors
//	csv.go             the CSV reader, for the HTTP API
//	produce*.go        appends, the choice of a partition, uploads
//	read*.go           reads, watching for changes, and lookups by offset, time and key
//	trim.go            deleting records on all replicas
//	transaction_*.go   checking batches and open transactions with the coordinators
//	leader*.go         finding and confirming leaders; failover; a leader that is cut off; LedLogs
//	forward_*.go       requests to other nodes (client) and from them (server)
//
// # Parts
//
// An operation on topics, partitions or nodes belongs in the package of its subject in internal/broker, with a
// wrapper in admin.go if an adapter calls it. docs/internals/ARCHITECTURE.md shows how the folders fit together,
// and how to add a feature with state of its own.
package server
