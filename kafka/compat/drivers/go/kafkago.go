package main

import (
	"context"

	"github.com/segmentio/kafka-go"
)

// kafkaGoRead is the only command for kafka-go, whose Writer has no transactions.
func kafkaGoRead(ctx context.Context, j job) error {
	dialer := *kafka.DefaultDialer
	dialer.ClientID = j.topic
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{j.broker}, Dialer: &dialer, GroupID: j.topic, Topic: j.topic, IsolationLevel: kafka.ReadCommitted,
	})
	defer reader.Close()
	for {
		m, err := reader.FetchMessage(ctx)
		if err != nil {
			return err
		}
		j.report(m.Offset, m.Key, m.Value)
	}
}
