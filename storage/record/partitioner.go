package record

import (
	"hash/crc32"
	"hash/fnv"
)

// Partitioner names the function that maps a key to a partition. The values are those of the
// topic config chronik.partitioner; any other, including the empty one, means PartitionerMurmur2.
type Partitioner string

// The default partitioners of Kafka's client libraries.
const (
	PartitionerMurmur2 Partitioner = "murmur2" // Java, franz-go, KafkaJS, aiokafka, kafka-python
	PartitionerCRC32   Partitioner = "crc32"   // librdkafka
	PartitionerFNV1a   Partitioner = "fnv1a"   // Sarama; kafka-go's Hash balancer
)

// Partition returns the partition of key among n partitions. n must be positive.
func (p Partitioner) Partition(key []byte, n int32) int32 {
	switch p {
	case PartitionerCRC32:
		return int32(crc32.ChecksumIEEE(key) % uint32(n))
	case PartitionerFNV1a:
		h := fnv.New32a()
		_, _ = h.Write(key) // never fails
		// Sarama takes the absolute value of a signed remainder, and does not mask the sign bit.
		remainder := int32(h.Sum32()) % n
		return max(remainder, -remainder)
	}
	return PartitionForKey(key, n)
}
