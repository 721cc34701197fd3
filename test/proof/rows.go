package proof

import "github.com/chroniklog/chronik/server/auth"

// row is what proves that a method of the broker may be called.
type row struct {
	on auth.ResourceType
	// ops are the operations that fit the method: one of them, on the resource.
	ops []auth.Operation
	// cluster are those that do as well, on the cluster.
	cluster []auth.Operation
	// topics are those that do as well, on any topic.
	topics []auth.Operation
	// state: to look whether the cluster is enforced does, too. The role admin is needed
	// only there, and configs are hidden only there.
	state bool
	// later: the question may come after the call, before the request ends. So it is
	// with lists, and with what has an id: only the answer tells its name.
	later bool
}

func (r row) or(cluster ...auth.Operation) row {
	r.cluster = cluster
	return r
}

func (r row) found() row {
	r.later = true
	return r
}

// methodRows is the table, by interface and method. A part behind "/" is another
// resource that the same call names.
func methodRows() map[string]row {
	const (
		read, write, create, remove, alter = auth.Read, auth.Write, auth.Create, auth.Delete, auth.Alter
		describe, showConfigs, setConfigs  = auth.Describe, auth.DescribeConfigs, auth.AlterConfigs
	)
	topic := func(ops ...auth.Operation) row { return row{on: auth.Topic, ops: ops} }
	group := func(ops ...auth.Operation) row { return row{on: auth.Group, ops: ops} }
	cluster := func(ops ...auth.Operation) row { return row{on: auth.Cluster, ops: ops} }
	transactional := func(ops ...auth.Operation) row { return row{on: auth.TransactionalID, ops: ops} }
	admin := row{on: auth.Cluster, state: true}
	// Who may do something to a topic may know how it is; who moves or elects its
	// replicas, too.
	info := topic(describe, read, write, remove, alter).or(describe, alter)
	info.state = true
	// What exists is found first, by whoever then asks about it.
	known := topic(describe, read, write, create, remove, alter, showConfigs, setConfigs).
		or(describe, create, remove, alter).found()
	known.state = true
	configs := topic(showConfigs, setConfigs, create).or(create)
	configs.state = true
	// Topics show what they inherit of nodes.
	inherited := cluster(showConfigs, setConfigs, create)
	inherited.topics = configs.ops
	// A description names all topics of a group, and a reset of one shows no other.
	partly := topic(describe, read).found()
	partly.topics = partly.ops
	return map[string]row{
		"Broker.Topic":     known,
		"Broker.TopicByID": known,
		"Broker.Topics":    known,

		"Broker.CreateTopic":         topic(create).or(create),
		"Broker.EnsureTopic":         topic(create, describe).or(create),
		"Broker.ResolveTopic":        topic(describe, read, write),
		"Broker.ResolveTopic/create": topic(create).or(create),
		"Broker.ResolveSpec":         topic(read, write),
		"Broker.ResolveSpec/create":  topic(create).or(create),
		"Broker.DeleteTopic":         topic(remove).or(remove),
		"Broker.AlterConfigs":        topic(setConfigs),
		"Broker.AddPartitions":       topic(alter),
		"Broker.DescribeConfigs":     configs,

		"Broker.Partitions":      info,
		"Broker.Partition":       info,
		"Broker.PartitionState":  info,
		"Broker.PartitionStates": info,
		"Broker.Leader":          info,
		"Broker.TopicLimits":     info,
		"Broker.ChoosePartition": topic(read, write),
		"Broker.JustDeleted":     info,

		"Broker.Append":      topic(write),
		"Broker.BeginRecord": topic(write),
		"Broker.BeginBatch":  topic(write),
		"Broker.SetFence":    topic(write),
		"Broker.Trim":        topic(remove),

		"Broker.Read":          topic(read),
		"Broker.Subscribe":     topic(read),
		"Broker.KeyOffset":     topic(read, write), // conditions of a write
		"Broker.KeyOffsets":    topic(read),
		"Broker.Offsets":       info,
		"Broker.Confirmed":     info,
		"Broker.OffsetForTime": info,
		"Broker.RecordForTime": info,

		"Broker.Node":              cluster(describe, alter),
		"Broker.Moving":            cluster(describe, alter),
		"Broker.Load":              cluster(describe),
		"Broker.DrainNode":         cluster(alter),
		"Broker.EndDrain":          cluster(alter),
		"Broker.RemoveNode":        cluster(alter),
		"Broker.MoveController":    cluster(alter),
		"Broker.ElectPreferred":    cluster(alter),
		"Broker.ElectLeader":       cluster(alter),
		"Broker.ElectUnclean":      cluster(alter),
		"Broker.PlanUnclean":       cluster(alter),
		"Broker.Recover":           cluster(alter),
		"Broker.PlanSpread":        cluster(alter),
		"Broker.StartSpread":       cluster(alter),
		"Broker.SpreadStatus":      cluster(describe),
		"Broker.StopSpread":        cluster(alter),
		"Broker.Reassign":          cluster(alter),
		"Broker.ReassignThrottled": cluster(alter),
		"Broker.CancelReassign":    cluster(alter),
		"Broker.NodeConfigs":       inherited,
		"Broker.AlterNodeConfigs":  cluster(setConfigs),
		"Broker.LogSizes":          cluster(describe),
		"Broker.DiskSpace":         cluster(describe),
		"Broker.Quorum":            cluster(describe),

		"Broker.BackupMetadata":        admin,
		"Broker.KnownMetadata":         admin,
		"Broker.BackupPoint":           admin,
		"Broker.Copy":                  admin,
		"Broker.BeginRestore":          admin,
		"Broker.RestoreTopic":          admin,
		"Broker.EndRestore":            admin,
		"Broker.BeginRestorePartition": admin,
		"Broker.RestorePartition":      admin,
		"Broker.EndRestorePartition":   admin,

		"Logs.BeginBatch":      topic(write),
		"Logs.Read":            topic(read),
		"Logs.Subscribe":       topic(read),
		"Logs.Trim":            topic(remove),
		"Logs.ActiveProducers": topic(read),
		"Logs.Offsets":         topic(describe, read),
		"Logs.OffsetForTime":   topic(describe, read),
		"Logs.MaxTimestamp":    topic(describe, read),
		"Logs.RemoteOffsets":   topic(describe, read),
		"Logs.EpochAt":         topic(describe, read),
		"Logs.LeaderEpochEnd":  topic(describe, read),

		"Transactions.Begin/topics":         topic(write),
		"Transactions.Abort":                transactional(write),
		"Transactions.Find":                 transactional(describe),
		"Transactions.InitProducer":         transactional(write),
		"Transactions.AddPartitions":        transactional(write),
		"Transactions.AddPartitions/topics": topic(write),
		"Transactions.End":                  transactional(write),
		"Transactions.Describe":             transactional(describe),
		"Transactions.Describe/topics":      topic(describe).found(),
		"Transactions.List":                 transactional(describe).found(),
		"Transactions.AbortIn":              cluster(auth.ClusterAction),

		"Schedules.Get":        topic(describe, write).found(),
		"Schedules.Status":     topic(describe, write),
		"Schedules.CheckTopic": topic(write),
		"Schedules.Configure":  topic(write),
		"Schedules.Delete":     topic(write),
		"Schedules.RunNow":     topic(write),

		"Queues.Get":              group(describe, read),
		"Queues.Latest":           group(read, remove),
		"Queues.Validate":         group(read),
		"Queues.Validate/topics":  topic(read),
		"Queues.Configure":        group(read),
		"Queues.Configure/topics": topic(read),
		"Queues.Configure/dead":   topic(write),
		"Queues.FinishRestore":    admin,
		"Queues.Delete":           group(remove),
		"Queues.Receive":          group(read),
		"Queues.Receive/topics":   topic(read),
		"Queues.Ack":              group(read),
		"Queues.Ack/topics":       topic(read),
		"Queues.Redrive":          group(read),
		"Queues.Redrive/topics":   topic(read),
		"Queues.Status":           group(describe, read),
		"Queues.Status/topics":    topic(describe, read).found(),

		"Groups.Attend":               group(read),
		"Groups.Attend/topics":        topic(read),
		"Groups.Watch":                group(read),
		"Groups.Commit":               group(read),
		"Groups.Commit/topics":        topic(read),
		"Groups.CommitIn":             group(read),
		"Groups.CommitIn/topics":      topic(read),
		"Groups.Home":                 group(read),
		"Groups.Undecided":            group(describe),
		"Groups.Reset":                group(read),
		"Groups.Reset/topics":         topic(read),
		"Groups.Leave":                group(read),
		"Groups.Delete":               group(remove),
		"Groups.Describe":             group(describe, read, remove),
		"Groups.Describe/topics":      partly,
		"Groups.List":                 group(describe).or(describe).found(),
		"Groups.Page":                 group(describe).or(describe).found(),
		"Groups.Overviews":            group(describe).or(describe).found(),
		"Groups.Overviews/topics":     partly,
		"Groups.Find":                 group(describe).or(describe, auth.ClusterAction),
		"Groups.Join":                 group(read),
		"Groups.Sync":                 group(read),
		"Groups.Heartbeat":            group(read),
		"Groups.ConsumerHeartbeat":    group(read),
		"Groups.OffsetsFor":           group(describe),
		"Groups.DeleteOffsets":        group(remove),
		"Groups.DeleteOffsets/topics": topic(read),
	}
}

// exceptions are the methods that take no proof, each with its reason.
func exceptions() map[string]string {
	return map[string]string{
		"Broker.Cluster":            "any login may know the nodes and their addresses",
		"Broker.Draining":           "says only that the node shuts down",
		"Broker.AwaitLeader":        "waits, and tells nothing",
		"Broker.ProducerID":         "a name of a producer belongs to no topic; what it writes is judged",
		"Broker.AllocateProducerID": "a number that nothing has; KIP-679 asks for any topic that one may write",
		"Groups.OffsetsFor/topics":  "the answer takes what it shows out of all offsets: TestHiddenOffsets of package kafka",
		"Groups.Secret":             "signs acks, and is told to nobody",
		"Queues.List":               "reads only the metadata; Status checks each queue that a response shows",
		"Queues.Lookup":             "tells a poll only that its group id is taken, as the coordinator would",
		"Queues.Recognizes":         "decides only whether the node catches up; no response shows its result",
		"Transactions.Begin":        "the id of a request is no resource; what it writes is judged",
		"Transactions.Finish":       "ends what the same request has begun",
		"Transactions.Ready":        "tells of the cluster's release only",
	}
}
