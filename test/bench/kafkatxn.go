package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

const (
	txnProducers = 100
	commitEvery  = 100 * time.Millisecond
	commitMark   = "a commit every 100 ms" // in the table
)

// brokers are what Chronik is compared with.
type brokers []struct{ name, more string }

// transactions measures exactly-once producers, on three nodes.
func (b *bench) transactions(ctx context.Context, began time.Time) error {
	return b.exactlyOnce(ctx, began, "transactions, 3 nodes", brokers{{defaultName, ""}, {flushName, "log.flush.interval.messages=1\n"}})
}

// transactionsAlone does so without six more brokers, which take their part of the
// processors while they wait.
func (b *bench) transactionsAlone(ctx context.Context, began time.Time) error {
	return b.exactlyOnce(ctx, began, "transactions, 3 nodes, nothing beside them", nil)
}

func (b *bench) exactlyOnce(ctx context.Context, began time.Time, id string, peers brokers) error {
	phase := &kafkaPhase{id: id}
	defer func() {
		for _, s := range phase.servers {
			s.kill()
		}
	}()
	s, err := b.startChronik(ctx, chronikName+"-txn", clusterSize)
	if err != nil {
		return err
	}
	s.name = chronikName
	phase.servers = append(phase.servers, s)
	for i, k := range peers {
		s, err := b.startKafka(ctx, fmt.Sprintf("%s-txn%d", defaultName, i), clusterSize, k.more)
		if err != nil {
			return err
		}
		s.name = k.name
		phase.servers = append(phase.servers, s)
	}
	if err := b.warmUp(ctx, phase); err != nil {
		return err
	}
	for _, s := range phase.servers { // so is what only transactions need
		if err := b.transacted(ctx, phase.id, s, func(kafkaRow, float64) {}); err != nil {
			return err
		}
	}
	return b.inRounds(began, func() error {
		for _, s := range phase.servers {
			note := func(row kafkaRow, value float64) { b.measured(row, s, value) }
			if err := b.transacted(ctx, phase.id, s, note); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
		return nil
	})
}

// transacted runs every workload of transactions on one server.
func (b *bench) transacted(ctx context.Context, phase string, s *kafkaServer, note func(kafkaRow, float64)) error {
	return b.onTopic(ctx, s, 3, func(topic string) error {
		run := func(action string, clients int) (kafkaResult, error) {
			return b.generate(ctx, s, kafkaPlan{
				topic: topic, action: action, size: smallValue, clients: clients, warmup: b.warmup, duration: b.length,
				count: kafkaBytes / int64(smallValue*len(s.nodes)),
			})
		}
		plain, err := run("single", 1)
		if err != nil {
			return err
		}
		alone, err := run("txn", 1)
		if err != nil {
			return err
		}
		many, err := run("txn", txnProducers)
		if err != nil {
			return err
		}
		free, err := run("produce", 1)
		if err != nil {
			return err
		}
		marked, err := run("txnproduce", 1)
		if err != nil {
			return err
		}
		ms := kafkaRow{phase: phase, unit: "ms", scale: 1e-6, less: true}
		row := func(of, what string, goals [2]float64) kafkaRow {
			r := ms
			r.of, r.what, r.goals = of, what, goals
			return r
		}
		note(row("", "one record, acks=all: p50", [2]float64{}), float64(plain.P50))
		const one = "one record a transaction: p50"
		note(row("", one, [2]float64{1.5, 1}), float64(alone.P50))
		note(row(one, "… p99", [2]float64{0, 1}), float64(alone.P99))
		note(kafkaRow{phase: phase, of: one, what: "… p50, over one record's", unit: "times", less: true, own: 5},
			float64(alone.P50)/float64(plain.P50))
		note(kafkaRow{phase: phase, what: "one record a transaction, 100 producers", unit: "transactions/s", own: 1000}, many.rate())
		note(kafkaRow{phase: phase, what: commitMark, unit: "records/s"}, marked.rate())
		note(kafkaRow{phase: phase, of: commitMark, what: "… over no transactions", unit: "times", own: 0.95},
			marked.rate()/free.rate())
		if s.name != chronikName {
			return nil
		}
		post, err := s.posts(ctx, topic, b.warmup, b.length)
		if err != nil {
			return err
		}
		note(row("", "POST /v1/transactions, three partitions and an offset: p50", [2]float64{}), float64(post[1]))
		note(kafkaRow{phase: phase, what: "… over POST of one record", unit: "times", less: true, own: 6},
			float64(post[1])/float64(post[0]))
		return nil
	})
}

// posts is the median time of a request with one record, and of a transaction, one
// after another.
func (s *kafkaServer) posts(ctx context.Context, topic string, warmup, length time.Duration) (medians [2]int64, err error) {
	client := &http.Client{Timeout: time.Minute}
	defer client.CloseIdleConnections()
	bodies := [2]func(n int) (path, body string){
		func(int) (string, string) { return "/v1/topics/" + topic + "/records", `{"value":"paid"}` },
		func(n int) (string, string) {
			return "/v1/transactions", fmt.Sprintf(`{"produce":[{"topic":%[1]q,"partition":0,"value":"a"},`+
				`{"topic":%[1]q,"partition":1,"value":"b"},{"topic":%[1]q,"partition":2,"value":"c"}],`+
				`"commit":{"group":"billing","offsets":[{"topic":%[1]q,"partition":0,"offset":%d}]}}`, topic, n)
		},
	}
	for i, make := range bodies {
		took := newLatency()
		begin := time.Now()
		for n := 0; time.Since(begin) < warmup+length; n++ {
			path, body := make(n)
			from := time.Now()
			if _, err := httpcall.Send(ctx, client, "POST http://"+s.nodes[0].address+path, strings.NewReader(body), httpcall.JSON); err != nil {
				return medians, err
			}
			if time.Since(begin) > warmup {
				_ = took.RecordValue(int64(time.Since(from))) // the client gives up before a minute
			}
		}
		medians[i] = took.ValueAtPercentile(50)
	}
	return medians, nil
}

// transactional makes a producer that writes in transactions.
func (p kafkaPlan) transactional(i int, opts ...kgo.Opt) (*kgo.Client, error) {
	return p.client(append(opts, kgo.DefaultProduceTopic(p.topic), kgo.TransactionalID(fmt.Sprintf("%s-%s-%d", p.topic, p.action, i)))...)
}

// txn commits from each client one record after another.
func (p kafkaPlan) txn(ctx context.Context) (kafkaResult, error) {
	value := p.value()
	return p.eachClient(func(i int) (*kgo.Client, error) { return p.transactional(i, kgo.ProducerLinger(0)) },
		func(client *kgo.Client) error {
			if err := client.BeginTransaction(); err != nil {
				return err
			}
			if err := client.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
				return err
			}
			return client.EndTransaction(ctx, kgo.TryCommit)
		})
}

