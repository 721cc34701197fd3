package record

import "testing"

// The partitions, of 37, that librdkafka chooses with murmur2_random, consistent_random and fnv1a_random.
func TestPartitionersAgreeWithLibrdkafka(t *testing.T) {
	for key, want := range map[string][3]int32{
		"Grüße": {5, 5, 22}, "a": {26, 23, 29}, "order/2026/0042": {34, 15, 25},
		"u1": {1, 13, 6}, "user-17": {27, 34, 17}, "ÿÿÿÿÿÿÿÿÿ": {30, 1, 19},
	} {
		for i, p := range []Partitioner{PartitionerMurmur2, PartitionerCRC32, PartitionerFNV1a} {
			if got := p.Partition([]byte(key), 37); got != want[i] {
				t.Errorf("%s(%s) = %d, want %d", p, key, got, want[i])
			}
		}
	}
}
