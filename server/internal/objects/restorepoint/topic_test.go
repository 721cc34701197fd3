package restorepoint

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// The files have the fields that release 0.5.0 has added.
func TestStoredPointIsReadWhole(t *testing.T) {
	wantReadWhole(t, "testdata/point.json")
	wantReadWhole(t, "testdata/point-3.json")
}

func wantReadWhole(t *testing.T, name string) {
	var want bytes.Buffer
	stored, err := os.ReadFile(name)
	p, parseErr := parse(stored)
	if err := errors.Join(err, parseErr, json.Compact(&want, stored)); err != nil {
		t.Fatal(err)
	}
	if got, _ := json.Marshal(p); string(got) != want.String() || p.OfDeleted(p.Deleted[0].TopicID).Files[ManifestFile].Size != 5 {
		t.Errorf("it is read as %s", got)
	}
}

func TestFindTopicOrdersVersionsByTheirTime(t *testing.T) {
	store, err := objstore.OpenLocation(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	at := func(second int64) time.Time { return time.Unix(second, 0).UTC() }
	live := func(id string) map[string]Log { return map[string]Log{logobject.Dir(id, 0): {}} }
	deleted := func(id string, second int64) []storestatus.DeletedTopic {
		return []storestatus.DeletedTopic{{Topic: "t", TopicID: id, DeletedAt: at(second)}}
	}
	// The first topic is uploaded late, and a node whose clock is behind deletes the second.
	c := Cluster{Store: store}
	for i, p := range []Point{
		{Topics: []string{"t"}, Logs: live("first")},
		{Topics: []string{"t"}, Logs: live("second"), PendingSince: at(15)},
		{Deleted: deleted("second", 19), PendingSince: at(15)},
		{Deleted: deleted("first", 15)},
		{Topics: []string{"t"}, Logs: live("third")},
	} {
		p.ID = ID{int64(i + 1), at(int64(10 * (i + 1)))}
		c.Points = append(c.Points, p.ID)
		if err := Write(t.Context(), store, &p); err != nil {
			t.Fatal(err)
		}
	}
	for second, want := range map[int64]int64{14: 10, 15: 15, 25: 19, 45: 19, 50: 50} {
		if v, err := c.FindTopic(t.Context(), "t", at(second)); err != nil || v.Time().Unix() != want {
			t.Errorf("at %d: %+v, %v; want the version of %d", second, v, err, want)
		}
	}
}
