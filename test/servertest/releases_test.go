package servertest

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/config"
)

// authorized adds an Authorization header to every request.
type authorized struct {
	next   http.RoundTripper
	header string
}

func (a authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", a.header)
	return a.next.RoundTrip(r)
}

// releasedSources lists what each release's archive has, oldest first.
func releasedSources() []releasedSource {
	var all []releasedSource
	for _, release := range []string{"b56cab4", "227633b", "4fbd93f2"} {
		all = append(all, releasedSource{release, "data"}, releasedSource{release, "backup"})
	}
	for _, release := range []string{"bd4177f0", "4c4724d6", "0.6.0"} {
		all = append(all, releasedSource{release, "data"}, releasedSource{release, "backup"}, releasedSource{release, "bucket"})
	}
	return all
}

type releasedSource struct{ release, source string }

// eachReleasedSource runs a parallel subtest for each source of the release first and of all later ones.
func eachReleasedSource(t *testing.T, first string, test func(t *testing.T, release, source string)) {
	parallel(t)
	all := releasedSources()
	for _, s := range all[slices.Index(all, releasedSource{first, "data"}):] {
		t.Run(s.release+"/"+s.source, func(t *testing.T) {
			parallel(t)
			test(t, s.release, s.source)
		})
	}
}

// openRelease starts a node on the "data" of an archive from testdata/make-release,
// or restores its "backup" or "bucket" into a new node.
func openRelease(t *testing.T, release, source string, opts ...Option) securedDir {
	t.Helper()
	return openReleaseAfter(t, 2*time.Second, release, source, opts...)
}

// openReleaseAfter is openRelease with a clock that starts the given time after the archive's creation.
func openReleaseAfter(t *testing.T, age time.Duration, release, source string, opts ...Option) securedDir {
	t.Helper()
	d := securedDir{t: t, files: TempDir(t)}
	unpack(t, "testdata/release-"+release+".tar.gz", d.files)
	made, err := time.Parse(time.RFC3339, d.file("made"))
	if err != nil {
		t.Fatal(err)
	}
	hasUsers := release != "b56cab4"
	bucket := filepath.Join(d.files, "bucket")
	if _, err := os.Stat(bucket); err == nil && source == "data" {
		opts = append(opts, withStore("file://"+bucket, 0, time.Hour))
	}
	d.Node = Start(t, append(opts, WithClock(clockFrom(made.Add(age))), WithConfig(func(c *config.Config) {
		c.RetentionCheckInterval = 20 * time.Millisecond
		if source == "data" {
			c.DataDir = filepath.Join(d.files, source)
		}
		if hasUsers {
			c.SecretFile = filepath.Join(d.files, "chronik.secret")
		}
	}))...)
	if source != "data" {
		c := checked(t, d.Node)
		if hasUsers {
			c = c.Through(authorized{d.Client.Transport, d.Administrator()})
		}
		if _, err := backup.Restore(t.Context(), c, filepath.Join(d.files, source), backupOptions()); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// Data directories, backups and buckets written by the released binaries open with all
// their content.
func TestOpensReleasedData(t *testing.T) {
	eachReleasedSource(t, "b56cab4", func(t *testing.T, release, source string) {
		log := new(logBuffer)
		d := openRelease(t, release, source, WithLog(io.MultiWriter(log, t.Output())))
		checkConfigMeanings(t, d.Node, log, release, source)
		checkReleasedTopics(t, d.Node)
		if release != "b56cab4" {
			checkReleasedFeatures(t, d)
		}
	})
}

func checkReleasedTopics(t *testing.T, n *Node) {
	t.Helper()
	for _, topic := range []string{"ratio-zero", "ratio-one", "lowest", "highest", "journaled"} {
		if got := read(t, n, topic, 0, "offset=0").values(); got != "a b c" {
			t.Errorf("%s has %q", topic, got)
		}
	}
	for _, key := range []string{"k0", "k1"} {
		a := call(t, n, "GET /v1/topics/compacted/keys/"+key, "").want(t, http.StatusOK)
		if !strings.HasPrefix(string(a.body), "round 19 x") {
			t.Errorf("%s is %.20q", key, a.body)
		}
	}
	call(t, n, "GET /v1/topics/compacted/keys/k2", "").want(t, http.StatusNotFound)
	if page := read(t, n, "compacted", 0, "offset=0&limit=100"); len(page.Records) > 30 || page.HighWatermark != 61 {
		t.Errorf("compacted has %d records below offset %d", len(page.Records), page.HighWatermark)
	}
}

// checkReleasedFeatures checks what 0.1.0 could not store.
func checkReleasedFeatures(t *testing.T, d securedDir) {
	t.Helper()
	n := d.Node
	for topic, want := range map[string]string{"extended": "a b c", "backfilled": "late"} {
		if got := read(t, n, topic, 0, "offset=0").values(); got != want {
			t.Errorf("%s has %q, want %q", topic, got, want)
		}
	}
	orders := []string{"order 1", "order 2"}
	expectValues(t, n, "paid", 0, orders, []string{"order 1", "aborted", "order 2"})
	expectValues(t, n, "mail", 0, orders, []string{"order 1", "aborted", "order 2", "open"})
	expectValues(t, n, "paid", 1, []string{}, []string{"open"})
	if got := committed(t, n, "shop"); got != "[2]" {
		t.Errorf("shop has committed %s", got)
	}
	call(t, n, "PUT /v1/security", `{"enforced":true}`, jsonType, d.as("alice")).want(t, http.StatusOK)
	for _, bob := range []string{d.as("bob"), d.token("bob")} {
		call(t, n, "GET /v1/topics/orders/partitions/0/records/0", "", bob).want(t, http.StatusOK)
		call(t, n, "GET /v1/topics/mail/partitions/0/records/0", "", bob).want(t, http.StatusForbidden)
	}
}
