package compat

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// txnTopic has two partitions.
const txnTopic = "txn"

// txnProducer sends the requests of a transactional producer. Its methods return the names
// of the error codes in the response.
type txnProducer struct {
	*side
	name, group string
	id          int64
	epoch       int16
	sequence    int32
	timeout     time.Duration
}

// newTxnProducer initializes a producer with an unused transactional ID.
func (s *side) newTxnProducer(timeout time.Duration) *txnProducer {
	name := fmt.Sprint("txn-", s.next)
	p := &txnProducer{side: s, name: name, group: name, id: -1, epoch: -1, timeout: timeout}
	p.must(p.init(4))
	return p
}

// successor takes over the transactional ID.
func (p *txnProducer) successor() *txnProducer {
	next := *p
	next.id, next.epoch, next.sequence = -1, -1, 0
	p.must(next.init(4))
	return &next
}

func (s *side) must(result string) {
	s.t.Helper()
	if result != "NONE" {
		s.t.Fatalf("%s: %s", s.name, result)
	}
}

// settled sends a request, and retries it as clients do while a coordinator is loading
// or is still writing the markers of the previous transaction.
func (s *side) settled(v int16, req kmsg.Request) (resp kmsg.Response, result string) {
	s.t.Helper()
	req.SetVersion(v)
	wait.Until(s.t, fmt.Sprintf("%s responds to %s v%d with a final code", s.name, kmsg.NameForKey(req.Key()), v), func() bool {
		var err error
		if resp, err = s.ask(req); err != nil {
			s.t.Fatalf("%s: %s v%d: %v", s.name, kmsg.NameForKey(req.Key()), v, err)
		}
		names := errorNames(reflect.ValueOf(resp))
		if !slices.ContainsFunc(names, func(name string) bool { return name != "NONE" }) {
			names = []string{"NONE"}
		}
		result = strings.Join(names, "+")
		return !slices.ContainsFunc(names, func(name string) bool {
			return name == "CONCURRENT_TRANSACTIONS" || name == "COORDINATOR_LOAD_IN_PROGRESS" || name == "NOT_COORDINATOR"
		})
	})
	return resp, result
}

// errorNames lists the innermost error codes of a response, sorted, or the outer one if it is set.
func errorNames(v reflect.Value) (names []string) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			names = append(names, errorNames(v.Index(i))...)
		}
	case reflect.Struct:
		code := v.FieldByName("ErrorCode")
		if code.IsValid() && code.Int() != 0 {
			return []string{kerr.TypedErrorForCode(int16(code.Int())).Message}
		}
		for i := range v.NumField() {
			names = append(names, errorNames(v.Field(i))...)
		}
		if code.IsValid() && len(names) == 0 {
			return []string{"NONE"}
		}
	}
	slices.Sort(names)
	return names
}

func (p *txnProducer) init(v int16) string {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &p.name, int32(p.timeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = p.id, p.epoch
	resp, result := p.settled(v, req)
	if r := resp.(*kmsg.InitProducerIDResponse); r.ErrorCode == 0 {
		p.id, p.epoch = r.ProducerID, r.ProducerEpoch
	}
	return result
}

func (p *txnProducer) addPartitions(v int16, topic string, partitions ...int32) string {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.name, p.id, p.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}}
	_, result := p.settled(v, req)
	return result
}

func (p *txnProducer) addOffsets(v int16) string {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.name, p.id, p.epoch, p.group
	_, result := p.settled(v, req)
	return result
}

// end keeps the producer's epoch, also if the response has a new one.
func (p *txnProducer) end(v int16, commit bool) string {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = p.name, p.id, p.epoch, commit
	_, result := p.settled(v, req)
	return result
}

func (p *txnProducer) produce(v int16) string {
	b := record.NewBuilder(record.CodecNone)
	b.SetProducer(p.id, p.epoch, p.sequence)
	b.SetTransactional()
	b.Append(time.Now().UnixMilli(), nil, []byte("v"), nil)
	req := produceTo(p.side, v, txnTopic, 0, b.Build(nil))
	req.TransactionID = &p.name
	_, result := p.settled(v, req)
	if result == "NONE" {
		p.sequence++
	}
	return result
}

// writeAbortMarker is what kafka-transactions.sh abort sends.
func (p *txnProducer) writeAbortMarker(v int16, partition int32) string {
	req, m := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch = p.id, p.epoch
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: txnTopic, Partitions: []int32{partition}}}
	req.Markers = append(req.Markers, m)
	_, result := p.settled(v, req)
	return result
}

// txnMember is the group member that a TxnOffsetCommit names.
type txnMember struct {
	id         string
	generation int32
	instance   *string
}

var noMember = txnMember{generation: -1}

// txnOffset is the offset that commitOffsets sends.
const txnOffset = 7

func (p *txnProducer) commitOffsets(v int16, m txnMember, metadata string, partitions ...int32) string {
	req, topic := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewTxnOffsetCommitRequestTopic()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.name, p.id, p.epoch, p.group
	req.MemberID, req.Generation, req.InstanceID = m.id, m.generation, m.instance
	topic.Topic = txnTopic
	for _, index := range partitions {
		part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset, part.Metadata = index, txnOffset, &metadata
		topic.Partitions = append(topic.Partitions, part)
	}
	req.Topics = append(req.Topics, topic)
	_, result := p.settled(v, req)
	return result
}

// state is the state of the transaction once no markers are pending.
func (p *txnProducer) state() (state string) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{p.name}
	wait.Until(p.t, "the markers are written", func() bool {
		resp, result := p.settled(0, req)
		if state = result; result == "NONE" {
			state = resp.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State
		}
		return !strings.HasPrefix(state, "Prepare")
	})
	return state
}

// listed is the state that ListTransactions reports.
func (p *txnProducer) listed(v int16) string {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = []int64{p.id}
	resp, result := p.settled(v, req)
	for _, t := range resp.(*kmsg.ListTransactionsResponse).TransactionStates {
		result += " " + t.TransactionState
	}
	return result
}

// committed is the group's offset of partition 0, as a read_committed consumer fetches it.
func (p *txnProducer) committed() string {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = p.group, true
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: txnTopic, Partitions: []int32{0}}}
	resp, result := p.settled(7, req)
	if result != "NONE" {
		return result
	}
	return fmt.Sprint("offset ", resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset)
}
