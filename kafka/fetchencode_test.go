package kafka

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// twoNodes is a stub Broker that describes a cluster of two nodes. The Fetch encoder needs no other method.
type twoNodes struct{ Broker }

func (twoNodes) Cluster() server.ClusterInfo {
	return server.ClusterInfo{Nodes: []server.NodeInfo{
		{ID: 1, Kafka: "a.example:9092", Alive: true}, {ID: 2, Kafka: "b.example:9093", Alive: true, Rack: "eu-1b"},
	}}
}

// sampleFetch returns a completed fetch whose results use every field of a Fetch response.
func sampleFetch(version int16, isolation partition.Isolation) *fetch {
	none := leader{id: -1, epoch: -1}
	id := server.TopicID{1, 2, 3}
	f := &fetch{k: &Listener{broker: twoNodes{}}, version: version, isolation: isolation}
	f.context.id = 77
	for i, name := range []string{"orders", "orders", "orders", "a"} {
		key := fetchKey{name: name, index: int32(i)}
		if version >= fetchTopicIDs {
			key = fetchKey{id: id, index: int32(i)}
			if name == "a" {
				key.id[0] = 9
			}
		}
		f.context.parts = append(f.context.parts, &fetchPart{fetchKey: key})
	}
	offsets := partition.Offsets{LogStart: 3, HighWatermark: 900, LastStable: 800}
	f.results = []fetchResult{
		{offsets: offsets, batches: bytes.Repeat([]byte("r"), 300), leader: none},
		{code: codeNotLeader, leader: leader{id: 2, epoch: 5}},
		{offsets: offsets, diverging: &partition.EpochEnd{Epoch: 4, End: 500}, leader: none},
		{offsets: offsets, batches: []byte("x"), leader: none, preferred: 3},
	}
	f.results[0].aborted = []plog.AbortedTransaction{{ProducerID: 7, FirstOffset: 5}, {ProducerID: 1 << 40, FirstOffset: 4}}
	if version < fetchFlexible { // older versions have no field for the diverging epoch
		f.results[2].diverging = nil
	}
	return f
}

// expected returns the response to f as kmsg encodes it.
func expected(f *fetch) []byte {
	r := kmsg.NewPtrFetchResponse()
	r.Version, r.SessionID = f.version, f.context.id
	for i := range f.results {
		p, found := f.context.parts[i], f.results[i]
		if i == 0 || !sameTopic(f.context.parts[i-1], p) {
			t := kmsg.NewFetchResponseTopic()
			t.Topic, t.TopicID = p.name, p.id
			r.Topics = append(r.Topics, t)
		}
		rp := kmsg.NewFetchResponseTopicPartition()
		rp.Partition, rp.ErrorCode = p.index, found.code
		rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = -1, -1, -1
		if found.code == codeNone {
			o := found.offsets
			rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = o.HighWatermark, o.LastStable, o.LogStart
		}
		if f.isolation == partition.ReadCommitted {
			rp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
			for _, a := range found.aborted {
				rp.AbortedTransactions = append(rp.AbortedTransactions,
					kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset})
			}
		}
		if found.preferred != 0 {
			rp.PreferredReadReplica = found.preferred
		}
		rp.RecordBatches = append([]byte{}, found.batches...)
		if d := found.diverging; d != nil {
			rp.DivergingEpoch.Epoch, rp.DivergingEpoch.EndOffset = d.Epoch, d.End
		}
		rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = found.leader.id, found.leader.epoch
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, rp)
	}
	if f.version >= fetchEndpoints {
		b := kmsg.NewFetchResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = 2, "b.example", 9093, kmsg.StringPtr("eu-1b")
		r.Brokers = append(r.Brokers, b)
	}
	return r.AppendTo(nil)
}

// In every supported version, the hand-written Fetch encoder produces the same bytes as kmsg.
func TestFetchAnswerEqualsKmsg(t *testing.T) {
	row := fetchRow(t)
	for version := row.min; version <= row.max; version++ {
		for _, isolation := range []partition.Isolation{partition.ReadUncommitted, partition.ReadCommitted} {
			f := sampleFetch(version, isolation)
			want := expected(f)
			var out output
			out.begin(&call{api: &row, version: version, correlation: 5})
			head := len(out.buf)
			f.encode(t.Context(), &out, codeNone)
			out.finish()
			var got []byte
			for _, p := range *out.buffers() {
				got = append(got, p...)
			}
			if !bytes.Equal(got[head:], want) {
				t.Errorf("version %d, isolation %d:\n got %x\nwant %x", version, isolation, got[head:], want)
			}
		}
	}
}

// A Fetch response with a fetch session error lists no topics.
func TestFetchErrorAnswer(t *testing.T) {
	row := fetchRow(t)
	for version := int16(fetchSessions); version <= row.max; version++ {
		f := &fetch{k: &Listener{broker: twoNodes{}}, version: version}
		var out output
		f.encode(t.Context(), &out, codeFetchSessionNotFound)
		want := kmsg.NewPtrFetchResponse()
		want.Version, want.ErrorCode = version, codeFetchSessionNotFound
		if !bytes.Equal(out.buf, want.AppendTo(nil)) {
			t.Errorf("version %d: %x", version, out.buf)
		}
	}
}

func fetchRow(t *testing.T) api {
	t.Helper()
	for _, a := range table(true, true) {
		if a.key == keyFetch {
			return a
		}
	}
	t.Fatal("no Fetch in the table")
	return api{}
}
