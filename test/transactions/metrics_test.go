package transactions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// aborted is how many transactions have been, for a reason.
func (w *world) aborted(reason string) float64 {
	w.Helper()
	reg := prometheus.NewRegistry()
	reg.MustRegister(transactions.NewCollector(w.c))
	return abortedIn(w, reg, reason)
}

func abortedIn(t testing.TB, reg prometheus.Gatherer, reason string) float64 {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == "chronik_transactions_aborted_total" && m.Label[0].GetValue() == reason {
				return m.Counter.GetValue()
			}
		}
	}
	t.Fatalf("no counter of transactions aborted for reason %q", reason)
	return 0
}

func TestMetrics(t *testing.T) {
	w := newWorld(t)
	p := w.init("done", txn.NoProducer)
	w.spread("done", p, "a")
	w.mustEnd("done", p, true)
	w.reads(everywhere("a")...)
	w.marks.set(true)
	late := w.init("late", txn.NoProducer)
	w.spread("late", late, "b")
	w.init("new", txn.NoProducer)
	w.passed.Add(int64(time.Minute))
	for w.state("late") != "PrepareAbort 3" || w.state("done") != "CompleteCommit 0" {
		time.Sleep(time.Millisecond)
	}
	want := `
# HELP chronik_transactions Transactional ids that this node coordinates, by state.
# TYPE chronik_transactions gauge
chronik_transactions{state="CompleteAbort"} 0
chronik_transactions{state="CompleteCommit"} 1
chronik_transactions{state="Empty"} 1
chronik_transactions{state="Ongoing"} 0
chronik_transactions{state="PrepareAbort"} 1
chronik_transactions{state="PrepareCommit"} 0
# HELP chronik_transactions_aborted_total Aborted transactions, by reason.
# TYPE chronik_transactions_aborted_total counter
chronik_transactions_aborted_total{reason="client"} 0
chronik_transactions_aborted_total{reason="fenced"} 0
chronik_transactions_aborted_total{reason="operator"} 0
chronik_transactions_aborted_total{reason="orphan"} 0
chronik_transactions_aborted_total{reason="timeout"} 1
`
	m := transactions.NewCollector(w.c)
	if err := testutil.CollectAndCompare(m, strings.NewReader(want), "chronik_transactions", "chronik_transactions_aborted_total"); err != nil {
		t.Error(err)
	}
	if problems, err := testutil.CollectAndLint(m); err != nil || len(problems) > 0 {
		t.Errorf("%v %v", problems, err)
	}
}
