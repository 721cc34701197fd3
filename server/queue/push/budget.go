package push

import "sync/atomic"

// The limits of all queues on a node together.
const (
	maxRequests = 1024
	maxBytes    = 128 << 20
)

// load is a number of requests in flight, and the size of their records.
type load struct{ requests, bytes int }

// budget is the load of a node.
type budget struct{ requests, bytes atomic.Int64 }

// room returns how much more a queue with the load own may start. A queue never has more than it
// leaves free, and may always send one request, so slow endpoints cannot starve the others.
func (b *budget) room(own load) load {
	room := load{
		requests: (maxRequests - int(b.requests.Load()) - own.requests) / 2,
		bytes:    (maxBytes - int(b.bytes.Load()) - own.bytes) / 2,
	}
	switch {
	case room.requests > 0 && room.bytes > 0:
		return room
	case own.requests == 0:
		return load{requests: 1, bytes: 1}
	}
	return load{}
}

// add adds to a queue's load, and to the node's.
func (b *budget) add(own *load, requests, bytes int) {
	own.requests += requests
	own.bytes += bytes
	b.requests.Add(int64(requests))
	b.bytes.Add(int64(bytes))
}
