package meta

import "encoding/binary"

// The first byte of each key in the store. Values are never reused.
const (
	keyTopic     = 't' // + id
	keyPartition = 'p' // + topic id, partition BE32
	keyBroker    = 'b' // + node id BE32
	keyMember    = 'm' // + raft id BE64
	keyInfo      = 'i'
	keyConfigs   = 'g'
	keyCounter   = 'c' // next producer id
	keyProducer  = 'n' // + name
	keyEntry     = 'e' // + space, 0, key
	keyDedup     = 'r' // + slot BE32
)

// recordVersion is the first byte of every value. Version 2 added Topic.Born and Partition.Throttle.
const recordVersion = 2

// movedVersion is the record version of partitions that have Former set. No such record is written until all
// nodes can read it, because a snapshot may be sent to any node.
const movedVersion = 3

// eligibleVersion is the record version of partitions with Eligible or Trims. The same rule applies.
const eligibleVersion = 4

func topicKey(id ID) []byte { return append([]byte{keyTopic}, id[:]...) }

func partitionKey(id ID, p int32) []byte {
	b := make([]byte, 0, 21)
	b = append(append(b, keyPartition), id[:]...)
	return binary.BigEndian.AppendUint32(b, uint32(p))
}

func brokerKey(id NodeID) []byte {
	return binary.BigEndian.AppendUint32([]byte{keyBroker}, uint32(id))
}

func memberKey(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyMember}, id)
}

func producerKey(name string) []byte { return append([]byte{keyProducer}, name...) }

func entryKey(space, key string) []byte {
	b := append([]byte{keyEntry}, space...)
	return append(append(b, 0), key...)
}

func encodeTopic(t *Topic) []byte {
	e := encoder{b: make([]byte, 0, 64)}
	e.byte(recordVersion)
	e.str(t.Name)
	e.strMap(t.Configs)
	e.u64(uint64(len(t.Partitions)))
	e.bool(t.RFExplicit)
	e.bool(t.Internal)
	e.i64(t.CreatedMs)
	e.i32(t.Born)
	return e.b
}

// decodeTopic returns a topic without its partitions, which have their own keys, and the partition count.
// Version 1 did not store Born, so it defaults to that count.
func decodeTopic(d *decoder, id ID, version byte) (*Topic, uint64) {
	t := &Topic{ID: id, Name: d.str(), Configs: d.strMap()}
	n := d.Uvarint()
	t.RFExplicit, t.Internal, t.CreatedMs = d.Bool(), d.Bool(), d.Varint()
	t.Born = int32(min(n, MaxPartitions))
	if version >= 2 {
		t.Born = d.i32()
	}
	return t, n
}

func encodePartition(p *Partition) []byte {
	e := encoder{b: make([]byte, 0, 24)}
	version := byte(recordVersion)
	switch {
	case len(p.Eligible) > 0 || len(p.Trims) > 0:
		version = eligibleVersion
	case len(p.Former) > 0:
		version = movedVersion
	}
	e.byte(version)
	e.nodes(p.Replicas)
	e.nodes(p.ISR)
	e.nodes(p.Target)
	e.i32(p.Leader)
	e.i32(p.LeaderEpoch)
	e.i32(p.PartitionEpoch)
	e.u64(uint64(p.Incarnation))
	e.bool(p.Lost)
	e.i64(p.Throttle)
	if version >= movedVersion {
		e.nodes(p.Former)
	}
	if version >= eligibleVersion {
		e.nodes(p.Eligible)
		e.u64(uint64(len(p.Trims)))
		for _, t := range p.Trims {
			e.trim(t)
		}
	}
	return e.b
}

func decodePartition(d *decoder, version byte) Partition {
	p := Partition{
		Replicas: d.nodes(), ISR: d.nodes(), Target: d.nodes(),
		Leader: d.i32(), LeaderEpoch: d.i32(), PartitionEpoch: d.i32(),
		Incarnation: d.u32(), Lost: d.Bool(),
	}
	if version >= 2 {
		p.Throttle = d.Varint()
	}
	if version >= movedVersion {
		p.Former = d.nodes()
	}
	if version >= eligibleVersion {
		p.Eligible = d.nodes()
		for range d.Count(1) {
			p.Trims = append(p.Trims, d.trim())
		}
	}
	return p
}

func encodeBroker(b *Broker) []byte {
	e := encoder{b: make([]byte, 0, 128)}
	e.byte(recordVersion)
	e.u64(b.Epoch)
	e.id(b.Incarnation)
	e.id(b.Directory)
	e.str(b.HTTP)
	e.str(b.Kafka)
	e.str(b.Peer)
	e.bool(b.Fenced)
	e.bool(b.Draining)
	e.bool(b.sweep.active)
	e.bool(b.sweep.logsLost)
	e.str(b.sweep.topic)
	e.i32(b.sweep.partition)
	return e.b
}

func decodeBroker(d *decoder, id NodeID) *Broker {
	return &Broker{
		ID: id, Epoch: d.Uvarint(), Incarnation: d.id(), Directory: d.id(),
		HTTP: d.str(), Kafka: d.str(), Peer: d.str(),
		Fenced: d.Bool(), Draining: d.Bool(),
		sweep: sweep{active: d.Bool(), logsLost: d.Bool(), topic: d.str(), partition: d.i32()},
	}
}

func encodeMember(m Member) []byte {
	e := encoder{}
	e.byte(recordVersion)
	e.i32(m.Node)
	e.str(m.Addr)
	return e.b
}

func encodeInfo(i ClusterInfo) []byte {
	e := encoder{}
	e.byte(recordVersion)
	e.str(i.ID)
	e.bytes(i.Secret)
	return e.b
}

func encodeConfigs(c map[string]string) []byte {
	e := encoder{}
	e.byte(recordVersion)
	e.strMap(c)
	return e.b
}

func encodeCounter(v int64) []byte {
	e := encoder{}
	e.byte(recordVersion)
	e.i64(v)
	return e.b
}

func encodeProducer(p Producer) []byte {
	e := encoder{}
	e.byte(recordVersion)
	e.i64(p.ID)
	e.i64(p.ExpiresMs)
	return e.b
}

func encodeEntry(v Entry) []byte {
	e := encoder{}
	e.byte(recordVersion)
	e.u64(v.Version)
	e.bytes(v.Value)
	return e.b
}
