package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/firstbyte"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// kafkaServer listens to Kafka clients.
type kafkaServer struct {
	entrances []*entrance
	k         *kafka.Listener
	done      chan error // Serve's end, for each entrance; nil before serve
}

// bindKafka takes the addresses. Clients that connect before the node is ready
// wait in the kernel's backlog.
func (n *Node) bindKafka(conns *connCounter) error {
	list, err := n.cfg.KafkaListeners()
	if err != nil {
		return err
	}
	entrances, err := enter("kafka", list, func(l net.Listener) net.Listener {
		return n.secured.front(conns.limit(l), firstbyte.Options{Plain: n.plain, Places: cap(conns.slots), Logger: n.log.With("listener", "kafka")})
	})
	if err != nil {
		return err
	}
	n.kafka = &kafkaServer{entrances: entrances}
	return nil
}

// serveKafka begins to answer.
func (n *Node) serveKafka() {
	s := n.kafka
	var judge kafka.Security // nil without a secret file: there can be no users
	if n.secured != nil {
		judge = kafkaSecurity{n.Security()}
	}
	s.k = kafka.New(kafka.Options{
		Broker: n.broker, Logs: n.broker.LedLogs(), Followers: n.broker.LedLogs(), Groups: n.groups,
		Transactions: n.ServedTransactions(), Admissions: n.front, Queues: kafka.QueuesOf(n.queues), Schemas: n.schemas,
		Logger: n.log.With("part", "kafka"), Registry: n.registry,
		Tracer:   n.tracing.Tracer(),
		Limits:   kafka.Limits{InFlightBytes: int64(n.cfg.MaxInFlightBytes)},
		Settings: n.kafkaSettings(), ClusterSettings: n.kafkaClusterSettings, Security: judge, Standbys: n.mirrors,
	})
	s.done = make(chan error, len(s.entrances))
	for _, e := range s.entrances {
		go func() {
			err := s.k.ServeVia(e.front, e.via)
			if errors.Is(err, kafka.ErrClosed) {
				err = nil
			}
			s.done <- err
		}()
	}
}

// ended waits for the end of serveKafka.
func (s *kafkaServer) ended() (err error) {
	for range s.entrances {
		err = errors.Join(err, <-s.done)
	}
	return err
}

// shutdown stops accepting, answers what was read until ctx ends, then cuts
// what is left.
func (s *kafkaServer) shutdown(ctx context.Context) error {
	return errors.Join(s.k.Shutdown(ctx), s.ended())
}

// close cuts every connection.
func (s *kafkaServer) close() error {
	if s.done == nil {
		return leave(s.entrances)
	}
	return errors.Join(s.k.Close(), s.ended())
}

// KafkaAddr is the address of the first Kafka listener as it was bound.
func (n *Node) KafkaAddr() string { return n.kafka.entrances[0].Addr().String() }

// KafkaAddrs are the addresses of all Kafka listeners as they were bound, in the
// order of --kafka.
func (n *Node) KafkaAddrs() (list []string) {
	for _, e := range n.kafka.entrances {
		list = append(list, e.Addr().String())
	}
	return list
}

// kafkaSettings are the node's settings that Kafka has a name for, by name.
func (n *Node) kafkaSettings() []kafka.Setting {
	c, defaults := &n.cfg, config.Default()
	list := func(name, value string, set bool) kafka.Setting {
		return kafka.Setting{Name: name, Value: value, Type: kmsg.ConfigTypeList, Set: set}
	}
	number := func(name string, value int64, set bool) kafka.Setting {
		return kafka.Setting{Name: name, Value: strconv.FormatInt(value, 10), Type: kmsg.ConfigTypeInt, Set: set}
	}
	var listeners, own []string
	for _, e := range n.kafka.entrances {
		name := cmp.Or(e.via.Name, "PLAINTEXT") + "://"
		listeners, own = append(listeners, name+e.Addr().String()), append(own, name+e.told)
	}
	minSession := cmp.Or(c.GroupMinSessionTimeout, group.DefaultMinSession)
	maxSession := cmp.Or(c.GroupMaxSessionTimeout, group.DefaultMaxSession)
	retention := cmp.Or(c.GroupOffsetRetention, defaults.GroupOffsetRetention)
	return []kafka.Setting{
		list("advertised.listeners", strings.Join(own, ","), c.KafkaAdvertise != ""),
		{
			Name: "auto.create.topics.enable", Value: strconv.FormatBool(c.AutoCreateTopics),
			Type: kmsg.ConfigTypeBoolean, Set: !c.AutoCreateTopics,
		},
		number("broker.id", int64(c.NodeID), true),
		{Name: "broker.rack", Value: c.RackName(), Type: kmsg.ConfigTypeString, Set: c.RackName() != ""},
		number("group.initial.rebalance.delay.ms", c.GroupInitialDelay.Milliseconds(), c.GroupInitialDelay != defaults.GroupInitialDelay),
		number("group.max.session.timeout.ms", maxSession.Milliseconds(), maxSession != group.DefaultMaxSession),
		number("group.min.session.timeout.ms", minSession.Milliseconds(), minSession != group.DefaultMinSession),
		list("listeners", strings.Join(listeners, ","), true),
		list("log.dirs", strings.TrimSuffix(c.DataDir, "/"), true),
		{
			Name: "log.retention.check.interval.ms", Value: strconv.FormatInt(c.RetentionCheckInterval.Milliseconds(), 10),
			Type: kmsg.ConfigTypeLong, Set: c.RetentionCheckInterval != defaults.RetentionCheckInterval,
		},
		number("max.connections", int64(c.MaxConnections), c.MaxConnections != defaults.MaxConnections),
		number("node.id", int64(c.NodeID), true),
		number("num.partitions", int64(c.DefaultPartitions), c.DefaultPartitions > 1),
		number("offsets.retention.minutes", int64(retention/time.Minute), retention != defaults.GroupOffsetRetention),
		{Name: "replica.selector.class", Value: "org.apache.kafka.common.replica.RackAwareReplicaSelector", Type: kmsg.ConfigTypeString},
		number("transaction.max.timeout.ms", c.TransactionMaxTimeout.Milliseconds(), c.TransactionMaxTimeout != 15*time.Minute),
	}
}

// kafkaClusterSettings follow the size and version of the cluster. Tools pass the replication defaults to CreateTopics.
func (n *Node) kafkaClusterSettings() []kafka.Setting {
	factor, minISR := n.broker.ReplicationDefaults()
	migration := "disabled"
	if metadata, _, _ := n.broker.Internals(); metadata.Allows(format.MixedGroups) {
		migration = "bidirectional"
	}
	return []kafka.Setting{
		{Name: "group.consumer.migration.policy", Value: migration, Type: kmsg.ConfigTypeString},
		{Name: "default.replication.factor", Value: strconv.Itoa(factor), Type: kmsg.ConfigTypeInt, Set: n.cfg.DefaultReplicationFactor > 0},
		{Name: "min.insync.replicas", Value: strconv.Itoa(minISR), Type: kmsg.ConfigTypeInt, Set: n.cfg.MinInsyncReplicas > 0},
	}
}
