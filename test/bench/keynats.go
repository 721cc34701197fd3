package main

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"
)

const directGet = "$JS.API.DIRECT.GET.bench"

// subjectHistories compares a key's history with the ways in which NATS reads a subject of a file stream.
// Its other ways do not apply: multi_last returns one message per subject, and STREAM.MSG.GET is a direct get through the API's queue.
func (b *bench) subjectHistories(ctx context.Context) error {
	keys := max(b.scaled(1_000_000), 100_000) // With fewer, a subject has two messages in a block, and NATS scans those between.
	chronik, err := b.historyReader(ctx, "keys/nats chronik", keys)
	if err != nil {
		return err
	}
	// NATS holds its block cache by weak pointers, so its heap gets room to load the whole stream between two collections.
	server, err := b.startNats(ctx, "keys", "2m", "GOGC=300", "GOMEMLIMIT=7GiB")
	if err != nil {
		return err
	}
	conns := make([]*nats.Conn, natsClients) // Readers share connections, which saves system calls.
	for i := range conns {
		conns[i], err = nats.Connect("nats://" + server.address)
		if err != nil {
			return err
		}
		defer conns[i].Close()
	}
	began := time.Now()
	if err := publishHistories(ctx, conns[0], keys); err != nil {
		return err
	}
	b.say("  %d messages stored in %.0f s", keys*historyRecords, time.Since(began).Seconds())
	readers := &subjectReaders{conns: conns, keys: keys}
	way := func(name string, read func(subjectReader, int64) error) contender {
		return contender{"keys/nats " + name, server, func(length time.Duration) (loadResult, error) { return readers.run(length, read) }}
	}
	ways := []contender{
		way("batched direct get", subjectReader.batch), way("ten direct gets", subjectReader.oneByOne), way("consumer", subjectReader.consume),
	}
	if _, _, err := ways[0].measure(b.length); err != nil { // This fills the cache.
		return err
	}
	if err := b.cacheFiles(chronik.server); err != nil {
		return err
	}
	if err := b.inTurns(ctx, append(ways, chronik)...); err != nil {
		return err
	}
	b.add("keys/nats resident MiB, NATS", float64(residentBytes(server.PID())>>20))
	b.add("keys/nats resident MiB, Chronik", float64(residentBytes(chronik.server.PID())>>20))
	fastest := ways[0].metric
	for _, w := range ways {
		if median(b.series[w.metric+" /s"]) > median(b.series[fastest+" /s"]) {
			fastest = w.metric
		}
	}
	b.series["keys/nats fastest /s"], b.series["keys/nats fastest cpu"] = b.series[fastest+" /s"], b.series[fastest+" cpu"]
	return nil
}

func subjectOf(key int64) string { return string(appendKey([]byte("bench."), key)) }

// publishHistories stores the records of a keySet. It asks only for enough acknowledgments to keep the server from dropping messages.
func publishHistories(ctx context.Context, conn *nats.Conn, keys int64) error {
	const window = 5000
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		return err
	}
	config := natsStream(1)
	config.AllowDirect, config.PersistMode = true, jetstream.AsyncPersistMode
	_, err = js.CreateStream(ctx, config)
	var value []byte
	for i, total := int64(0), keys*historyRecords; i < total && err == nil; i++ {
		value = appendValue(value[:0], i%keys, i/keys)
		if (total-1-i)%window > 0 {
			err = conn.Publish(subjectOf(i%keys), value)
		} else {
			_, err = js.Publish(ctx, subjectOf(i%keys), value, jetstream.WithExpectLastSequence(uint64(i)))
		}
	}
	return err
}

// subjectReaders have as many reads in flight as the HTTP generator.
type subjectReaders struct {
	conns []*nats.Conn
	keys  int64
	reads atomic.Int64
}

func (s *subjectReaders) run(length time.Duration, read func(subjectReader, int64) error) (loadResult, error) {
	var group errgroup.Group
	began, before := time.Now(), s.reads.Load()
	for i := range connections {
		group.Go(func() error {
			r := subjectReader{conn: s.conns[i%len(s.conns)], inbox: nats.NewInbox(), replies: make(chan *nats.Msg, 2*historyRecords)}
			r.timeout = time.After(length + time.Minute)
			subscription, err := r.conn.ChanSubscribe(r.inbox, r.replies)
			for err == nil && time.Since(began) < length {
				err = read(r, scattered(s.reads.Add(1), s.keys))
			}
			if err != nil {
				return err
			}
			return subscription.Unsubscribe()
		})
	}
	err := group.Wait()
	return loadResult{Requests: s.reads.Load() - before, Seconds: time.Since(began).Seconds()}, err
}

// subjectReader uses the protocol directly, with one inbox for all reads. It knows the number of messages, so it never asks for more.
type subjectReader struct {
	conn    *nats.Conn
	inbox   string
	replies chan *nats.Msg
	timeout <-chan time.Time
}

func (r subjectReader) expect(data []byte) (*nats.Msg, error) {
	select {
	case m := <-r.replies:
		if !bytes.Equal(m.Data, data) {
			return nil, fmt.Errorf("got %q with the headers %v, want %q", m.Data, m.Header, data)
		}
		return m, nil
	case <-r.timeout:
		return nil, nats.ErrTimeout
	}
}

func (r subjectReader) expectHistory(key int64) (err error) {
	var value [smallValue]byte
	for version := int64(0); version < historyRecords && err == nil; version++ {
		_, err = r.expect(appendValue(value[:0], key, version))
	}
	return err
}

// batch omits the headers, and so gets neither sequence numbers nor timestamps.
func (r subjectReader) batch(key int64) error {
	request := fmt.Appendf(nil, `{"seq":1,"next_by_subj":%q,"batch":%d,"no_hdr":true}`, subjectOf(key), historyRecords)
	if err := r.conn.PublishRequest(directGet, r.inbox, request); err != nil {
		return err
	}
	if err := r.expectHistory(key); err != nil {
		return err
	}
	_, err := r.expect(nil) // the end of the batch
	return err
}

// oneByOne spares the server from counting the subject's messages, which it does for a batch.
func (r subjectReader) oneByOne(key int64) error {
	last := 0
	for version := range int64(historyRecords) {
		request := fmt.Appendf(nil, `{"seq":%d,"next_by_subj":%q}`, last+1, subjectOf(key))
		if err := r.conn.PublishRequest(directGet, r.inbox, request); err != nil {
			return err
		}
		m, err := r.expect(appendValue(nil, key, version))
		if err == nil {
			last, err = strconv.Atoi(m.Header.Get(nats.JSSequence))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// consume creates a push consumer in memory, as the history of a key-value bucket does.
func (r subjectReader) consume(key int64) error {
	name := fmt.Sprint("bench.c", key)
	request := fmt.Appendf(nil, `{"stream_name":"bench","config":{"filter_subject":%q,"deliver_subject":%q,"ack_policy":"none","mem_storage":true}}`,
		subjectOf(key), r.inbox)
	if _, err := r.conn.Request("$JS.API.CONSUMER.CREATE."+name, request, time.Minute); err != nil {
		return err
	}
	if err := r.expectHistory(key); err != nil {
		return err
	}
	_, err := r.conn.Request("$JS.API.CONSUMER.DELETE."+name, nil, time.Minute)
	return err
}
