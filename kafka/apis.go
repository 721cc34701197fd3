package kafka

import (
	"context"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// API keys that other code refers to.
const (
	keyProduce           int16 = 0
	keyFetch             int16 = 1
	keyHeartbeat         int16 = 12
	keyHandshake         int16 = 17
	keyApiVersions       int16 = 18 // "Api" instead of "API", as in Kafka's name for the request
	keyAuthenticate      int16 = 36
	keyConsumerHeartbeat int16 = 68
	keyShareHeartbeat    int16 = 76
)

// handlerFunc executes a call and appends its response to out. It runs in the connection's
// writer, so responses keep the order of the requests. An error closes the connection.
type handlerFunc func(ctx context.Context, c *call, out *output) error

// api is a row of the table of supported APIs.
type api struct {
	key      int16
	name     string // the API's name in the Kafka protocol
	min, max int16
	// advertised is the lowest version that ApiVersions reports. It equals min, except that Produce advertises 0.
	// Otherwise librdkafka would assume that the broker supports no compression (KAFKA-18659).
	advertised int16
	// flexible is the lowest version with tagged fields (KIP-482). It is filled in by table().
	flexible int16
	// begin, if set, processes the request body in the connection's reader goroutine. It runs in
	// request order, but does not wait for the responses to earlier requests.
	begin  func(c *conn, call *call, body []byte) error
	handle handlerFunc
	// permissions and policy say who may use the API.
	permissions permissions
	policy      policy
	// note lists the API's limitations and differences from Kafka, for the table in docs/reference/KAFKA-PROTOCOL.md.
	note string
	// transactional marks an API that is served only if Options.Transactions is set.
	transactional bool
	// share marks a share group API, which is served only if Options.Queues is set.
	share bool
}

// table lists the APIs that a listener supports, sorted by key. The group and transaction APIs are included only if
// groups is set. The SASL and delegation token APIs are included only if security is set.
func table(groups, security bool) []api {
	list := slices.Concat(recordAPIs(), shareRecordAPIs(), adminAPIs())
	if groups {
		list = slices.Concat(list, groupAPIs(), shareGroupAPIs(), transactionAPIs())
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

// recordAPIs lists the APIs that write and read records.
func recordAPIs() []api {
	return []api{
		{
			key: keyProduce, name: "Produce", min: 3, max: 13, advertised: 0, begin: beginProduce, handle: handleProduce,
			permissions: permissions{auth.Topic: auth.Write, auth.TransactionalID: auth.Write},
			note:        "Advertised from version 0, as in Kafka, but versions 0 to 2 close the connection. One batch per partition.",
		},
		{
			key: keyFetch, name: "Fetch", min: 4, max: 18, handle: handleFetch,
			permissions: permissions{auth.Topic: auth.Read},
			note: "Supports fetch sessions and fetching from followers. Replication does not use this API. " +
				"With `read_committed`, the response contains aborted " +
				"batches, their markers and the list of aborted transactions. If only empty batches remain to be read, " +
				"a commit marker without a producer replaces them, except in version 4. Version 10 without a leader epoch omits " +
				"aborted batches and fence records, which kafka-go would deliver as messages.",
		},
		{
			key: 2, name: "ListOffsets", min: 1, max: 11, handle: plain((*Listener).listOffsets),
			permissions: permissions{auth.Topic: auth.Describe},
			note:        "Timestamps -5 and -6 return no offset unless the partition has records in tiered storage.",
		},
		{key: 22, name: "InitProducerId", min: 0, max: 5, handle: closing((*Listener).initProducerID),
			permissions: permissions{auth.Cluster: auth.IdempotentWrite, auth.TransactionalID: auth.Write},
			note:        "Without a transactional id, Write on any topic is also sufficient."},
		{key: 23, name: "OffsetForLeaderEpoch", min: 2, max: 4, handle: plain((*Listener).offsetForLeaderEpoch),
			permissions: permissions{auth.Topic: auth.Describe}},
		{key: 21, name: "DeleteRecords", min: 0, max: 2, handle: plain((*Listener).deleteRecords),
			permissions: permissions{auth.Topic: auth.Delete},
			note:        "Returns POLICY_VIOLATION for a topic whose cleanup policy is only `compact`."},
		{key: 61, name: "DescribeProducers", min: 0, max: 0, handle: plain((*Listener).describeProducers),
			permissions: permissions{auth.Topic: auth.Read}},
	}
}

// adminAPIs lists the APIs that describe and change topics and nodes.
func adminAPIs() []api {
	return []api{
		{key: 3, name: "Metadata", min: 0, max: 13, handle: plain((*Listener).metadata),
			permissions: permissions{auth.Topic: auth.Describe}, note: "Creating a topic automatically requires the Create permission."},
		{key: keyApiVersions, name: "ApiVersions", min: 0, max: 5, handle: handleApiVersions,
			policy: beforeLogin},
		{key: 19, name: "CreateTopics", min: 2, max: 7, handle: plain((*Listener).createTopics),
			permissions: permissions{auth.Topic: auth.Create, auth.Cluster: auth.Create}, policy: clusterOrResource,
			note: "The names of Kafka's internal topics are reserved (INVALID_TOPIC_EXCEPTION). Other names may begin with `__`."},
		{key: 20, name: "DeleteTopics", min: 1, max: 6, handle: plain((*Listener).deleteTopics),
			permissions: permissions{auth.Topic: auth.Delete, auth.Cluster: auth.Delete}, policy: clusterOrResource},
		{key: 32, name: "DescribeConfigs", min: 1, max: 4, handle: plain((*Listener).describeConfigs),
			permissions: permissions{
				auth.Topic: auth.DescribeConfigs, auth.Group: auth.DescribeConfigs, auth.Cluster: auth.DescribeConfigs,
			},
			note: "Supports topics, share groups and nodes."},
		{key: 33, name: "AlterConfigs", min: 0, max: 2, handle: plain((*Listener).alterConfigs),
			permissions: permissions{auth.Topic: auth.AlterConfigs, auth.Group: auth.AlterConfigs, auth.Cluster: auth.AlterConfigs},
			note:        "Supports topics, share groups and nodes. Changing a config that is set by a flag requires a restart."},
		{key: 37, name: "CreatePartitions", min: 0, max: 3, handle: plain((*Listener).createPartitions),
			permissions: permissions{auth.Topic: auth.Alter},
			note:        "Rejected for a compacted topic that may be used with `/keys` or `ttl`; `chronik topic alter --force` allows it."},
		{key: 44, name: "IncrementalAlterConfigs", min: 0, max: 1, handle: plain((*Listener).incrementalAlterConfigs),
			permissions: permissions{auth.Topic: auth.AlterConfigs, auth.Group: auth.AlterConfigs, auth.Cluster: auth.AlterConfigs},
			note:        "Supports topics, share groups and nodes. Changing a config that is set by a flag requires a restart."},
		{key: 35, name: "DescribeLogDirs", min: 1, max: 4, handle: plain((*Listener).describeLogDirs),
			permissions: permissions{auth.Cluster: auth.Describe},
			note:        "A node has one directory. Partitions that were never written to have no log."},
		{key: 34, name: "AlterReplicaLogDirs", min: 1, max: 2, handle: plain((*Listener).alterReplicaLogDirs),
			permissions: permissions{auth.Cluster: auth.Alter},
			note:        "A node has one directory. Any other directory gets LOG_DIR_NOT_FOUND."},
		{key: 57, name: "UpdateFeatures", min: 0, max: 2, handle: plain((*Listener).updateFeatures),
			permissions: permissions{auth.Cluster: auth.Alter},
			note:        "The [features](#broker-version-and-configs) have fixed levels. Any change gets INVALID_UPDATE_VERSION."},
		{key: 74, name: "ListConfigResources", min: 0, max: 1, handle: plain((*Listener).listConfigResources),
			permissions: permissions{auth.Cluster: auth.DescribeConfigs},
			note:        "Lists nodes, and the topics and configured share groups that the client may describe."},
		{key: 43, name: "ElectLeaders", min: 0, max: 2, handle: plain((*Listener).electLeaders),
			permissions: permissions{auth.Cluster: auth.Alter},
			note:        "An unclean election applies only to a partition without a leader, and picks the live replica with the latest log."},
		{key: 45, name: "AlterPartitionReassignments", min: 0, max: 1, handle: plain((*Listener).reassign),
			permissions: permissions{auth.Cluster: auth.Alter}},
		{key: 46, name: "ListPartitionReassignments", min: 0, max: 0, handle: plain((*Listener).listReassignments),
			permissions: permissions{auth.Cluster: auth.Describe},
			note:        "AddingReplicas lists the target replicas that are not yet in sync."},
		{key: 55, name: "DescribeQuorum", min: 0, max: 2, handle: plain((*Listener).describeQuorum),
			permissions: permissions{auth.Cluster: auth.Describe},
			note:        "Describes partition 0 of `__cluster_metadata`. Offsets are indexes in the metadata log."},
		{key: 60, name: "DescribeCluster", min: 0, max: 2, handle: plain((*Listener).describeCluster),
			policy: anyLogin, note: "A tagged field carries the requests of a standby, which need the `admin` role."},
		{key: 75, name: "DescribeTopicPartitions", min: 0, max: 0, handle: plain((*Listener).describeTopicPartitions),
			permissions: permissions{auth.Topic: auth.Describe}},
	}
}

// find returns the description of the API with the given key, or nil if the listener does not support that API.
func (k *Listener) find(key int16) *api {
	if a := find(k.apis, key); a != nil && k.supports(a) {
		return a
	}
	return nil
}

// supports reports whether the listener has the services that an API needs.
func (k *Listener) supports(a *api) bool {
	return (!a.transactional || k.transactions != nil) && (!a.share || k.queues != nil)
}

func find(rows []api, key int16) *api {
	i := sort.Search(len(rows), func(i int) bool { return rows[i].key >= key })
	if i < len(rows) && rows[i].key == key {
		return &rows[i]
	}
	return nil
}
