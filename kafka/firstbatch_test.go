package kafka_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// A node may reject a producer's first batch because it does not know the topic yet, and learn of the topic before the
// second batch arrives. The second batch then gets a retriable error, so that the batches are stored in order.
func TestBatchBehindOneForAnUnknownTopicIsRetried(t *testing.T) {
	t.Parallel()
	b := startWith(t, bare)
	r := b.raw(t)
	send := func(seq int32) int16 {
		return produced(r.ask(produceTo(9, "t", 0, sequenced(7, 0, seq, "v")))).ErrorCode
	}
	wantCode(t, send(0), kerr.UnknownTopicOrPartition)
	b.topic(t, "t", 1, nil)
	wantCode(t, send(1), kerr.NotEnoughReplicas)
	wantCode(t, send(0), nil)
	wantCode(t, send(1), nil)
	if end := b.end(t, "t", 0); end != 2 {
		t.Errorf("%d records are stored, want 2", end)
	}
}

// If a producer's first batch is rejected with an error that is not retriable, its next batch
// is accepted. Some clients continue with the next sequence number after such an error.
func TestBatchBehindAPermanentlyRejectedFirstOneIsAccepted(t *testing.T) {
	t.Parallel()
	b := startWith(t, bare)
	b.topic(t, "t", 1, map[string]string{"max.message.bytes": "200"})
	r := b.raw(t)
	wantCode(t, produced(r.ask(produceTo(9, "t", 0, sequenced(7, 0, 0, strings.Repeat("v", 500))))).ErrorCode, kerr.MessageTooLarge)
	wantCode(t, produced(r.ask(produceTo(9, "t", 0, sequenced(7, 0, 1, "v")))).ErrorCode, nil)
}

// The Java producer splits a batch that is too large, and resends the parts with the original
// sequence numbers. A later batch must not be stored before those parts.
func TestFirstBatchThatIsSplitIsNotOvertaken(t *testing.T) {
	t.Parallel()
	b := startWith(t, bare)
	b.topic(t, "t", 1, map[string]string{"max.message.bytes": "300"})
	r := b.raw(t)
	send := func(seq int32, values ...string) int16 {
		return produced(r.ask(produceTo(9, "t", 0, sequenced(7, 0, seq, values...)))).ErrorCode
	}
	half := strings.Repeat("v", 150)
	wantCode(t, send(0, half, half), kerr.MessageTooLarge)
	wantCode(t, send(2, "v"), kerr.NotEnoughReplicas)
	wantCode(t, send(0, half), nil)
	wantCode(t, send(1, half), nil)
	wantCode(t, send(2, "v"), nil)
	if end := b.end(t, "t", 0); end != 3 {
		t.Errorf("%d records are stored, want 3", end)
	}
}

func TestRetryThatIsRejectedPermanentlyDoesNotBlockItsProducer(t *testing.T) {
	t.Parallel()
	b := startWith(t, bare)
	r := b.raw(t)
	send := func(seq int32, value string) int16 {
		return produced(r.ask(produceTo(9, "t", 0, sequenced(7, 0, seq, value)))).ErrorCode
	}
	large := strings.Repeat("v", 500)
	wantCode(t, send(0, large), kerr.UnknownTopicOrPartition)
	b.topic(t, "t", 1, map[string]string{"max.message.bytes": "200"})
	wantCode(t, send(0, large), kerr.MessageTooLarge)
	wantCode(t, send(1, "v"), nil)
}

// POLICY_VIOLATION is permanent, but a producer retries the batch if the response is lost. Later batches must wait for
// that retry, or the Java producer repeats them. Their error must be retriable, because a permanent one behind a retried
// batch leaves a gap in librdkafka's sequences.
func TestBatchRejectedAtTheProducerLimitIsNotOvertaken(t *testing.T) {
	t.Parallel()
	b := startWith(t, bare, servertest.WithConfig(func(c *config.Config) { c.ClientStateBytes = 64 << 10 }))
	b.topic(t, "crowded", 100, nil)
	b.topic(t, "t", 2, nil)
	r := b.raw(t)
	for producer := range int64(12) { // the limit has room for about 1,100 producers in partitions
		fill := produceTo(9, "crowded", 0, sequenced(producer, 0, 0, "v"))
		for p := int32(1); p < 100; p++ {
			addBatch(fill, "crowded", p, sequenced(producer, 0, 0, "v"))
		}
		r.ask(fill)
	}

	send := func(seq int32) int16 {
		return produced(r.ask(produceTo(9, "t", 0, sequenced(7, 0, seq, "v")))).ErrorCode
	}
	wantCode(t, send(0), kerr.PolicyViolation)
	wantCode(t, send(1), kerr.NotEnoughReplicas)
	if err := b.Broker.DeleteTopic(t.Context(), "crowded"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the deleted topic's producers are released", func() bool {
		return produced(r.ask(produceTo(9, "t", 1, sequenced(8, 0, 0, "v")))).ErrorCode == 0
	})
	wantCode(t, send(1), kerr.NotEnoughReplicas)
	wantCode(t, send(0), nil)
	wantCode(t, send(1), nil)
	if end := b.end(t, "t", 0); end != 2 {
		t.Errorf("%d records are stored, want 2", end)
	}
}
