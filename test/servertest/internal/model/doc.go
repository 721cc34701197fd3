// Package model tests all features together while it injects faults, and checks the cluster against a model that is
// built from the responses that clients got. It consists of tests only; docs/internals/TESTING.md shows how to run
// them.
//
// A seed selects a plan: some operations, a sequence of faults, and limits. A run starts
// three nodes, repeats the operations concurrently while it injects the faults, waits for
// the cluster to recover, and compares every replica with the history of writes.
//
//	seeds_test.go       the tests; each seed runs in its own process
//	mutations_test.go   checks that the model notices disabled safeguards
//	plan_test.go        what a seed selects
//	run_test.go         the phases of a run, and its report
//	cluster_test.go     nodes, limits, topics and the clock
//	operations_test.go  the table of operations; they are in http_test.go, keys_test.go,
//	                    sequence_test.go, kafka_test.go, stream_test.go, group_test.go,
//	                    queue_test.go, admin_test.go, resize_test.go, backup_test.go, points_test.go,
//	                    topicrestore_test.go, tiering_test.go, signed_test.go, control_test.go,
//	                    slowupload_test.go, ratelimit_test.go, growth_test.go and schedules_test.go
//	orders_test.go      competing conditional appends to keys, and their model
//	leases_test.go      keys that expire, and their model
//	missed_test.go      a group that trims overtake, and its model
//	flip_test.go        flips bits in one to all replicas of a topic
//	rewind_test.go      rewinds logs under stopped cursors, groups and queues
//	keyreads_test.go    compares key reads and key streams with scans, and damages index files
//	faults_test.go      the table of faults; those of the network are in cuts_test.go and replaced_test.go,
//	                    those of disks in disks_test.go, and that of the controller in controller_test.go
//	standby_test.go     a second cluster that mirrors the first, its faults and its writers;
//	                    promotion_test.go and rewrite_test.go end the mirroring, and
//	                    mirrored_test.go compares the two clusters
//	failover_test.go    promotes a standby of the whole cluster under load; takeover_test.go checks what
//	                    applications find there, and failback_test.go returns to the first cluster
//	client_test.go      requests and their outcomes
//	history_test.go     the model: every write and what is known about it
//	jobs_test.go        the model of the queue: every job and how it ended
//	queue_running_test.go
//	                    a healthy worker, whose running jobs must not start again
//	queue_results_test.go
//	                    a worker whose results must not change, and which receives only the latest job of a key
//	tasks_test.go       the model of the filtered queue: the states that each job may have
//	observe_test.go     reads the state of a cluster
//	check_test.go       compares a state with the model
//	verify_test.go      recovery, every replica as leader, resource bounds
package model
