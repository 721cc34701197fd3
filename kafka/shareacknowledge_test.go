package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// If decodeAcks accepts a request's acknowledgement batches, it returns ascending ranges that
// cover exactly their offsets.
func FuzzAcknowledgementBatches(f *testing.F) {
	seed := kmsg.ShareAcknowledgeRequest{Version: 2, Topics: []kmsg.ShareAcknowledgeRequestTopic{{
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: []ackBatch{
			{FirstOffset: 0, LastOffset: 2, AcknowledgeTypes: []int8{ackAccept, ackAccept, ackReject}},
			{FirstOffset: 3, LastOffset: 1 << 62, AcknowledgeTypes: []int8{ackReject}},
		}}},
	}}}
	f.Add(seed.AppendTo(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		req := kmsg.ShareAcknowledgeRequest{Version: 2}
		if len(body) > 1<<16 || req.ReadFrom(body) != nil || len(req.Topics) == 0 || len(req.Topics[0].Partitions) == 0 {
			return
		}
		batches := req.Topics[0].Partitions[0].AcknowledgementBatches
		acks, err := decodeAcks(batches, req.IsRenewAck)
		if err != nil {
			return
		}
		previous, uncovered := int64(-1), int64(0)
		for _, b := range batches {
			uncovered += b.LastOffset - b.FirstOffset + 1
		}
		for _, a := range acks {
			if a.First <= previous || a.Last < a.First {
				t.Fatalf("the ranges do not ascend: %+v", acks)
			}
			previous, uncovered = a.Last, uncovered-(a.Last-a.First+1)
		}
		if uncovered != 0 {
			t.Errorf("%+v became %+v", batches, acks)
		}
	})
}
