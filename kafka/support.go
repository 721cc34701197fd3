package kafka

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Support is docs/KAFKA.md: what is spoken, per key and version, written from
// the table that ApiVersions answers from. A test holds the file to it;
// CHRONIK_UPDATE=1 writes it anew.
func Support() string {
	var b strings.Builder
	b.WriteString(supportHead)
	rows := table(true, true)
	b.WriteString("| Key | API | Versions | Needs | Notes |\n|--:|---|---|---|---|\n")
	for i := range rows {
		a := &rows[i]
		fmt.Fprintf(&b, "| %d | %s | %d–%d | %s | %s |\n", a.key, a.name, a.min, a.max, a.rights(), a.note)
	}
	b.WriteString(supportClients)
	b.WriteString(supportIdle)
	for _, e := range append(topicconfig.Describe(nil, 1), topicconfig.NodeOnly()...) {
		if e.Idle {
			why := strings.TrimPrefix(e.Doc, "Without effect: ")
			fmt.Fprintf(&b, "| `%s` | %s |\n", e.Name, strings.ToUpper(why[:1])+why[1:])
		}
	}
	b.WriteString(supportMissing)
	for key := range int16(kmsg.MaxKey) + 1 {
		if find(rows, key) == nil && kmsg.RequestForKey(key) != nil {
			fmt.Fprintf(&b, "%s (%d), ", kmsg.NameForKey(key), key)
		}
	}
	return strings.TrimSuffix(b.String(), ", ") + ".\n"
}

// rights tells what the API needs.
func (a *api) rights() string {
	between := ", "
	switch a.grade {
	case beforeLogin:
		return "nothing"
	case anyLogin:
		return "a login"
	case administrators:
		return "an administrator"
	case eitherNeed:
		between = " or "
	case byNeeds, secured:
	}
	var list []string
	for on, op := range a.needs {
		if op != 0 {
			list = append(list, op.String()+" "+auth.ResourceType(on).String())
		}
	}
	return strings.Join(list, between)
}

