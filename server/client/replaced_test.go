package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// When its address leads to a promoted standby, a client must not wait at the former primary's learned addresses.
func TestRetrierEndsWhenItsClusterIsReplaced(t *testing.T) {
	for _, tc := range []struct {
		name, readOnly, otherReadOnly string
		lost, atLearned               bool
		want                          error
	}{
		{name: "planned switch", readOnly: "fenced", want: errReplaced},
		{name: "planned switch, reading a learned node", readOnly: "fenced", atLearned: true, want: errReplaced},
		{name: "failover", lost: true, want: errReplaced},
		{name: "unfinished switch", readOnly: "fenced", otherReadOnly: "standby"},
		{name: "one address is reused"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			learned := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				fmt.Fprintf(w, `{"cluster_id":"old","read_only":%q,"nodes":[{"http":%q}]}`, tc.readOnly, r.Host)
			}))
			defer learned.Close()
			var moved atomic.Bool
			given := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if moved.Load() {
					fmt.Fprintf(w, `{"cluster_id":"new","read_only":%q}`, tc.otherReadOnly)
				} else {
					fmt.Fprintf(w, `{"cluster_id":"old","nodes":[{"http":%q}]}`, learned.Listener.Addr())
				}
			}))
			defer given.Close()
			c, err := New(given.URL)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			err = c.Learn(t.Context())
			if err == nil && tc.atLearned {
				err = c.Turn(t.Context(), given.URL)
			}
			if err != nil {
				t.Fatal(err)
			}
			moved.Store(true)
			if tc.lost {
				learned.Close()
			}
			r := Retrier{Client: c, Discover: true, For: 30 * time.Second}
			err = r.Do(t.Context(), func(context.Context) error { return nil })
			if !errors.Is(err, tc.want) || errors.Is(err, ErrGaveUp) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}
