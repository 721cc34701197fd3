// Package membership tracks the members of Kafka share groups (KIP-932) and assigns partitions to them.
// It is pure: the caller passes in the time and the topics, and serializes all calls.
//
// Nothing is stored. A partition's leader locks records, so an assignment grants no exclusive access and
// needs no handover. A member that a new coordinator does not know joins again, and keeps its locks.
package membership
