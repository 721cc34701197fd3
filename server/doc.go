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
// # Metadata and partitions
//
// The raft loop changes the metadata image and must never block. It only reports to
// the broker which topics changed (Applied). One goroutine, the reconciler, reads
// those topics from the image and updates the cache that serves requests. A change
// made through this node returns once the cache reflects it.
//
// An unused partition costs about 200 bytes: the first request that needs its log
// and replica opens them. Metadata changes reach an open replica immediately.
// Deleting a topic closes its replicas and removes their logs.
//
// # Files
//
// A file's name begins with its subject:
//
//	broker.go, options.go   the Broker type, its lifecycle and its options
//	types.go, errors.go     arguments, results and errors of its methods
//	produce*.go             appends, the choice of a partition, producer ids, uploads
//	read*.go                reads, watching for changes, and lookups by offset, time and key
//	trim.go                 deleting records on all replicas
//	transaction_*.go        checking batches and open transactions with the coordinators
//	topic_*.go              creating, changing and describing topics; names and configs
//	leader*.go              finding, confirming and electing leaders; failover; LedLogs
//	forward_*.go            requests to other nodes (client) and from them (server)
//	replica_*.go            this node's replicas: opening, roles, ISR, log checks, removal
//	metadata_*.go           proposing commands; the cache and its reconciler
//	node_*.go               a node's registration, listeners, rack and configs
//	cluster*.go             describing the cluster, draining, reassigning, spreading, the agreed version
//	queue_entries.go        the metadata entries that define queues
//	schema_entries.go       the metadata entries of the schema registry
//	restore_schemas.go      restores those entries
//	backup.go, restore.go   the broker's side of package backup
//	metrics.go              gauges for a metrics scrape, and log sizes
//
// # State machines and their runtimes
//
// The rules of a subject are in a pure package, which has no clock, I/O or goroutine, so
// that the simulator runs the production code. A second package runs it on a node:
//
//	Rules               Runtime       Subject
//	partition           replica       offsets, epochs, producer sequences, the ISR
//	group               coordinator   consumer groups
//	txn                 transactions  transactions
//	auth                security      users, tokens, ACLs and quotas
//	internal/election   this package  which replica's log may lead
//	internal/spread     this package  which replicas move to other racks and nodes
//
// The metadata follows the same pattern outside this folder: raft runs raft/meta.
//
// # Other folders
//
// The process:
//
//	chronik              the binary and its commands
//	node                 assembles one process: storage, metadata, broker, listeners
//	node/systemd         readiness and watchdog notifications
//	config               flags, environment variables and the config file
//	telemetry            logs, metrics and traces
//
// Client connections:
//
//	firstbyte            plaintext and TLS on one port
//	http1                fast path for small HTTP/1.1 requests
//	oidc                 verifies JWTs from an identity provider
//	secret               the secret file, and the TLS configuration derived from it
//
// Between nodes:
//
//	cluster              owns the connections to other nodes, and sends heartbeats
//	controller           detects failed nodes and moves leadership, on the metadata leader
//	peer                 RPC between nodes
//	forward              requests to a partition's leader
//	replication          batches from leaders to followers
//	internal/retry       the retry loop and the cancelable sleep
//	internal/wireerr     carries an error to another node
//	internal/format      which stored formats the cluster's agreed version allows
//
// Work queues:
//
//	queue                    definitions, partition leaders, and routing to those leaders
//	queue/internal/delivery  the pure state machine of one queue and partition
//	queue/internal/statelog  stores that state in an internal topic
//	queue/staterecord        the records of that topic, for nodes and backups
//	queue/membership         the pure state machine of a Kafka share group's members
//	queue/push               delivers records as webhooks
//	queue/push/internal/breaker  the pure state machine that tells outages from bad records
//
// The schema registry:
//
//	schema                      registration, and encoding, decoding and validation of records
//	schema/internal/catalog     the pure state: ids, subjects and settings
//	schema/internal/codec       the interface of a schema type
//	schema/internal/avro        Avro
//	schema/internal/protobuf    Protobuf
//	schema/internal/jsonschema  JSON Schema
//
// Shared by the coordinators and the queues:
//
//	shard                stores a coordinator's state in an internal topic
//	internal/route       sends a request to its key's coordinator, and retries it
//	internal/allowlist   the hosts and addresses that webhooks may be sent to
//	internal/outcome     tracks whether a failed request may have changed anything
//
// Topics and reads:
//
//	topicconfig          names, ranges and defaults of topic configs
//	search               evaluates the key= and where= filters
//	internal/timeblocks  caches timestamps for lookups by time
//
// User input:
//
//	jsonscan             scans the JSON of record bodies and searches
//	when                 parses times
//	internal/duration    parses durations with days and weeks
//	internal/suggest     finds the closest known name for a misspelled one
//	internal/textinput   normalizes lists and files as people type and save them
//
// Clients of the HTTP API:
//
//	client               the recommended Go client, which the command line uses
//	backup               backup, verification and restore
//	loadgen              open-loop load generator
//
// For tests:
//
//	oidc/oidctest        an identity provider
//	peer/peertest        in-process connections between nodes
//	telemetry/otlptest   a trace collector
//	chaos                deprecated import path of test/chaos
//	servertest           deprecated import path of test/servertest
//	sim                  deprecated import path of test/sim
//
// # Adding a feature
//
// An operation on topics, partitions or nodes is a method of Broker, in the file of its
// subject. A feature with state of its own gets one folder for its runtime, with its pure
// state machine in a folder below that. Put it under internal unless api or kafka imports
// it. It declares the few Broker methods that it needs as an interface, keeps its state
// with package shard, routes requests with internal/route, and is assembled in package node.
// A new stored format needs a format.Feature. List each new folder here and in
// docs/ARCHITECTURE.md.
package server
