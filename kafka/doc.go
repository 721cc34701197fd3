// Package kafka implements the Kafka protocol on top of a server.Broker, so that
// unmodified Kafka clients read and write the same logs as the HTTP API.
//
//	k := kafka.New(kafka.Options{Broker: broker, Logs: broker.LedLogs(), Logger: log})
//	err := k.Serve(listener)     // until Shutdown or Close
//
// # Supported APIs
//
// apis.go is the table of API keys, their versions and their handlers. The
// ApiVersions response and the table in docs/KAFKA.md are generated from it, and
// nothing else is advertised. As in Kafka, an unknown key or version closes the
// connection. The exception is ApiVersions, which responds in version 0 with
// UNSUPPORTED_VERSION and the table.
//
// # Connections
//
// A busy connection has two goroutines. The reader reads frames, checking their
// size before it allocates, and dispatches produce requests in order without
// waiting for the disk. The writer executes all other requests and sends the
// responses strictly in request order. Requests in flight are limited by count and
// bytes per connection, and by bytes across all connections. At a limit, the
// reader pauses. A client that disconnects cancels its waiting fetch.
//
// # Fetching from followers
//
// A Fetch that names a rack may be redirected by the leader to an in-sync follower
// in that rack, which then serves it (KIP-392, fetchrack.go). Only leaders serve
// other requests for a partition.
//
// # Share consumers
//
// ShareFetch and ShareAcknowledge lock and acknowledge records at the queue's leader
// (package server/queue). The listener holds only the share sessions
// (sharesession.go). A session owns its locks, and closes with its connection.
//
// # Authentication and authorization
//
// With a Security (security.go), clients authenticate first. The reader does this,
// so a request pipelined behind the SASL exchange waits for it. Unauthenticated
// connections get tight limits on memory, time and requests. Each row of the table
// names the permission that the API needs, and its handler calls call.authorize for
// each part of a request. The principal and the last decision are cached until
// Security's version changes. Waiting fetches are then authorized again, and
// connections whose credentials were revoked are closed. throttle.go delays
// clients that exceed a quota.
//
// # Errors
//
// errors.go maps the sentinel errors of the broker and the layers below it to
// Kafka's error codes. An error in one partition is reported for that partition
// only, and the rest of the request continues.
package kafka
