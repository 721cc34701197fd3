package mirror

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestEveryKindOfWarningFits(t *testing.T) {
	const kinds, items = 25, 100
	for _, item := range []string{"t/0", strings.Repeat("<", 300)} {
		var warnings []string
		for n := range kinds * items {
			warnings = append(warnings, fmt.Sprintf("kind %d: %s", n/items, item))
		}
		for _, bytes := range []int{storedWarningBytes, maxListBytes} {
			warnings = fitted(warnings, bytes)
			if encoded, _ := json.Marshal(warnings); len(encoded) > bytes || len(byKind(warnings)) != kinds {
				t.Fatalf("%d bytes: %q", len(encoded), warnings)
			}
			for _, k := range byKind(warnings) {
				if len(k.items) == 0 || len(k.items)+k.omitted != items {
					t.Fatalf("%+v", k)
				}
			}
		}
	}
}