// eachClient has clients do something over and over, each by itself, and measures
// how often and how long. One whose transaction Apache Kafka has lost sight of begins
// anew, as users have to.
func (p kafkaPlan) eachClient(open func(i int) (*kgo.Client, error), do func(*kgo.Client) error) (r kafkaResult, err error) {
	begin := time.Now()
	measure := begin.Add(p.warmup)
	end := measure.Add(p.duration)
	type outcome struct {
		took *hdrhistogram.Histogram
		all  int64
		err  error
	}
	outcomes := make(chan outcome, p.clients)
	for i := range p.clients {
		go func() {
			o := outcome{took: newLatency()}
			defer func() { outcomes <- o }()
			client, err := open(i)
			if err != nil {
				o.err = err
				return
			}
			defer func() { client.Close() }()
			for from := begin; o.err == nil && from.Before(end); {
				from = time.Now()
				if o.err = do(client); errors.Is(o.err, kerr.InvalidTxnState) {
					var next *kgo.Client
					if next, o.err = open(i); o.err == nil {
						client.Close()
						client = next
					}
					continue
				}
				if o.all++; !from.Before(measure) {
					_ = o.took.RecordValue(int64(time.Since(from))) // a minute is beyond the run
				}
			}
		}()
	}
	took := newLatency()
	for range p.clients {
		o := <-outcomes
		err = errors.Join(err, o.err)
		took.Merge(o.took)
		r.Total += o.all
	}
	r.Requests, r.Seconds = took.TotalCount(), time.Since(measure).Seconds()
	r.P50, r.P99 = took.ValueAtPercentile(50), took.ValueAtPercentile(99)
	return r, err
}

// txnProduce is produce with a commit every now and then.
func (p kafkaPlan) txnProduce(ctx context.Context) (r kafkaResult, err error) {
	client, err := p.transactional(0)
	if err != nil {
		return r, err
	}
	defer func() { client.Close() }()
	var acked atomic.Int64
	refused := make(chan error, 1) // why, first
	value, begin := p.value(), time.Now()
	measure := begin.Add(p.warmup)
	end := measure.Add(p.duration)
	from, at := int64(0), begin
	for now := begin; now.Before(end) && r.Total < p.count; {
		if err := client.BeginTransaction(); err != nil {
			return r, err
		}
		if from == 0 && !now.Before(measure) {
			from, at = acked.Load(), now
		}
		for commit := now.Add(commitEvery); now.Before(commit); now = time.Now() {
			records := make([]kgo.Record, 256)
			for i := range records {
				records[i].Value = value
				client.Produce(ctx, &records[i], func(_ *kgo.Record, err error) {
					if err == nil {
						acked.Add(1)
						return
					}
					select {
					case refused <- err:
					default:
					}
				})
			}
		}
		// EndTransaction does not flush, and a batch that came behind the commit would be fenced.
		if err := client.Flush(ctx); err != nil {
			return r, err
		}
		switch err := client.EndTransaction(ctx, kgo.TryCommit); {
		case errors.Is(err, kerr.InvalidTxnState): // as in eachClient
			next, err := p.transactional(0)
			if err != nil {
				return r, err
			}
			client.Close()
			client = next
		case err != nil:
			select {
			case why := <-refused:
				err = fmt.Errorf("%w: %w", err, why)
			default:
			}
			return r, err
		}
		r.Total, now = acked.Load(), time.Now()
	}
	r.Requests, r.Seconds, r.Whole = r.Total-from, time.Since(at).Seconds(), time.Since(begin).Seconds()
	return r, nil
}
