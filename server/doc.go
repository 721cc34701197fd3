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
//	leader*.go         finding and confirming leaders; failover; LedLogs
//	forward_*.go       requests to other nodes (client) and from them (server)
//
// # Parts of the broker
//
//	internal/domain        options, arguments, results and errors
//	internal/metadata/metalog       proposes metadata commands, and waits for their effect
//	internal/broker/nodes         this node's registration; addresses, racks and configs of all nodes
//	internal/broker/topicmeta     a topic's former layouts, compaction and config origins
//	internal/broker/hosted        the cache of topics; this node's replicas: roles, ISR, log checks, metrics
//	internal/broker/topicadmin    creates, alters, grows and deletes topics
//	internal/broker/clusteradmin  describes the cluster, drains nodes, reassigns partitions, elects leaders
//	internal/broker/spreader      moves replicas to spread them across racks and nodes
//	internal/backup/restore       the node's side of package backup
//	internal/metadata/entries       the metadata entries of queues, schedules and the schema registry
//	internal/broker/producerids   allocates producer ids, and maps producer names to them
//	internal/metadata/requestlog    remembers administrative requests that have an Idempotency-Key
//	internal/broker/watch         notifies a partition's readers of changes, and shares their reads
//	internal/broker/confirm       shares one leadership check between concurrent requests
//	internal/base/wake          wakes a goroutine without blocking, and waits for that
//
// # State machines and their runtimes
//
// The rules of a subject are in a pure package, which has no clock, I/O or goroutine, so
// that the simulator runs the production code. A second package runs it on a node:
//
//	Rules               Runtime            Subject
//	partition           replica            offsets, epochs, producer sequences, the ISR
//	group               coordinator        consumer groups
//	txn                 transactions       transactions
//	auth                security           users, tokens, ACLs and quotas
//	internal/broker/election   internal/broker/hosted    which replica's log may lead
//	internal/broker/spread     internal/broker/spreader  which replicas move to other racks and nodes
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
//	internal/base/retry       the retry loop and the cancelable sleep
//	internal/base/wireerr     carries an error to another node
//	internal/metadata/format      which stored formats the cluster's agreed version allows
//
// Work queues:
//
//	queue                    definitions, partition leaders, and routing to those leaders
//	queue/internal/delivery  the pure state machine of one queue and partition
//	queue/internal/pace      the pure state machine of a queue's rate limit
//	queue/internal/statelog  stores that state in an internal topic
//	queue/staterecord        the records of that topic, for nodes and backups
//	queue/membership         the pure state machine of a Kafka share group's members
//	queue/push               delivers records as webhooks
//	queue/push/internal/breaker  the pure state machine that tells outages from bad records
//	queue/push/internal/attempts  the pure rules and the encoding of webhook history
//	queue/push/internal/history   stores webhook attempts in an internal topic
//
// Schedules:
//
//	internal/schedule      definitions, and the writes at their due times on the controller
//	internal/schedule/schedulespec  arguments, results and errors
//	internal/schedule/timetable     the pure rules: cron expressions, missed times and the state of runs
//
// The schema registry:
//
//	schema                      registration, and encoding, decoding and validation of records
//	schema/internal/catalog     the pure state: ids, subjects and settings
//	schema/internal/codec       the interface of a schema type
//	schema/internal/avro        Avro
//	schema/internal/protobuf    Protobuf
//	schema/internal/jsonschema  JSON Schema
//	internal/mirror/schemacopy         reads another registry, and plans how to copy it
//
// Mirrors:
//
//	internal/mirror/mirrorspec         settings, status and errors
//	internal/mirror             requests, assignments, the synchronization of topics, and promotions
//	internal/mirror/catalog     the metadata entries
//	internal/mirror/source      connections and requests to the source
//	internal/mirror/copier      checks and fetches the partitions that a node leads
//	internal/mirror/convert     the pure conversion of fetched batches
//	internal/mirror/verify      compares a partition with its source
//	internal/mirror/offsetsync  copies group offsets
//	internal/mirror/schemasync  imports schemas
//	internal/mirror/aclsync     copies ACLs
//
// Shared by the coordinators and the queues:
//
//	shard                stores a coordinator's state in an internal topic
//	internal/route       sends a request to its key's coordinator, and retries it
//	internal/egress/allowlist   the hosts and addresses that webhooks and mirrors may use
//	internal/egress      connects to those addresses
//	internal/base/outcome     tracks whether a failed request may have changed anything
//
// Topics and reads:
//
//	topicconfig          names, ranges and defaults of topic configs
//	search               evaluates the key= and where= filters
//	internal/broker/timeblocks  caches timestamps for lookups by time
//
// User input:
//
//	jsonscan             scans the JSON of record bodies and searches
//	when                 parses times
//	internal/base/duration    parses durations with days and weeks
//	internal/base/suggest     finds the closest known name for a misspelled one
//	internal/base/headertext  escapes the record headers of dead letters and schedules
//	internal/base/csvjson     converts CSV to JSON objects
//	internal/base/textinput   normalizes lists and files as people type and save them
//
// Object storage:
//
//	internal/objects/storeurl      parses the URL of a store
//	internal/objects/objstore      objects in S3 or a directory
//	internal/backup/storecheck    tests the store from every node
//	internal/objects/logobject     the objects that hold a partition's records
//	internal/objects/remotelog     the range of a tiered partition that is in those objects
//	internal/objects/remoteread    reads of that range
//	internal/backup/uploader      uploads the partitions that a node leads
//	internal/objects/restorepoint  lists, reads and writes restore points
//	internal/backup/continuous    schedules restore points and deletes expired objects
//	internal/backup/topicrestore  restores one topic from a restore point into a running cluster
//	internal/objects/storestatus   the types and errors of the storage routes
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
// An operation on topics, partitions or nodes belongs in the part of its subject, with a wrapper in admin.go
// if an adapter calls it. A feature with state of its own gets one folder for its runtime, with its pure state
// machine in a folder below that. Put it under internal unless api or kafka imports it. It declares the few
// Broker methods that it needs as an interface, keeps its state with package shard, routes requests with
// internal/route, and is assembled in package node. A new stored format needs a format.Feature. List each new
// folder here and in docs/internals/ARCHITECTURE.md.
package server
