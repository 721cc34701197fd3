package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// talk sends a request of JSON and decodes the answer, which has to be a success.
func talk(t *testing.T, m *Member, what, body string, into any, headers ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	method, path, _ := strings.Cut(what, " ")
	r, err := http.NewRequestWithContext(ctx, method, m.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatalf("node %d, %s: %v", m.ID, what, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s", resp.Status)
	}
	if err == nil && into != nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatalf("node %d, %s %s: %v: %s", m.ID, what, body, err, text)
	}
}

// keepListingGroups lists groups while coordinators move. A listing may fail, but must not omit the only group.
func keepListingGroups(t *testing.T, m *Member) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var listing sync.WaitGroup
	listing.Go(func() {
		for ctx.Err() == nil {
			resp, body, err := httpcall.Do(http.DefaultClient, httpcall.New(ctx, "GET "+m.URL+"/v1/groups", nil))
			if err == nil && resp.StatusCode == http.StatusOK && strings.Count(string(body), `"group":"g"`) != 1 {
				t.Errorf("node %d lists %s", m.ID, body)
				return
			}
		}
	})
	return func() {
		cancel()
		listing.Wait()
	}
}

// While a cluster is upgraded, a member polls through old and new nodes, and what one
// gave out is acknowledged at the other. New nodes list keys and groups of old ones.
func TestUpgradeOfReaders(t *testing.T) {
	prepareUpgrade(t)
	for _, release := range []string{firstRelease, secondRelease} {
		t.Run(release, func(t *testing.T) { upgradeOfReaders(t, release) })
	}
}

func upgradeOfReaders(t *testing.T, release string) {
	o := startOld(t, release)
	c := o.cluster
	one, two, three := c.Members[0], c.Members[1], c.Members[2]
	createTopic(t, one.URL, `{"name":"t","partitions":3,"replication_factor":3}`)
	createTopic(t, one.URL, `{"name":"users","partitions":3,"replication_factor":3,"configs":{"cleanup.policy":"compact"}}`)
	var want []string
	for i := range 60 {
		want = append(want, fmt.Sprintf("%02d", i))
		talk(t, one, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", i%3), want[i], nil)
		talk(t, one, fmt.Sprintf("PUT /v1/topics/users/keys/u%d", i%20), want[i], nil)
	}

	var page struct {
		Member, Ack string
		Records     []struct{ Value string }
	}
	var got []string
	poll := func(m *Member, more string) {
		t.Helper()
		body := `{"topics":["t"],"limit":4,"wait_ms":10000` + more
		if page.Member != "" {
			body += `,"member":"` + page.Member + `"`
		}
		if page.Ack != "" {
			body += `,"ack":"` + page.Ack + `"`
		}
		page.Ack, page.Records = "", nil
		talk(t, m, "POST /v1/groups/g/poll", body+"}", &page)
		for _, r := range page.Records {
			got = append(got, r.Value)
		}
	}
	poll(two, "")
	o.renew(one, "t", "users")
	for range 3 { // each acknowledges what another node gave
		poll(one, "")
		poll(two, "")
	}
	var keys struct{ Records []struct{ Key, Value string } }
	talk(t, one, "GET /v1/topics/users/keys", "", &keys)
	if len(keys.Records) != 20 || slices.ContainsFunc(keys.Records, func(r struct{ Key, Value string }) bool { return r.Value < "40" }) {
		t.Errorf("%+v", keys.Records)
	}
	var groups struct {
		Groups []struct {
			Group string
			Lag   *int64
		}
	}
	talk(t, one, "GET /v1/groups?lag=true", "", &groups)
	if len(groups.Groups) != 1 {
		t.Errorf("%+v", groups)
	}
	stopListing := keepListingGroups(t, one)
	defer stopListing()
	o.renew(two, "t", "users")
	o.renew(three, "t", "users")
	stopListing()
	poll(two, "")
	for len(page.Records) > 0 {
		poll(three, "")
	}
	slices.Sort(got)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("the group has read %d records of %d: %q", len(got), len(want), got)
	}
	talk(t, two, "GET /v1/groups?lag=true", "", &groups)
	if g := groups.Groups; len(g) != 1 || g[0].Lag == nil || *g[0].Lag != 0 {
		t.Errorf("%+v", g)
	}
}
