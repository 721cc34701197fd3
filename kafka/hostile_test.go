package kafka_test

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// noTransferTimeout is a value for Limits.Transfer that exceeds the duration of any test. With
// it, a test cannot pass merely because stalled connections time out.
const noTransferTimeout = time.Hour

// prompt checks that the node is responsive: a Produce and a Fetch request on a new connection must succeed.
func (b *broker) prompt(t *testing.T, topic string) {
	t.Helper()
	r := b.raw(t)
	got := produced(r.ask(produceTo(9, topic, 0, batch(record.CodecNone, strings.Repeat("p", 6<<10)))))
	wantCode(t, got.ErrorCode, nil)
	p := r.ask(fetchFrom(topic, 0, got.BaseOffset)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
		t.Errorf("fetch: %d bytes, error %d", len(p.RecordBatches), p.ErrorCode)
	}
}

// Clients that send only the beginning of a request do not block other clients, whatever request size they announce.
func TestHalfFramesHoldNothing(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{InFlightBytes: 16 << 20, Transfer: noTransferTimeout})
	b.topic(t, "t", 1, nil)
	for name, announce := range map[string]struct {
		key   int16
		size  uint32
		conns int
	}{
		"6 MiB of produce":  {0, 6 << 20, 8},
		"3 MiB of metadata": {3, 3 << 20, 8},
		"many small ones":   {3, 4000, load(1000)},
	} {
		t.Run(name, func(t *testing.T) {
			for range announce.conns {
				half := frame(announce.key, 9, 0xff, 0xff)
				binary.BigEndian.PutUint32(half, announce.size)
				r := b.raw(t)
				r.write(half)
			}
			b.prompt(t, "t")
		})
	}
}

// Clients that fetch but do not read the responses are disconnected when other clients need the memory.
//
//test:long
func TestSlowReadersHoldUpNobody(t *testing.T) {
	t.Parallel()
	long.Only(t)
	b := start(t, kafka.Limits{InFlightBytes: 32 << 20, Transfer: noTransferTimeout})
	b.topic(t, "t", 1, nil)
	r := b.raw(t)
	value := strings.Repeat("v", 64<<10)
	for range 64 {
		r.put("t", 0, value)
	}
	for range 100 {
		slow := b.raw(t)
		for range 20 {
			req := fetchFrom("t", 0, 0)
			req.MaxBytes = 4 << 20
			req.Topics[0].Partitions[0].PartitionMaxBytes = 4 << 20
			slow.send(req)
		}
	}
	b.prompt(t, "t")
}

// A request that names the same topic 20,000 times does not get 20,000 results in its response.
func TestRepeatedQuestions(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 100, nil)
	meta := kmsg.NewPtrMetadataRequest()
	meta.Version = 9
	configs := kmsg.NewPtrDescribeConfigsRequest()
	configs.Version = 4
	parts := kmsg.NewPtrDescribeTopicPartitionsRequest()
	parts.ResponsePartitionLimit = 2000
	for range 20_000 {
		m := kmsg.NewMetadataRequestTopic()
		m.Topic = kmsg.StringPtr("t")
		meta.Topics = append(meta.Topics, m)
		c := kmsg.NewDescribeConfigsRequestResource()
		c.ResourceType, c.ResourceName = kmsg.ConfigResourceTypeTopic, "t"
		configs.Resources = append(configs.Resources, c)
		p := kmsg.NewDescribeTopicPartitionsRequestTopic()
		p.Topic = "t"
		parts.Topics = append(parts.Topics, p)
	}
	for _, req := range []kmsg.Request{meta, configs, parts} {
		t.Run(kmsg.NameForKey(req.Key()), func(t *testing.T) {
			r := b.raw(t)
			if n := len(r.body(r.send(req))); n > 1<<20 {
				t.Errorf("an answer of %d bytes", n)
			}
		})
	}
}

// A Produce request with a huge number of partitions and no records closes the connection,
// before the node allocates state for each partition.
func TestEmptyPartitions(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{Transfer: noTransferTimeout})
	b.topic(t, "t", 1, nil)
	const n = 200_000
	// body begins with a null client id, no tagged fields, a null transactional id and acks=-1
	// (bytes 3 to 5 are set below).
	body := []byte{0xff, 0xff, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0x10, 0}
	body[3], body[4], body[5] = 0, 0xff, 0xff
	body = append(body[:6], 0, 0, 0x10, 0) // a timeout of 4096 ms
	body = append(body, 2, 2, 't')
	body = binary.AppendUvarint(body, n+1)
	for range n {
		body = append(body, 0, 0, 0, 0, 0, 0)
	}
	body = append(body, 0, 0)
	r := b.raw(t)
	go func() { _, _ = r.nc.Write(frame(0, 9, body...)) }()
	r.closed()
	b.prompt(t, "t")
}
