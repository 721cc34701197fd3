package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

// describeProducers handles DescribeProducers (KIP-664) for the partitions that this node leads.
func (k *Listener) describeProducers(_ context.Context, call *call, req *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeProducersResponse()
	seen := seenSet[fetchKey]{}
	for i := range req.Topics {
		t := kmsg.NewDescribeProducersResponseTopic()
		t.Topic = req.Topics[i].Topic
		for _, index := range req.Topics[i].Partitions {
			if seen.repeats(fetchKey{name: t.Topic, index: index}) {
				continue
			}
			p := kmsg.NewDescribeProducersResponseTopicPartition()
			p.Partition = index
			var list []partition.ActiveProducer
			err := call.authorize(auth.Topic, t.Topic)
			if err == nil {
				list, err = k.logs.ActiveProducers(t.Topic, index)
			}
			p.ErrorCode, p.ErrorMessage = codeOf(err), message(err)
			for j := range list {
				a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
				a.ProducerID, a.ProducerEpoch = list[j].ID, int32(list[j].Epoch)
				a.LastSequence, a.LastTimestamp = list[j].LastSequence, list[j].LastTimestamp
				a.CoordinatorEpoch, a.CurrentTxnStartOffset = list[j].CoordinatorEpoch, list[j].Transaction
				p.ActiveProducers = append(p.ActiveProducers, a)
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}
