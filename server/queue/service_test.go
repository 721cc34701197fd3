package queue

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
)

func TestReceipts(t *testing.T) {
	signer, queue := newReceiptSigner([]byte("secret")), ID{1}
	largest := receipt{server.TopicID{9}, math.MaxInt32, math.MaxUint32, math.MaxInt64, math.MaxUint64}
	for _, want := range []receipt{{}, {server.TopicID{2}, 3, 4, 5, 6}, largest} {
		text := signer.encode(queue, want)
		if url.QueryEscape(text) != text || text[0] == '-' {
			t.Errorf("%q is not safe in a URL or a command line", text)
		}
		if got, err := newReceiptSigner([]byte("secret")).decode(queue, " \t"+text+"\r\n"); got != want || err != nil {
			t.Errorf("decoded %+v, %v; want %+v", got, err, want)
		}
		rejected := func(what string, s *receiptSigner, queue ID, text string) {
			if _, err := s.decode(queue, text); !errors.Is(err, ErrInvalidReceipt) {
				t.Errorf("%s: %q: %v", what, text, err)
			}
		}
		rejected("another queue", signer, ID{2}, text)
		rejected("another cluster", newReceiptSigner([]byte("other")), queue, text)
		rejected("extended", signer, queue, text+"A")
		for i := range text {
			rejected("cut off", signer, queue, text[:i])
			for _, c := range "AB" {
				if altered := text[:i] + string(c) + text[i+1:]; altered != text {
					rejected("altered", signer, queue, altered)
				}
			}
		}
	}
}

func FuzzReceipt(f *testing.F) {
	signer := newReceiptSigner([]byte("secret"))
	f.Add(signer.encode(ID{1}, receipt{offset: 7}))
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := signer.decode(ID{1}, text); err == nil && signer.encode(ID{1}, r) != strings.TrimSpace(text) {
			t.Errorf("%q was accepted as %+v", text, r)
		}
	})
}

func sampleExchange() (exchange, exchangeResponse) {
	ack := Ack{First: 5, Last: 5, Lease: 1 << 40, Generation: 2, Outcome: Outcome{Release, UseBackoff, time.Second, "timeout", "line 1", true, "7"}}
	rec := record.Record{Offset: 8, Timestamp: -1, Value: []byte{}, Headers: []record.HeaderKV{{Key: "a"}, {Key: "b", Value: []byte("c")}}}
	return exchange{queueRef{"q", ID{1}, 3}, []partitionAcks{{server.TopicID{2}, 4, []Ack{ack}}}, demand{10, 1000, time.Minute, true, true, "w1", "t"}},
		exchangeResponse{
			acks:  []ackResults{{each: []error{nil}}},
			parts: []lockedRecords{{"t", server.TopicID{2}, 4, []Delivery{{Record: rec, Count: 2, Lease: 9, Generation: 3, Redrives: 1, Alone: true}}}},
		}
}

func TestExchangeEncoding(t *testing.T) {
	request, response := sampleExchange()
	if got, err := decodeExchange(request.encode(controlsFormat)); err != nil || !reflect.DeepEqual(got, request) {
		t.Errorf("request: %+v, %v", got, err)
	}
	extended, released := request.encode(extendedFormat), request.encode(exchangeFormat)
	request.want.worker, request.want.lane, request.acks[0].acks[0].Value = "", "", ""
	if got, err := decodeExchange(extended); err != nil || !reflect.DeepEqual(got, request) || extended[0] != 2 {
		t.Errorf("request in the format of 0.5.0: %+v, %v", got, err)
	}
	request.want.isolate, request.acks[0].acks[0].Traceback, request.acks[0].acks[0].Start = false, "", false
	if got, err := decodeExchange(released); err != nil || !reflect.DeepEqual(got, request) || released[0] != exchangeFormat {
		t.Errorf("request in the released format: %+v, %v", got, err)
	}
	if got, err := decodeExchangeResponse(response.encode()); err != nil || !reflect.DeepEqual(got, response) {
		t.Errorf("response: %+v, %v", got, err)
	}
	response = exchangeResponse{
		err:  errors.New("unlisted"),
		acks: []ackResults{{err: fmt.Errorf("t/0: %w", server.ErrNotLeader)}, {each: []error{ErrLockExpired}}},
	}
	got, err := decodeExchangeResponse(response.encode())
	if err != nil || !errors.Is(got.err, shard.ErrUnavailable) || got.err.Error() != "unlisted" ||
		!errors.Is(got.acks[0].err, server.ErrNotLeader) || !errors.Is(got.acks[1].each[0], ErrLockExpired) {
		t.Errorf("errors: %+v, %v", got, err)
	}
}

func FuzzExchange(f *testing.F) {
	request, _ := sampleExchange()
	f.Add(request.encode(exchangeFormat))
	f.Add(request.encode(extendedFormat))
	f.Add(request.encode(controlsFormat))
	f.Fuzz(func(t *testing.T, b []byte) {
		x, err := decodeExchange(b)
		if err != nil {
			return
		}
		if again, err := decodeExchange(x.encode(controlsFormat)); err != nil || !reflect.DeepEqual(again, x) {
			t.Errorf("%+v became %+v, %v", x, again, err)
		}
	})
}

func FuzzExchangeResponse(f *testing.F) {
	_, response := sampleExchange()
	f.Add(response.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		x, err := decodeExchangeResponse(b)
		if err != nil {
			return
		}
		if again, err := decodeExchangeResponse(x.encode()); err != nil || !bytes.Equal(again.encode(), x.encode()) {
			t.Errorf("%+v became %+v, %v", x, again, err)
		}
	})
}

func TestCollectionSeparatesFailingRecords(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second []int // delivery counts
		added, full   bool
	}{
		{"early deliveries share a response", []int{1, 2}, []int{2, 1}, true, false},
		{"a third delivery halves it", []int{1, 1}, []int{3, 1}, true, true},
		{"and does not join a larger one", []int{1, 1, 1, 1}, []int{3}, false, false},
		{"a last delivery joins none", []int{1}, []int{5}, false, false},
		{"and none joins it", []int{5}, []int{1}, false, true},
	} {
		part := func(counts []int) (p lockedRecords) {
			for _, n := range counts {
				p.deliveries = append(p.deliveries, Delivery{Count: n})
			}
			return p
		}
		got := newCollection(&Queue{Settings: Defaults("q")}, demand{records: 8, bytes: 1000})
		if !got.add(part(c.first)) || got.add(part(c.second)) != c.added || got.full() != c.full {
			t.Errorf("%s: %d records, limit %d", c.name, got.records, got.limit)
		}
	}
}
