package objstore

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMeteredDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, reported := t.TempDir(), ""
		root, err := Open("file://" + dir)
		if err != nil {
			t.Fatal(err)
		}
		s := root.Metered(func(r Request) { reported += fmt.Sprintln(r.Op, r.Result, r.Bytes, r.Duration.Round(time.Second)) }, burstBytes).Sub("a")
		_ = s.Put(t.Context(), "b/c", make([]byte, 40*burstBytes), make([]byte, burstBytes)) // longer than the idle timeout
		_ = s.Walk(t.Context(), "b/", "", func(o Object) error { return s.Delete(t.Context(), o.Key) })
		_, _ = s.ReadRange(t.Context(), "b/c", 0, 1)
		if left, _ := os.ReadDir(dir); reported != "put ok 2686976 40s\nlist ok 0 0s\ndelete ok 0 0s\nget not_found 0 0s\n" || len(left) > 0 {
			t.Errorf("%sleft: %v", reported, left)
		}
	})
}

type hangingBackend struct{ backend }

func (hangingBackend) delete(*request, string) error { time.Sleep(3 * idleTimeout); return nil }

func TestStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&Store{backend: hangingBackend{}, reached: new(atomic.Bool)}).Metered(func(Request) {}, 0)
		go s.Delete(t.Context(), "a")
		for i, want := range []bool{false, true, false} {
			if time.Sleep(idleTimeout + time.Second); s.Stalled() != nil != want {
				t.Errorf("step %d: %v", i, s.Stalled())
			}
		}
	})
}
