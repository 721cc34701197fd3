package chaos

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
)

// A node of 0.3.0 would neither upload its partitions nor read remote records, so nothing uses the store while one is present.
func TestUpgradeToObjectStore(t *testing.T) {
	o, store := startOld(t, thirdRelease), t.TempDir()
	c := o.cluster
	createTopic(t, c.Members[0].URL, `{"name":"t","partitions":3,"replication_factor":3}`)
	talk(t, c.Members[0], "POST /v1/topics/t/records", "1", nil)
	upgrade := func(m *Member) {
		m.args = append(m.args, "--object-store", "file://"+store)
		o.renew(m, "t")
	}
	upgrade(c.Members[0])
	upgrade(c.Members[1])

	api := clientOf(t, c.Members[0])
	tier := func() error {
		topic := map[string]any{"name": "tiered", "configs": map[string]string{"remote.storage.enable": "true"}}
		return api.Call(o.ctx, "POST", "/v1/topics", topic, nil)
	}
	backUp := func() error { return api.Call(o.ctx, "POST", "/v1/storage/points", nil, nil) }
	empty := client.ClusterBackup{Configs: map[string]string{}, Entries: []client.EntryBackup{}, Producers: []client.ProducerBackup{}}
	_, attach := api.BeginAttach(o.ctx, "b", empty, client.Attach{Directory: uuid.NewString(), Number: 1})
	for name, err := range map[string]error{"tiering": tier(), "a restore point": backUp(), "attaching": attach} {
		if err == nil || !strings.Contains(err.Error(), "upgrade") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if objects, err := os.ReadDir(store); err != nil || len(objects) > 0 {
		t.Errorf("the store has %v: %v", objects, err)
	}

	upgrade(c.Members[2])
	o.await(tier)
	o.await(backUp)
}

// The backup continues in a mixed cluster. Afterward, the objects of 0.4.0 are verified and repaired.
func TestUpgradeToVerifiedBackup(t *testing.T) {
	store := t.TempDir()
	o := startOld(t, fourthRelease, "--object-store", "file://"+store)
	c := o.cluster
	createTopic(t, c.Members[0].URL, `{"name":"t","partitions":1,"replication_factor":3}`)
	api := clientOf(t, c.Members[0])
	for _, m := range c.Members {
		talk(t, m, "POST /v1/topics/t/records", "1", nil)
		o.await(func() error { return api.Call(o.ctx, "POST", "/v1/storage/points", nil, nil) })
		if claims, _ := filepath.Glob(store + "/*/claims"); len(claims) > 0 {
			t.Errorf("a mixed cluster wrote %v", claims)
		}
		o.renew(m, "t")
	}
	objects, _ := filepath.Glob(store + "/*/logs/*/*/0*")
	if err := os.Remove(objects[0]); err != nil {
		t.Fatal(err)
	}
	var requested server.RequestedPass
	o.await(func() error { return api.Call(o.ctx, "POST", "/v1/storage/verify", nil, &requested) })
	o.await(func() error {
		var s server.StorageStatus
		err := api.Call(o.ctx, "GET", "/v1/storage", nil, &s)
		if v := s.Verification; !s.OK || v.CompletedPass < requested.Pass || v.PointTime.IsZero() {
			return cmp.Or(err, fmt.Errorf("%q, %+v", s.Error, v))
		}
		_, err = os.Stat(objects[0])
		return err
	})
}
