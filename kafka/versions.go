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
	// note says what of the API is not here; for docs/KAFKA.md.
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
			note:  "Advertised from 0, as Kafka does; 0 to 2 close the connection. One batch per partition.",
		},
		{
			key: keyFetch, name: "Fetch", min: 4, max: 18, answer: answerFetch,
			needs: needs{auth.Topic: auth.Read},
			note: "Sessions included. Replicas do not fetch by this API. With `read_committed` the response has aborted batches, their " +
				"markers and the list of aborted transactions. Where only batches without records are left to read, " +
				"a commit marker of no producer takes their place, except in version 4. Version 10 without a leader epoch leaves out " +
				"aborted batches and fence records, which kafka-go would deliver as messages.",
		},
		{
			key: 2, name: "ListOffsets", min: 1, max: 11, answer: plain((*Listener).listOffsets),
			needs: needs{auth.Topic: auth.Describe},
			note:  "There is no remote tier: timestamp -4 is the log's start, -5 and -6 find nothing.",
		},
		{key: 22, name: "InitProducerId", min: 0, max: 5, answer: closing((*Listener).initProducerID),
			needs: needs{auth.Cluster: auth.IdempotentWrite, auth.TransactionalID: auth.Write},
			note:  "Without a transactional id, Write on any topic does as well."},
		{key: 23, name: "OffsetForLeaderEpoch", min: 2, max: 4, answer: plain((*Listener).offsetForLeaderEpoch),
			needs: needs{auth.Topic: auth.Describe}},
		{key: 21, name: "DeleteRecords", min: 0, max: 2, answer: plain((*Listener).deleteRecords),
			needs: needs{auth.Topic: auth.Delete},
			note:  "A topic that is only compacted refuses (POLICY_VIOLATION)."},
		{key: 61, name: "DescribeProducers", min: 0, max: 0, answer: plain((*Listener).describeProducers),
			needs: needs{auth.Topic: auth.Read}},
	}
}

// adminAPIs are about topics and nodes.
func adminAPIs() []api {
	return []api{
		{key: 3, name: "Metadata", min: 0, max: 13, answer: plain((*Listener).metadata),
			needs: needs{auth.Topic: auth.Describe}, note: "To create a topic on the way takes the right Create."},
		{key: keyApiVersions, name: "ApiVersions", min: 0, max: 5, answer: answerApiVersions,
			grade: beforeLogin},
		{key: 19, name: "CreateTopics", min: 2, max: 7, answer: plain((*Listener).createTopics),
			needs: needs{auth.Topic: auth.Create, auth.Cluster: auth.Create}, grade: eitherNeed,
			note: "Kafka's names for its own topics are reserved (INVALID_TOPIC_EXCEPTION); others may begin with \"__\"."},
		{key: 20, name: "DeleteTopics", min: 1, max: 6, answer: plain((*Listener).deleteTopics),
			needs: needs{auth.Topic: auth.Delete, auth.Cluster: auth.Delete}, grade: eitherNeed},
		{key: 32, name: "DescribeConfigs", min: 1, max: 4, answer: plain((*Listener).describeConfigs),
			needs: needs{auth.Topic: auth.DescribeConfigs, auth.Cluster: auth.DescribeConfigs},
			note:  "Topics and nodes."},
		{key: 33, name: "AlterConfigs", min: 0, max: 2, answer: plain((*Listener).alterConfigs),
			needs: needs{auth.Topic: auth.AlterConfigs, auth.Cluster: auth.AlterConfigs},
			note:  "Topics and nodes; what a flag sets needs a restart."},
		{key: 37, name: "CreatePartitions", min: 0, max: 3, answer: plain((*Listener).createPartitions),
			needs: needs{auth.Topic: auth.Alter},
			note:  "Growing a compacted topic is refused; the HTTP API can be told to."},
		{key: 44, name: "IncrementalAlterConfigs", min: 0, max: 1, answer: plain((*Listener).incrementalAlterConfigs),
			needs: needs{auth.Topic: auth.AlterConfigs, auth.Cluster: auth.AlterConfigs},
			note:  "Topics and nodes; what a flag sets needs a restart."},
		{key: 35, name: "DescribeLogDirs", min: 1, max: 4, answer: plain((*Listener).describeLogDirs),
			needs: needs{auth.Cluster: auth.Describe},
			note:  "One directory per node; partitions that were never written to have no log."},
		{key: 34, name: "AlterReplicaLogDirs", min: 1, max: 2, answer: plain((*Listener).alterReplicaLogDirs),
			needs: needs{auth.Cluster: auth.Alter},
			note:  "A node has one directory; any other is LOG_DIR_NOT_FOUND."},
		{key: 57, name: "UpdateFeatures", min: 0, max: 2, answer: plain((*Listener).updateFeatures),
			needs: needs{auth.Cluster: auth.Alter},
			note:  "The only feature is `transaction.version`, at level 2. Any change is INVALID_UPDATE_VERSION."},
		{key: 74, name: "ListConfigResources", min: 0, max: 1, answer: plain((*Listener).listConfigResources),
			needs: needs{auth.Cluster: auth.DescribeConfigs},
			note:  "Nodes, and the topics that the client may describe."},
		{key: 43, name: "ElectLeaders", min: 0, max: 2, answer: plain((*Listener).electLeaders),
			needs: needs{auth.Cluster: auth.Alter},
			note:  "An unclean election takes the live replica with the most recent log, and only where there is no leader."},
		{key: 45, name: "AlterPartitionReassignments", min: 0, max: 1, answer: plain((*Listener).reassign),
			needs: needs{auth.Cluster: auth.Alter}},
		{key: 46, name: "ListPartitionReassignments", min: 0, max: 0, answer: plain((*Listener).listReassignments),
			needs: needs{auth.Cluster: auth.Describe},
			note:  "Adding lists the target replicas that are not yet in sync."},
		{key: 55, name: "DescribeQuorum", min: 0, max: 2, answer: plain((*Listener).describeQuorum),
			needs: needs{auth.Cluster: auth.Describe},
			note:  "Of __cluster_metadata, partition 0; offsets are indexes of the metadata log."},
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
