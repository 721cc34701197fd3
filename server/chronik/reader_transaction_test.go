package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/servertest"
)

func TestConsumeStopsAtAnOpenTransaction(t *testing.T) {
	n := servertest.Start(t)
	t.Setenv("CHRONIK_SERVER", n.URL)
	must(t, "committed\n", "produce", "t")
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("t"), kgo.TransactionalID("open"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr()); err != nil {
		t.Fatal(err)
	}
	if got := chronik(t, "", "consume", "t"); got.code != 0 || got.out != "committed\n" || !strings.Contains(got.err, "offset 1, because a transaction") {
		t.Errorf("%+v", got)
	}
}
