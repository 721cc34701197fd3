package objstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacedCountsBytesAndRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := Open("file://" + t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		paced, began := store.Paced(1<<20).Sub("dir"), time.Now()
		err = paced.Put(t.Context(), "key", make([]byte, 512<<10))
		for range 10 { // each takes 1 MiB
			_, read := paced.ReadRange(t.Context(), "key", 0, 512<<10)
			_, list := paced.List(t.Context(), "", "", 1)
			err = errors.Join(err, read, list)
		}
		if took := time.Since(began); err != nil || took.Round(time.Millisecond) != 9*time.Second { // the first second is a burst
			t.Errorf("it took %v: %v", took, err)
		}
	})
}
