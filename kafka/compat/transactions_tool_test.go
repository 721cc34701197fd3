package compat

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// transactionSteps are calls of kafka-transactions.sh while the transaction
// "billing" is open in the topic "paid". An operator sees the same of both.
// own are columns that may differ.
var transactionSteps = []struct{ args, own string }{
	{"list", ""},
	{"describe --transactional-id billing", ""},
	{"describe-producers --topic paid --partition 0", ""},
	{"find-hanging --topic paid --partition 0", ""},
	{"abort --topic paid --partition 0 --start-offset 0", ""},
	// Chronik has fenced the producer, too.
	{"describe-producers --topic paid --partition 0", "ProducerEpoch LastSequence"},
}

// ownColumns are those that each cluster, and each moment, fills in its own way.
var ownColumns = []string{
	"CoordinatorId", "ProducerId", "LastTimestamp", "CurrentTransactionStartTimeMs", "TransactionDurationMs",
}

// table is what the tool has printed, a line each, without the columns that
// are its own.
func table(out, own string) (lines []string) {
	cell := regexp.MustCompile(`\s*\t\s*`)
	var head []string
	for line := range strings.Lines(out) {
		cells := cell.Split(strings.TrimSpace(line), -1)
		if head == nil {
			head = cells
		} else if len(cells) == len(head) {
			for i := range cells {
				if slices.Contains(ownColumns, head[i]) || slices.Contains(strings.Fields(own), head[i]) {
					cells[i] = "set"
				}
			}
		}
		lines = append(lines, strings.Join(cells, " | "))
	}
	return lines
}

// TestTransactionsTool has kafka-transactions.sh look at, and abort, the same
// transaction of Apache Kafka and of Chronik.
func TestTransactionsTool(t *testing.T) {
	onlyFull(t)
	lib := jars(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	sides := []string{startKafka(t, lib), start(t, 1, 1)}
	for _, addr := range sides {
		cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.TransactionalID("billing"), kgo.TransactionTimeout(5*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "paid"); err != nil {
			t.Fatal(err)
		}
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "paid", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range transactionSteps {
		var said [2][]string
		for i, addr := range sides {
			args := append(javaTool(lib, "128m"), "org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server", addr)
			out, err := command{}.run(t, "java", append(args, strings.Fields(step.args)...)...)
			said[i] = table(out, step.own)
			if err != nil {
				said[i] = append(said[i], err.Error())
			}
		}
		if !slices.Equal(said[0], said[1]) {
			t.Errorf("%s: Kafka\n%s\nChronik\n%s", step.args, tail(strings.Join(said[0], "\n")), tail(strings.Join(said[1], "\n")))
		}
	}
}
