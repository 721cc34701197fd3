package main

import (
	"strings"
	"testing"
)

func TestOnlyAShortRunWithoutOnlyIsASample(t *testing.T) {
	for _, c := range []struct {
		short            bool
		only, ran, named string
		rounds, cells    int
	}{
		{false, "", "one idle ", "", 2, 2},
		{true, "idle", "idle ", "", 2, 2},
		{true, "", "one ", "skipped: idle, one (1 KB, 1 partition).\n", 1, 1},
	} {
		b := &bench{short: c.short, only: c.only, rounds: 2}
		b.sample("one")
		var ran, table, kafkaTable strings.Builder
		for _, name := range []string{"one", "idle"} {
			if b.wanted(name) {
				ran.WriteString(name + " ")
			}
		}
		cells := b.sampleCells("one", kafkaCells[:2], kafkaCells[0])
		if ran.String() != c.ran || b.rounds != c.rounds || len(cells) != c.cells {
			t.Errorf("%+v: ran %q in %d rounds with %v", c, ran.String(), b.rounds, cells)
		}
		b.print(&table, 0)
		b.printKafka(&kafkaTable, 0)
		for _, out := range []string{table.String(), kafkaTable.String()} {
			if !strings.Contains(out, c.named) || strings.Contains(out, "partial") != (c.named != "") {
				t.Errorf("%+v: printed\n%s", c, out)
			}
		}
	}
}
