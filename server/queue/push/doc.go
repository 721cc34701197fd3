// Package push delivers the records of queues to HTTP endpoints, as signed webhooks.
//
//	Service   runs a dispatcher for each queue that has a push URL
//	Policy    decides which destinations a node may connect to
//
// Every node pushes the partitions that it leads, as a worker of its own queue.Leader. A dispatcher
// locks records only for requests that it can start at once. internal/breaker decides which failed
// requests count as deliveries, and internal/history stores the attempts.
package push
