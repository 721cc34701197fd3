// Package queue implements work queues, which deliver the records of topics as jobs and keep a delivery state for each
// record. HTTP workers, Kafka share consumers (KIP-932) and push delivery share that state.
//
//	Service   accepts requests on any node, and sends them to the leaders of the partitions
//	Catalog   the queues and their settings, stored in the metadata log
//	Leader    locks and acknowledges the records of the partitions that this node leads
//
// A Leader drives one pure state machine (internal/delivery) for each queue and partition,
// and stores its state in an internal topic (internal/statelog).
package queue
