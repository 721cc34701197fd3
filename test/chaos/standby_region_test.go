package chaos

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/internal/relay"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	regionRoundTrip  = 80 * time.Millisecond
	operatorPassword = "the operator's password"
	standbyName      = "dr"
)

// region is a secured cluster of three nodes, whose Kafka listeners are far from the other region.
type region struct {
	*Cluster
	t        *testing.T
	links    []*relay.Relay // one for each member
	ca       string
	tls      *tls.Config
	operator *client.App
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startRegions starts two regions with the same secret file, which may push to the endpoint.
func startRegions(t *testing.T, endpoint string) (east, west *region) {
	bin, file := built(t), filepath.Join(t.TempDir(), "chronik.secret")
	if out, err := exec.CommandContext(t.Context(), bin, "secret", "new", file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return startRegion(t, file, endpoint), startRegion(t, file, endpoint)
}

func startRegion(t *testing.T, secretFile, endpoint string) *region {
	ca, err := os.ReadFile(filepath.Join(filepath.Dir(secretFile), "ca.crt"))
	succeed(t, err)
	r := &region{t: t, ca: string(ca), tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	r.tls.RootCAs.AppendCertsFromPEM(ca)
	r.Cluster, err = NewDirectCluster(built(t), t.TempDir(), 3, "--secret-file", secretFile, "--push-allow", endpoint, "--mirror-allow", "127.0.0.1/32")
	succeed(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.Logs())
		}
		r.Close()
	})
	for _, m := range r.Members {
		link := startRelay(t, regionRoundTrip)
		r.links, m.args = append(r.links, link), append(m.args, "--kafka-advertise", link.Address())
	}
	r.start()

	create := exec.CommandContext(t.Context(), r.bin, "user", "create", "operator", "--role", "admin", "--password-stdin",
		"--secret-file", secretFile, "--server", "https://"+r.address())
	create.Stdin = strings.NewReader(operatorPassword)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r.operator = connectApp(t, r.address(), client.Options{TLS: r.tls, Credentials: client.Basic("operator", operatorPassword)})
	return r
}

func connectApp(t *testing.T, address string, o client.Options) *client.App {
	c, err := client.Connect("https://"+address, o)
	succeed(t, err)
	t.Cleanup(c.Close)
	return client.NewApp(c, client.AppOptions{OnError: func(err error) { t.Log("client:", err) }})
}

func (r *region) address() string { return strings.TrimPrefix(r.Members[0].URL, "http://") }

func (r *region) start() {
	succeed(r.t, r.Start(r.t.Context()))
	for i, link := range r.links {
		link.Route(r.Members[i].kafka)
	}
}

// cutOff keeps the other region from copying this one.
func (r *region) cutOff() {
	for _, link := range r.links {
		link.Cut()
	}
}

func (r *region) kill() {
	for _, m := range r.Members {
		r.Kill(m)
	}
}

// follow makes the region a standby, and waits for its first complete copy.
func (r *region) follow(source *region, adopt bool) {
	r.t.Helper()
	settings := client.MirrorSettings{
		Standby: true, Adopt: adopt, SourceTLS: true, SourceCA: r.ca, SourceUser: "operator", SourcePassword: operatorPassword,
	}
	for _, link := range source.links {
		settings.Source = append(settings.Source, link.Address())
	}
	_, err := r.operator.Client().CreateMirror(r.t.Context(), standbyName, settings)
	succeed(r.t, err)
	r.awaitState()
}

func (r *region) awaitMirror(what string, done func(client.Mirror) bool) (m client.Mirror) {
	r.t.Helper()
	wait.UntilState(r.t, what, func() (bool, any) {
		var err error
		m, err = r.operator.Client().Mirror(r.t.Context(), standbyName)
		return err == nil && done(m), fmt.Sprintf("%+v %+v %v", m, m.Promotion, err)
	})
	return m
}

// awaitState waits until the standby reports that all earlier events are outside its lag.
func (r *region) awaitState() {
	r.t.Helper()
	now := time.Now()
	r.awaitMirror("a copy of the state", func(m client.Mirror) bool {
		return slices.ContainsFunc(m.Sync, func(s client.MirrorSync) bool { return s.Kind == "state" && s.SyncedAt.After(now) })
	})
}

// promote makes the standby writable, and deletes its mirror.
func (r *region) promote(o client.MirrorPromoteOptions) *client.MirrorPromotion {
	r.t.Helper()
	_, err := r.operator.Client().PromoteMirror(r.t.Context(), standbyName, o)
	succeed(r.t, err)
	p := r.awaitMirror("the end of the promotion", func(m client.Mirror) bool { return m.Promotion != nil && m.Promotion.State != "running" }).Promotion
	if p.State != "complete" {
		r.t.Fatalf("the promotion: %+v", p)
	}
	r.t.Logf("the promotion (force: %v) took %v", o.Force, p.EndedAt.Sub(p.StartedAt))
	succeed(r.t, r.operator.Client().DeleteMirror(r.t.Context(), standbyName))
	return p
}

func (r *region) read(topic string) (records []*client.Record) {
	r.t.Helper()
	for record, err := range r.operator.Topic(topic).Read(r.t.Context(), client.ReadOptions{}) {
		succeed(r.t, err)
		records = append(records, record)
	}
	return records
}

// uncopied returns the records that adoptions have set aside from a topic.
func (r *region) uncopied(topic string) (records []*client.Record) {
	r.t.Helper()
	succeed(r.t, r.operator.Client().Topics(r.t.Context(), "uncopied.", func(found client.Topic) error {
		if strings.HasSuffix(found.Name, "."+topic) {
			records = append(records, r.read(found.Name)...)
		}
		return nil
	}))
	return records
}

// startRelay returns a relay that is cut.
func startRelay(t *testing.T, roundTrip time.Duration) *relay.Relay {
	t.Helper()
	var link relay.Link
	link.RoundTrip.Store(int64(roundTrip))
	r, err := relay.Listen("127.0.0.1:0", "", &link, relay.GoTimer)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}
