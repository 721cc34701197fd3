// Package push delivers the records of queues to HTTP endpoints, as signed webhooks.
//
// A Policy decides which destinations a node may connect to.
package push
