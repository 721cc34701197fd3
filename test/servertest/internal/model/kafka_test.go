package model

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// withProducer repeats step, and replaces the client after an error as an application would.
func (w *worker) withProducer(pauseMillis int, step func(*kgo.Client) error, opts ...kgo.Opt) {
	for w.active.Err() == nil {
		cl := w.cluster.kafka(opts...)
		// Only Close interrupts an idempotent producer.
		stop := context.AfterFunc(w.active, cl.Close)
		for w.next(pauseMillis) && step(cl) == nil {
		}
		if stop() {
			cl.Close()
		}
	}
}

// produce returns the offsets of the records.
func (w *worker) produce(cl *kgo.Client, effects []effect, pad func(string) string) (offsets []int64, err error) {
	records := make([]*kgo.Record, len(effects))
	for i, e := range effects {
		records[i] = &kgo.Record{Topic: e.topic, Partition: e.partition, Timestamp: w.clock.now()}
		if e.key != "" {
			records[i].Key = []byte(e.key)
		}
		if e.value != "" {
			records[i].Value = []byte(pad(e.value))
		}
	}
	if err := cl.ProduceSync(w.active, records...).FirstErr(); err != nil {
		return nil, err
	}
	for _, r := range records {
		offsets = append(offsets, max(r.Offset, noOffset)) // an old duplicate has no offset
	}
	return offsets, nil
}

// kafkaProduces leaves retries to an idempotent producer.
func kafkaProduces(w *worker) {
	w.withProducer(40, func(cl *kgo.Client) error {
		e := w.logRecord()
		if w.chance(0.4) {
			e = tableRecord(w.nextKey(), pick(w.rng, w.newValue(), ""))
		}
		wr := w.history.begin(&write{operation: w.operation, effects: []effect{e}, idempotent: true})
		offsets, err := w.produce(cl, []effect{e}, padded)
		if err != nil {
			w.record(wr, attempt{outcome: unknown, text: err.Error()})
			return err
		}
		w.record(wr, attempt{outcome: acknowledged, text: "produced", offsets: offsets})
		return nil
	})
}

// kafkaTransactions keeps some transactions open for long enough to span a fault.
func kafkaTransactions(w *worker) {
	w.withTransactions(60, func(cl *kgo.Client) error { return w.kafkaTransaction(cl, w.transactionRecords()) })
}

func (w *worker) withTransactions(pauseMillis int, step func(*kgo.Client) error) {
	w.withProducer(pauseMillis, step, kgo.TransactionalID(w.name), kgo.TransactionTimeout(transactionTimeout))
}

func (w *worker) kafkaTransaction(cl *kgo.Client, records []effect) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	withOffset := w.chance(0.6)
	open, commit := millis(w.rng, 0, pick(w.rng, 30, 300, 600, 2000)), w.chance(0.55)
	effects := append([]effect(nil), records...)
	if withOffset {
		effects = append(effects, w.groupOffset())
	}
	wr := w.begin(effects...)

	offsets, err := w.produce(cl, records, bulky)
	if err == nil && withOffset {
		err = w.commitOffset(cl)
	}
	if err == nil && !sleep(w.active, open) {
		err = w.active.Err()
	}
	if err != nil { // the next producer with this id aborts it, or its timeout does
		w.record(wr, attempt{outcome: notApplied, text: "abandoned: " + err.Error()})
		return err
	}
	err = cl.EndTransaction(w.active, kgo.TransactionEndTry(commit))
	switch {
	case !commit:
		w.record(wr, attempt{outcome: notApplied, text: fmt.Sprintf("abort of offsets %v: error %v", offsets, err)})
	case err != nil:
		w.record(wr, attempt{outcome: unknown, text: "commit: " + err.Error(), offsets: offsets})
	default:
		w.record(wr, attempt{outcome: acknowledged, text: "committed", offsets: offsets})
	}
	return err
}

// commitOffset adds the worker's latest group offset to the open transaction.
func (w *worker) commitOffset(cl *kgo.Client) error {
	id, epoch, err := cl.ProducerID(w.active)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch, req.Generation = w.name, w.name, id, epoch, -1
	topic, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = int64(w.committed)
	topic.Topic, topic.Partitions = input, append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(w.active, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
