package restorepoint

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/objstore"
)

func TestParseRejects(t *testing.T) {
	for text, want := range map[string]string{
		`{"version":5,"logs":[]}`:                "a newer release",
		`{}`:                                     "version 0",
		`{"version":2,"files":{"a":{"size":0}}}`: "invalid range",
		`{"version":2,"logs":{"a":{"head":{"next":1},"boundary":2}}}`: "invalid offsets",
	} {
		if _, err := parse([]byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestClustersSkipsOtherObjects(t *testing.T) {
	const a, b = "1b4e28ba-2fa1-11d2-883f-0016d3cca427", "fb4e28ba-2fa1-11d2-883f-0016d3cca427"
	store, err := objstore.Open("file://" + t.TempDir())
	point := ID{1, time.UnixMilli(5).UTC()}.Key()
	for _, key := range []string{a + "/" + point, a + "/ünknown", a + ".txt", "copy/" + point, "points", b + "/" + point, b + "/points/.DS_Store"} {
		if err == nil {
			err = store.Put(t.Context(), key, []byte("x"))
		}
	}
	found, listErr := Clusters(t.Context(), store, "")
	if err != nil || listErr != nil || len(found) != 2 || found[0].ID != a || len(found[1].Points) != 1 {
		t.Errorf("%+v, %v, %v", found, err, listErr)
	}
}

func FuzzPoint(f *testing.F) {
	f.Add(`{"version":2,"logs":{"a":{"head":{"next":3},"boundary":2}},"files":{"a":{"size":1}},"stale":[{"topic":"t"}]}`)
	f.Add("0000000001-20261230T101112.131Z")
	f.Add("claims/n9223372036854775806-A-B")
	f.Fuzz(func(t *testing.T, text string) {
		if c, ok := parseClaim(text); ok && (Claim{Number: c.Number + 1}).key() >= text {
			t.Errorf("the claim after %+v does not sort first", c)
		}
		if id, ok := ParseID(text); ok && id.DataKey() != DataDir+text {
			t.Error(id)
		}
		if p, err := parse([]byte(text)); err == nil && len(p.Summary().Stale) > maxListed {
			t.Error(p.Summary())
		}
	})
}
