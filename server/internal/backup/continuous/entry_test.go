package continuous

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"
)

// The files have every field of the entries as release 0.5.0 stores them.
func TestStoredEntriesAreReadWhole(t *testing.T) {
	for name, value := range map[string]any{"settings": &settings{}, "ownership": &ownership{}, "verification": &verification{}, "retired": &retiredTopic{}} {
		var want bytes.Buffer
		stored, err := os.ReadFile("testdata/" + name + ".json")
		if err := errors.Join(err, json.Compact(&want, stored), json.Unmarshal(stored, value)); err != nil {
			t.Fatal(err)
		}
		if got, _ := json.Marshal(value); string(got) != want.String() {
			t.Errorf("%s is read as %s", name, got)
		}
	}
}
