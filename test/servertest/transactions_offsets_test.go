package servertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/backup"
)

// promise commits an offset of in/0 for group g in the transaction that a client has
// open, as a member of a generation; -1 is nobody.
func promise(ctx context.Context, cl *kgo.Client, id string, offset int64, generation int32) error {
	producer, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	topic, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = offset
	topic.Topic, topic.Partitions = "in", append(topic.Partitions, p)
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch, req.Generation = id, "g", producer, epoch, generation
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// Of an offset that is committed plainly and one that is part of a transaction the one
// that was written later holds, whenever the transaction ends, and after a restart.
func TestLaterOffsetHolds(t *testing.T) {
	parallel(t)
	n := Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, n, "POST /v1/topics", `{"name":"in","partitions":1}`, jsonType).want(t, 201)
	adm := kadm.NewClient(kafkaClient(t, []*Node{n}))
	plainly := func(at int64) {
		t.Helper()
		if err := adm.CommitAllOffsets(ctx, "g", kadm.OffsetsFromRecords(kgo.Record{Topic: "in", Offset: at - 1})); err != nil {
			t.Fatal(err)
		}
	}
	holds := func(what string, want int64) {
		t.Helper()
		var got int64
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
			offsets, err := adm.FetchOffsets(ctx, "g")
			if o, ok := offsets.Lookup("in", 0); err == nil && ok {
				if got = o.At; got == want {
					return
				}
			}
		}
		t.Errorf("%s: %d is committed, want %d", what, got, want)
	}
	for i, plainLast := range []bool{true, false} {
		id, at := fmt.Sprint("mover-", i), int64(10*i)
		cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID(id))
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if !plainLast {
			plainly(at + 1)
		}
		if err := promise(ctx, cl, id, at+2, -1); err != nil {
			t.Fatal(err)
		}
		want := at + 2
		if plainLast {
			plainly(at + 3)
			want = at + 3
		}
		producer, epoch, err := cl.ProducerID(ctx)
		if err != nil {
			t.Fatal(err)
		}
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = id, producer, epoch, true
		if resp, err := end.RequestWith(ctx, cl); err != nil || resp.ErrorCode != 0 {
			t.Fatalf("%+v %v", resp, err)
		}
		holds(id, want)
		n.Kill()
		n.Restart()
		adm = kadm.NewClient(kafkaClient(t, []*Node{n}))
		holds(id+" after a restart", want)
	}
	cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID("late"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := promise(ctx, cl, "late", 99, 7); !errors.Is(err, kerr.IllegalGeneration) && !errors.Is(err, kerr.UnknownMemberID) {
		t.Errorf("a member of another generation is told %v", err)
	}
	holds("what it did not commit", 12)
}

// A member that gets a partition while a transaction holds its offset waits for the
// end, and begins behind what was committed.
func TestNewOwnerWaitsForTransaction(t *testing.T) {
	parallel(t)
	for commit, want := range map[kgo.TransactionEndTry]string{kgo.TryCommit: "[c d]", kgo.TryAbort: "[a b c d]"} {
		n := Start(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		call(t, n, "POST /v1/topics", `{"name":"in","partitions":1}`, jsonType).want(t, 201)
		for _, value := range []string{"a", "b", "c"} {
			call(t, n, "POST /v1/topics/in/records", value).want(t, 201)
		}
		mover := kafkaClient(t, []*Node{n}, kgo.TransactionalID("mover"))
		if err := mover.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := promise(ctx, mover, "mover", 2, -1); err != nil {
			t.Fatal(err)
		}
		refused := make(chan struct{})
		var once sync.Once
		owner := kafkaClient(t, []*Node{n}, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.WithLogger(kgo.BasicLogger(writerFunc(func(line []byte) (int, error) {
				if bytes.Contains(line, []byte("UNSTABLE_OFFSET_COMMIT")) {
					once.Do(func() { close(refused) })
				}
				return len(line), nil
			}), kgo.LogLevelDebug, nil)))
		got := make(chan []string)
		go func() {
			var values []string
			for ctx.Err() == nil && !slices.Contains(values, "d") {
				owner.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
			}
			got <- values
		}()
		select {
		case <-refused:
		case <-ctx.Done():
			t.Fatal("the owner asked for no offset")
		}
		end := kmsg.NewPtrEndTxnRequest()
		var err error
		if end.ProducerID, end.ProducerEpoch, err = mover.ProducerID(ctx); err != nil {
			t.Fatal(err)
		}
		end.TransactionalID, end.Commit = "mover", bool(commit)
		if resp, err := end.RequestWith(ctx, mover); err != nil || resp.ErrorCode != 0 {
			t.Fatalf("%+v %v", resp, err)
		}
		call(t, n, "POST /v1/topics/in/records", "d").want(t, 201)
		if values := <-got; fmt.Sprint(values) != want {
			t.Errorf("commit %v: the owner reads %v, want %s", commit, values, want)
		}
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// A backup is taken beside transactions. What is restored can be read to its end: what
// was open is aborted, for no coordinator knows it there.
func TestBackupWithTransactions(t *testing.T) {
	parallel(t)
	a, b := Start(t), Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call(t, a, "POST /v1/topics", `{"name":"t","partitions":1}`, jsonType).want(t, 201)
	for value, commit := range map[string]kgo.TransactionEndTry{"kept": kgo.TryCommit, "aborted": kgo.TryAbort} {
		if err := transact(ctx, kafkaClient(t, []*Node{a}, kgo.TransactionalID(value)), "t", value, 1, commit); err != nil {
			t.Fatal(err)
		}
	}
	settled(t, a, "t", 0)
	cl := kafkaClient(t, []*Node{a}, kgo.TransactionalID("open"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("open")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	produce(t, a, "t", "behind it")
	dir := TempDir(t) + "/backup"
	if _, err := backup.Take(ctx, checked(t, a), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Restore(ctx, checked(t, b), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	b.Broker.AbortOrphans(ctx)
	if got := fmt.Sprint(settled(t, b, "t", 0)); got != "[kept behind it]" {
		t.Errorf("the restored topic has %s", got)
	}
}