const supportHead = `# Kafka clients

Every node speaks the Kafka protocol on ` + "`--kafka`" + ` (127.0.0.1:9092), over the same topics, partitions and
records as the HTTP API. Connect a client to any node; it finds the others by their ` + "`--kafka-advertise`" + `:

    echo hello | kcat -P -b localhost:9092 -t greetings
    kcat -C -b localhost:9092 -t greetings -o beginning -e

This page is generated from the code (kafka/support.go).

## What to know

- Clients inside and outside of a container network need [several listeners](OPERATIONS.md#clients-in-several-networks), as with
  Kafka's ` + "`listeners`" + ` and ` + "`advertised.listeners`" + `.
- A record is acknowledged when it is synced to disk, as over HTTP: with ` + "`acks=all`" + ` on every in-sync replica, with
  ` + "`acks=1`" + ` on the leader. With ` + "`acks=0`" + ` there is no acknowledgement.
- Batches are stored and served with the compression that the client chose: gzip, snappy, lz4, zstd or none. If a topic's
  ` + "`compression.type`" + ` names a codec, everything is stored with that codec.
- A record from a mirror or a backfill may be older than the topic's ` + "`retention.ms`" + ` when it arrives. It is kept for another
  ` + "`retention.ms`" + ` from then on. Kafka deletes it within minutes.
- Topic configs have the same names and meanings as in Kafka, including the values 0 and -1. Three ranges differ:
  ` + "`max.message.bytes`" + ` is 1 to 67108864, ` + "`min.insync.replicas`" + ` is at most the replication factor, and ` + "`segment.bytes`" + ` is at
  least 65536. Every config that a topic of Kafka 4.3 has can be set; some [have no effect](#configs-without-an-effect).
- Defaults of topic configs can be changed while the nodes run, for all nodes (` + "`--entity-default`" + `) or for one, with the
  names that they have for Kafka's brokers, such as ` + "`log.retention.ms`" + `. Those of ` + "`cleanup.policy`" + ` and
  ` + "`min.insync.replicas`" + ` can't. ` + "`leader.replication.throttled.rate`" + ` limits the bytes per second that a node sends to
  replicas that are being moved, for all topics.
- Idempotent producers and [transactions](TRANSACTIONS.md) are supported, also across restarts and changes of the leader.
  As in Kafka, a producer that a partition does not know, or no longer knows, may begin at any sequence number. It may not skip a batch
  that the same node rejected with a retriable error in the last five minutes: batches pipelined behind that one get NOT_ENOUGH_REPLICAS
  until it is retried. The same applies for five seconds behind a first batch of several records that is too large, because the Java
  producer splits it. A batch that precedes the producer's first stored one gets OUT_OF_ORDER_SEQUENCE_NUMBER.
- Java clients, franz-go and HTTP put the same key into the same partition (murmur2). librdkafka does so with
  ` + "`partitioner=murmur2_random`" + `. Or set the topic config ` + "`chronik.partitioner`" + ` to ` + "`crc32`" + ` (librdkafka) or ` + "`fnv1a`" + ` (Sarama), and
  HTTP follows that client.
- Consumer groups can use either protocol, also with static members (` + "`group.instance.id`" + `): one that is restarted within its session
  timeout goes on with what it had, without a rebalance. Groups and their offsets are stored in
  ` + "`__consumer_offsets`" + `, a replicated, compacted topic. Clients use the classic protocol by default. With the new one (KIP-848,
  ` + "`group.protocol=consumer`" + `) the server assigns the partitions, with its assignors ` + "`uniform`" + ` and ` + "`range`" + `, and members can
  subscribe by RE2 regex.
- With the classic protocol, ` + "`session.timeout.ms`" + ` may be 6 seconds to 30 minutes. Set other limits on every node with
  ` + "`--group-min-session-timeout`" + ` and ` + "`--group-max-session-timeout`" + `. They do not apply to HTTP members. With the new protocol the
  session timeout is 45 seconds.
- A group can change its protocol only while it has no members. Until then, members that use the other protocol are refused
  (INCONSISTENT_GROUP_PROTOCOL). Stop all members, then start them with the other protocol; committed offsets are kept. A rolling
  change (KIP-848's migration, in Kafka ` + "`group.consumer.migration.policy`" + `) is not possible.
- When a topic is deleted, the offsets that groups have committed for it are deleted, too. A group without members loses committed
  offsets that are older than 7 days.
- HTTP members (` + "`POST /v1/groups/{group}/poll`" + `) and Kafka consumers can be members of the same classic group. Kafka's tools show
  HTTP members with ids that begin with ` + "`http.`" + `, with their subscriptions and assignments.
- A request for a partition that another node leads is answered with NOT_LEADER_OR_FOLLOWER, and with the leader if the version
  has a field for it (KIP-951). Kafka requests are not forwarded.
- Clients cannot delete records of internal topics, over either protocol. Unlike in Kafka, the cleanup policy of
  ` + "`__consumer_offsets`" + ` and ` + "`__transaction_state`" + ` can only be compact (INVALID_CONFIG):
  retention would delete committed offsets and transactions.
- A topic is created when a client first uses it, unless the node runs with ` + "`--auto-create-topics=false`" + `.
- HTTP's idempotency keys are stored as record headers, and its fences as control batches. Kafka consumers skip control batches, so
  the offsets that they see may have gaps, as in Kafka.
- If a record has a header ` + "`traceparent`" + `, its batch becomes part of the producer's trace, and fetches link to it
  ([TRACING.md](TRACING.md)). The record is stored unchanged.
- In a secured cluster clients come by TLS and log in, with SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN:
  [settings to paste](SECURITY.md#settings-for-clients). Users, ACLs and quotas are those of the HTTP API. Kafka's own tools show and change
  them, too (` + "`kafka-acls.sh`, `kafka-configs.sh`" + `). A user has [one password for all mechanisms](SECURITY.md#passwords-set-with-kafkas-tools).

` + supportMoving + `## Supported APIs

ApiVersions advertises exactly these from the moment a node starts; 17, 36 and 38 to 41 only on a node with a secret file. A node without
one responds like Kafka without an authorizer: the ACL APIs return SECURITY_DISABLED, and the lists of quotas and SCRAM users are empty.
Unlike Kafka, it also returns SECURITY_DISABLED for changes to quotas and users, because they would have no effect.

In a secured cluster a client needs, for each topic, group or other thing that its request is about, the right in the column *Needs*. What it
may not see is left out of lists; when it is named, it gets the same error whether it exists or not.

`

const supportIdle = `
## Configs without an effect

Tools that copy topics, move replicas or tune brokers set these. They are stored and listed, but change nothing:

| Config | Why |
|---|---|
`

const supportMissing = `
## APIs that are not supported

These are not advertised. A request for one closes the connection, as in Kafka:

`
