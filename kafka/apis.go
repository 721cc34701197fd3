package kafka

import (
	"context"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// Keys that code names.
const (
	keyProduce           int16 = 0
	keyFetch             int16 = 1
	keyHeartbeat         int16 = 12
	keyHandshake         int16 = 17
	keyApiVersions       int16 = 18 // the protocol's own spelling
	keyAuthenticate      int16 = 36
	keyConsumerHeartbeat int16 = 68
)

// answerFunc executes a call and appends its response to out. It runs in the
// connection's writer, so that answers keep the order of the requests. An
// error closes the connection.
type answerFunc func(ctx context.Context, c *call, out *output) error

// api is a row of the table: what is spoken of one API.
type api struct {
	key      int16
	name     string // the protocol's
	min, max int16
	// advertised is the lowest version in the answer to ApiVersions, where it
	// is not min: librdkafka takes a broker without Produce 0 for one that
	// knows no compression (KAFKA-18659).
	advertised int16
	// flexible is the lowest version whose header and body have tags (KIP-482);
	// table finds it out.
	flexible int16
	// begin, when not nil, takes the body in the connection's reader, in the
	// order of the requests and ahead of earlier answers.
	begin  func(c *conn, call *call, body []byte) error
	answer answerFunc
	// needs and grade are the rights that the API asks for.
	needs needs
	grade grade
	// note lists the API's limitations and differences from Kafka, for the table in docs/KAFKA.md.
	note string
	// transactional APIs exist only on a listener that has Transactions.
	transactional bool
}

// table is every API that is spoken, by key, those of consumer groups if there
// is a coordinator, those of logins and tokens if there is a Security. Nothing
// else is advertised.
func table(groups, security bool) []api {
	list := append(recordAPIs(), adminAPIs()...)
	if groups {
		list = append(append(list, groupAPIs()...), transactionAPIs()...)
	}
	if security {
		list = append(append(list, loginAPIs()...), securityAPIs()...)
		list = append(list, delegationAPIs()...)
	} else {
		list = append(list, unsecuredAPIs()...)
	}
	for i := range list {
		a := &list[i]
		if a.key != keyProduce {
			a.advertised = a.min
		}
		req := kmsg.RequestForKey(a.key)
		for a.flexible = a.min; a.flexible <= a.max; a.flexible++ {
			if req.SetVersion(a.flexible); req.IsFlexible() {
				break
			}
		}
	}
	sort.Slice(list, func(i, j int) bool { return list[i].key < list[j].key })
	return list
}

// recordAPIs are the paths of records.
func recordAPIs() []api {
	return []api{
		{
			key: keyProduce, name: "Produce", min: 3, max: 13, advertised: 0, begin: beginProduce, answer: answerProduce,
			needs: needs{auth.Topic: auth.Write, auth.TransactionalID: auth.Write},
			note:  "Advertised from version 0, as in Kafka, but versions 0 to 2 close the connection. One batch per partition.",
		},
		{
			key: keyFetch, name: "Fetch", min: 4, max: 18, answer: answerFetch,
			needs: needs{auth.Topic: auth.Read},
			note: "Supports fetch sessions. Replication does not use this API. With `read_committed`, the response contains aborted " +
				"batches, their markers and the list of aborted transactions. If only empty batches remain to be read, " +
				"a commit marker without a producer replaces them, except in version 4. Version 10 without a leader epoch omits " +
				"aborted batches and fence records, which kafka-go would deliver as messages.",
		},
		{
			key: 2, name: "ListOffsets", min: 1, max: 11, answer: plain((*Listener).listOffsets),
			needs: needs{auth.Topic: auth.Describe},
			note:  "There is no tiered storage: timestamp -4 returns the log start offset, and -5 and -6 return no offset.",
		},
		{key: 22, name: "InitProducerId", min: 0, max: 5, answer: closing((*Listener).initProducerID),
			needs: needs{auth.Cluster: auth.IdempotentWrite, auth.TransactionalID: auth.Write},
			note:  "Without a transactional id, Write on any topic is also sufficient."},
		{key: 23, name: "OffsetForLeaderEpoch", min: 2, max: 4, answer: plain((*Listener).offsetForLeaderEpoch),
			needs: needs{auth.Topic: auth.Describe}},
		{key: 21, name: "DeleteRecords", min: 0, max: 2, answer: plain((*Listener).deleteRecords),
			needs: needs{auth.Topic: auth.Delete},
			note:  "Returns POLICY_VIOLATION for a topic whose cleanup policy is only `compact`."},
		{key: 61, name: "DescribeProducers", min: 0, max: 0, answer: plain((*Listener).describeProducers),
			needs: needs{auth.Topic: auth.Read}},
	}
}

// adminAPIs are about topics and nodes.
func adminAPIs() []api {
	return []api{
		{key: 3, name: "Metadata", min: 0, max: 13, answer: plain((*Listener).metadata),
			needs: needs{auth.Topic: auth.Describe}, note: "Creating a topic automatically requires the Create permission."},
		{key: keyApiVersions, name: "ApiVersions", min: 0, max: 5, answer: answerApiVersions,
			grade: beforeLogin},
		{key: 19, name: "CreateTopics", min: 2, max: 7, answer: plain((*Listener).createTopics),
			needs: needs{auth.Topic: auth.Create, auth.Cluster: auth.Create}, grade: eitherNeed,
			note: "The names of Kafka's internal topics are reserved (INVALID_TOPIC_EXCEPTION). Other names may begin with `__`."},
		{key: 20, name: "DeleteTopics", min: 1, max: 6, answer: plain((*Listener).deleteTopics),
			needs: needs{auth.Topic: auth.Delete, auth.Cluster: auth.Delete}, grade: eitherNeed},
		{key: 32, name: "DescribeConfigs", min: 1, max: 4, answer: plain((*Listener).describeConfigs),
			needs: needs{auth.Topic: auth.DescribeConfigs, auth.Cluster: auth.DescribeConfigs},
			note:  "Supports topics and nodes."},
		{key: 33, name: "AlterConfigs", min: 0, max: 2, answer: plain((*Listener).alterConfigs),
			needs: needs{auth.Topic: auth.AlterConfigs, auth.Cluster: auth.AlterConfigs},
			note:  "Supports topics and nodes. Changing a config that is set by a flag requires a restart."},
		{key: 37, name: "CreatePartitions", min: 0, max: 3, answer: plain((*Listener).createPartitions),
			needs: needs{auth.Topic: auth.Alter},
			note:  "Rejected for a compacted topic. The HTTP API allows it with `force`."},
		{key: 44, name: "IncrementalAlterConfigs", min: 0, max: 1, answer: plain((*Listener).incrementalAlterConfigs),
			needs: needs{auth.Topic: auth.AlterConfigs, auth.Cluster: auth.AlterConfigs},
			note:  "Supports topics and nodes. Changing a config that is set by a flag requires a restart."},
		{key: 35, name: "DescribeLogDirs", min: 1, max: 4, answer: plain((*Listener).describeLogDirs),
			needs: needs{auth.Cluster: auth.Describe},
			note:  "A node has one directory. Partitions that were never written to have no log."},
		{key: 34, name: "AlterReplicaLogDirs", min: 1, max: 2, answer: plain((*Listener).alterReplicaLogDirs),
			needs: needs{auth.Cluster: auth.Alter},
			note:  "A node has one directory. Any other directory gets LOG_DIR_NOT_FOUND."},
		{key: 57, name: "UpdateFeatures", min: 0, max: 2, answer: plain((*Listener).updateFeatures),
			needs: needs{auth.Cluster: auth.Alter},
			note:  "The only feature is `transaction.version`, at level 2. Any change gets INVALID_UPDATE_VERSION."},
		{key: 74, name: "ListConfigResources", min: 0, max: 1, answer: plain((*Listener).listConfigResources),
			needs: needs{auth.Cluster: auth.DescribeConfigs},
			note:  "Lists nodes, and the topics that the client may describe."},
		{key: 43, name: "ElectLeaders", min: 0, max: 2, answer: plain((*Listener).electLeaders),
			needs: needs{auth.Cluster: auth.Alter},
			note:  "An unclean election applies only to a partition without a leader, and picks the live replica with the latest log."},
		{key: 45, name: "AlterPartitionReassignments", min: 0, max: 1, answer: plain((*Listener).reassign),
			needs: needs{auth.Cluster: auth.Alter}},
		{key: 46, name: "ListPartitionReassignments", min: 0, max: 0, answer: plain((*Listener).listReassignments),
			needs: needs{auth.Cluster: auth.Describe},
			note:  "AddingReplicas lists the target replicas that are not yet in sync."},
		{key: 55, name: "DescribeQuorum", min: 0, max: 2, answer: plain((*Listener).describeQuorum),
			needs: needs{auth.Cluster: auth.Describe},
			note:  "Describes partition 0 of `__cluster_metadata`. Offsets are indexes in the metadata log."},
		{key: 60, name: "DescribeCluster", min: 0, max: 2, answer: plain((*Listener).describeCluster),
			grade: anyLogin},
		{key: 75, name: "DescribeTopicPartitions", min: 0, max: 0, answer: plain((*Listener).describeTopicPartitions),
			needs: needs{auth.Topic: auth.Describe}},
	}
}

// find is the row of a key, nil if it is not spoken.
func (k *Listener) find(key int16) *api {
	if a := find(k.apis, key); a != nil && (!a.transactional || k.transactions != nil) {
		return a
	}
	return nil
}

func find(rows []api, key int16) *api {
	i := sort.Search(len(rows), func(i int) bool { return rows[i].key >= key })
	if i < len(rows) && rows[i].key == key {
		return &rows[i]
	}
	return nil
}
