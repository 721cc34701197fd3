package main

import (
	"context"
	"errors"

	"github.com/IBM/sarama"
)

// saramaDriver runs Sarama with the Kafka version that it is told to assume.
type saramaDriver struct{ version sarama.KafkaVersion }

func (d saramaDriver) config(j job) *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID, config.Version = j.topic, d.version
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	return config
}

// saramaHandler passes each message to handle, and stops the consumer at the first error.
type saramaHandler struct {
	handle func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage) error
	stop   context.CancelCauseFunc
}

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		if err := h.handle(session, m); err != nil {
			h.stop(err)
			break
		}
	}
	return nil
}

// saramaConsume is a member of the group until handle returns an error.
func saramaConsume(ctx context.Context, j job, config *sarama.Config,
	handle func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage) error,
) error {
	group, err := sarama.NewConsumerGroup([]string{j.broker}, j.topic, config)
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{j.topic}, saramaHandler{handle, stop}); err != nil {
			stop(err)
		}
	}
	return context.Cause(ctx)
}

func (d saramaDriver) read(ctx context.Context, j job) error {
	return saramaConsume(ctx, j, d.config(j), func(_ sarama.ConsumerGroupSession, m *sarama.ConsumerMessage) error {
		j.report(m.Offset, m.Key, m.Value)
		return nil
	})
}

func (d saramaDriver) copy(ctx context.Context, j job) error {
	config := d.config(j)
	config.Consumer.Offsets.AutoCommit.Enable = false
	// Sarama rejects a transactional configuration without these.
	config.Producer.Transaction.ID, config.Producer.Idempotent, config.Producer.RequiredAcks = j.topic, true, sarama.WaitForAll
	config.Producer.Return.Successes, config.Net.MaxOpenRequests = true, 1
	producer, err := sarama.NewSyncProducer([]string{j.broker}, config)
	if err != nil {
		return err
	}
	defer producer.Close()

	aborted, errAborted := false, errors.New("aborted")
	transact := func(_ sarama.ConsumerGroupSession, m *sarama.ConsumerMessage) error {
		if err := producer.BeginTxn(); err != nil {
			return err
		}
		out := &sarama.ProducerMessage{Topic: j.output, Key: sarama.ByteEncoder(m.Key), Value: sarama.ByteEncoder(m.Value)}
		if _, _, err := producer.SendMessage(out); err != nil {
			return err
		}
		if err := producer.AddMessageToTxn(m, j.topic, nil); err != nil {
			return err
		}
		if aborted || string(m.Key) != abortKey {
			return producer.CommitTxn()
		}
		aborted = true
		if err := producer.AbortTxn(); err != nil {
			return err
		}
		return errAborted
	}
	if err := saramaConsume(ctx, j, config, transact); !errors.Is(err, errAborted) {
		return err
	}
	return saramaConsume(ctx, j, config, transact)
}
