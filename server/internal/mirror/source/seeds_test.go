package source

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func TestKnownAfter(t *testing.T) {
	for name, c := range map[string]struct{ cluster, brokers, want string }{
		"the source":       {"own", "c b", "b c"},
		"another cluster":  {"other", "b", "a"},
		"no brokers":       {"own", "", "a"},
		"many brokers":     {"own", "9 8 7 6 5 4 3 2 1", "1 2 3 4 5 6 7 8"},
		"too long to keep": {"own", "b " + strings.Repeat("c", maxAddress+1), "b"},
	} {
		got := Known{"own", []string{"a"}}.After(&Metadata{ClusterID: c.cluster, Brokers: strings.Fields(c.brokers)})
		if got.ClusterID != "own" || !slices.Equal(got.Brokers, strings.Fields(c.want)) {
			t.Errorf("%s: %+v, want %s", name, got, c.want)
		}
	}
}

func TestAnyAddressOfTheSourceSuffices(t *testing.T) {
	// An address is down, is frozen, or serves the cluster of its name.
	dial := func(_ context.Context, address string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(address)
		if host == "down" {
			return nil, errors.New("refused")
		}
		near, far := net.Pipe()
		if host != "frozen" {
			go fakeBroker{cluster: host}.serve(context.Background(), far)
		}
		return near, nil
	}
	for _, c := range []struct {
		listed, known, want string
		responded           bool
	}{
		{"down:1", "down:1 own:1", "own", true},
		{"frozen:1", "frozen:2 own:1", "own", true},
		{"frozen:1 own:1", "", "own", true},
		{"down:1", "other:1 own:1", "own", true},
		{"other:1", "own:1", "other", true},
		{"down:1", "other:1", "", true},
		{"down:1", "down:2", "", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, err := Connect(&mirrorspec.Settings{Source: strings.Fields(c.listed)}, Known{"own", strings.Fields(c.known)}, dial)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for range 3 {
				if m, err := client.Describe(ctx, nil); m.ClusterID != c.want || (err == nil) != (c.want != "") || client.Responded() != c.responded {
					t.Errorf("%+v: reached %q, responded %t: %v", c, m.ClusterID, client.Responded(), err)
				}
			}
		})
	}
}
