package main

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestPurgeAsksInATerminal(t *testing.T) {
	var purges atomic.Int32
	withHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			purges.Add(1)
		}
		_, _ = io.WriteString(w, `{"waiting":3,"delayed":2,"locked":1,"dead":4,"purged":10}`)
	})
	for typed, want := range map[string]struct{ code, purges int }{"\n": {exitFailed, 0}, "no\n": {exitFailed, 0}, "Y\n": {exitOK, 1}} {
		master, slave := terminal(t)
		if _, err := master.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		code := runRecycling(t.Context(), strings.Fields("queue purge q --include-dead"), Streams{In: slave, Out: io.Discard, Err: slave})
		if n := int(purges.Swap(0)); code != want.code || n != want.purges {
			t.Fatalf("%q: exit code %d after %d purges", typed, code, n)
		}
		if shown, err := bufio.NewReader(master).ReadString('?'); !strings.Contains(shown, "3 waiting, 2 delayed, 1 locked, 4 dead") {
			t.Errorf("%q: the terminal shows %q, %v", typed, shown, err)
		}
	}
}
