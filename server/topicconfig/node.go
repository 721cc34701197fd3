package topicconfig

import (
	"fmt"
	"math"
)

// Throttle is the config of a node that bounds the bytes per second that it
// sends to replicas which are being moved.
const Throttle = "leader.replication.throttled.rate"

// nodeDefinitions are the configs of a node that are no topic's default and can
// be changed while it runs.
var nodeDefinitions = []definition{
	{
		name: Throttle, min: 1, max: math.MaxInt64,
		doc: "The total bytes per second that a node sends to replicas that are being moved.",
	},
	{
		name: "follower.replication.throttled.rate", max: math.MaxInt64, idle: true,
		doc: "Without effect: replication is throttled by " + Throttle + ".",
	},
	{
		name: "replica.alter.log.dirs.io.max.bytes.per.second", max: math.MaxInt64, idle: true,
		doc: "Without effect: a node has one data directory.",
	},
	{name: "background.threads", kind: KindSmall, min: 1, max: math.MaxInt32, idle: true, doc: noThreads},
	{name: "log.cleaner.threads", kind: KindSmall, max: math.MaxInt32, idle: true, doc: noThreads},
	{name: "num.io.threads", kind: KindSmall, min: 1, max: math.MaxInt32, idle: true, doc: noThreads},
	{name: "num.network.threads", kind: KindSmall, min: 1, max: math.MaxInt32, idle: true, doc: noThreads},
	{name: "num.recovery.threads.per.data.dir", kind: KindSmall, min: 1, max: math.MaxInt32, idle: true, doc: noThreads},
	{name: "num.replica.fetchers", kind: KindSmall, min: 1, max: math.MaxInt32, idle: true, doc: noThreads},
}

const noThreads = "Without effect: a node has no fixed thread pools."

// NodeOnly lists the configs of a node that are no topic's default and can be
// changed while it runs; they have no value until somebody sets one.
func NodeOnly() []Entry {
	list := make([]Entry, len(nodeDefinitions))
	for i := range nodeDefinitions {
		d := &nodeDefinitions[i]
		list[i] = Entry{Name: d.name, Kind: d.kind, Doc: d.doc, Idle: d.idle}
	}
	return list
}

// CheckNode judges a config that a node, or all of them, shall get while they
// run: one of NodeOnly, or the default of a topic config. Two defaults can't be
// changed so: what compacts a topic, and how many replicas must have a record,
// is too much to change for topics that exist.
func CheckNode(name, value string) error {
	for i := range nodeDefinitions {
		if d := &nodeDefinitions[i]; d.name == name {
			return d.check(value)
		}
	}
	d := ofNode(name)
	switch {
	case name == "offsets.retention.minutes":
		return fmt.Errorf("%w: %s cannot be changed for a node at runtime; start the nodes with --group-offset-retention, "+
			"or set the group config %[2]s on each group", ErrInvalid, name)
	case d == nil:
		return fmt.Errorf("%w: %q is not a node config that can be changed at runtime", ErrInvalid, clip(name))
	case d.name == "cleanup.policy", d.name == "min.insync.replicas":
		return fmt.Errorf("%w: %s cannot be changed for all topics at once; set %s on each topic", ErrInvalid, name, d.name)
	}
	return d.check(value)
}

// Default is the topic config that a node's config is the default of; empty if
// it is of none.
func Default(node string) string {
	if d := ofNode(node); d != nil {
		return d.name
	}
	return ""
}

func ofNode(node string) *definition {
	for i := range definitions {
		if definitions[i].node == node && node != "" {
			return &definitions[i]
		}
	}
	return nil
}
