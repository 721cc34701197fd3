package servertest

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/server/config"
)

// securedDir is a directory of testdata/make-secureddir with a node on it, later by so
// much than when it was made.
type securedDir struct {
	*Node
	t     *testing.T
	files string
}

func openSecured(t *testing.T, later func(made time.Time) time.Time) securedDir {
	t.Helper()
	d := securedDir{t: t, files: TempDir(t)}
	unpack(t, "testdata/secureddir-v1.tar.gz", d.files)
	made, err := time.Parse(time.RFC3339, d.file("made"))
	if err != nil {
		t.Fatal(err)
	}
	d.Node = Start(t, WithClock(clockFrom(later(made))), WithEnforced(), WithConfig(func(c *config.Config) {
		c.DataDir, c.SecretFile = filepath.Join(d.files, "data"), filepath.Join(d.files, "chronik.secret")
	}))
	return d
}

func (d securedDir) file(name string) string {
	d.t.Helper()
	text, err := os.ReadFile(filepath.Join(d.files, name))
	if err != nil {
		d.t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// as is the header of a user with the password that he had.
func (d securedDir) as(user string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+d.file(user+".password")))
}

func (d securedDir) token(user string) string {
	return "Authorization: Bearer " + d.file(user+".token")
}

// scram logs a user in over Kafka and reads the first records of orders.
func (d securedDir) scram(user string, records int) (values string, err error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(d.Kafka), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SASL(scram.Auth{User: user, Pass: d.file(user + ".password")}.AsSha512Mechanism()), kgo.DisableClientMetrics())
	if err != nil {
		return "", err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), endTimeout)
	defer cancel()
	for n := 0; n < records && err == nil; {
		fetches := c.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { values += string(r.Value) })
		n, err = n+fetches.NumRecords(), fetches.Err()
	}
	return values, err
}

// Users, tokens, rights, quotas and the state that an earlier binary has stored hold as
// they did, over both protocols, and can be changed. testdata/README.md tells what is in the
// directory.
func TestOpensSecuredData(t *testing.T) {
	parallel(t)
	d := openSecured(t, func(made time.Time) time.Time { return made })
	const orders, internal = "GET /v1/topics/orders/records?from=earliest", "GET /v1/topics/orders-internal/records?from=earliest"
	for range 2 {
		for _, c := range []struct {
			who, what string
			want      int
		}{
			{"Accept: */*", orders, http.StatusUnauthorized},
			{d.as("gone"), orders, http.StatusUnauthorized},
			{d.token("gone"), orders, http.StatusUnauthorized},
			{d.as("alice"), internal, http.StatusOK},
			{d.as("alice"), "GET /v1/topics/__audit/records?from=earliest", http.StatusOK},
			{d.as("bob"), orders, http.StatusOK},
			{d.as("bob"), internal, http.StatusForbidden}, // denied, though orders* is allowed
			{d.as("bob"), "GET /v1/users", http.StatusForbidden},
			{d.token("bob"), orders, http.StatusOK},
			{d.token("bob"), "GET /v1/groups/workers", http.StatusForbidden}, // beyond the token's scope
			{d.as("shop"), orders, http.StatusForbidden},                     // it was taken back
			{d.token("carol"), "GET /v1/topics/orders", http.StatusOK},       // by her role
			{d.token("carol"), orders, http.StatusForbidden},
		} {
			if a := call(t, d.Node, c.what, "", c.who); a.StatusCode != c.want {
				t.Errorf("%.30s…: %s: %s, want %d: %s", c.who, c.what, a.Status, c.want, a.body)
			}
		}
		if got, err := d.scram("bob", 5); got != "12345" || err != nil {
			t.Errorf("over Kafka bob reads %q, %v", got, err)
		}
		if _, err := d.scram("shop", 1); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("over Kafka shop reads: %v", err)
		}
		d.checkLists()
		d.Restart()
	}
	alice := d.as("alice")
	call(t, d.Node, "POST /v1/acls", `{"principal":"User:shop","type":"topic","name":"orders","operation":"read"}`, jsonType, alice).
		want(t, http.StatusCreated)
	call(t, d.Node, orders, "", d.as("shop")).want(t, http.StatusOK)
	call(t, d.Node, "DELETE /v1/users/bob", "", alice).want(t, http.StatusNoContent)
	call(t, d.Node, orders, "", d.token("bob")).want(t, http.StatusUnauthorized)
}

// checkLists wants everything that was stored to be shown.
func (d securedDir) checkLists() {
	d.t.Helper()
	for what, want := range map[string][]string{
		"GET /v1/users":    {`"alice"`, `"bob"`, `"carol"`, `"shop"`, `"support"`},
		"GET /v1/tokens":   {`"for ever"`, `"90 days"`},
		"GET /v1/quotas":   {"10485760", `"request_rate":1000`},
		"GET /v1/acls":     {"10.1.2.3", "Role:support", "orders-internal"},
		"GET /v1/security": {`"enforced":true`, `"administrators":["alice"]`},
	} {
		a := call(d.t, d.Node, what, "", d.as("alice")).want(d.t, http.StatusOK)
		var compact bytes.Buffer
		if err := json.Compact(&compact, a.body); err != nil {
			d.t.Fatal(err)
		}
		for _, w := range want {
			if !strings.Contains(compact.String(), w) {
				d.t.Errorf("%s lacks %s: %s", what, w, compact.String())
			}
		}
		if strings.Contains(compact.String(), `"gone"`) {
			d.t.Errorf("%s has a user who was deleted: %s", what, compact.String())
		}
	}
}

// Years later, passwords are good and tokens have ended, but for those without an end.
//
//test:race
func TestOpensSecuredDataYearsLater(t *testing.T) {
	parallel(t)
	d := openSecured(t, func(made time.Time) time.Time { return made.AddDate(7, 3, 4) })
	for who, want := range map[string]int{
		d.as("alice"): http.StatusOK, d.as("bob"): http.StatusOK, d.token("carol"): http.StatusOK, d.token("bob"): http.StatusUnauthorized,
	} {
		call(t, d.Node, "GET /v1/topics", "", who).want(t, want)
	}
}
