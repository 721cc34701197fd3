package servertest

import (
	"net/http"
	"strings"
	"testing"
)

// A conflict shows a config's value only to users who may describe configs.
func TestTopicConflictHidesConfigValues(t *testing.T) {
	parallel(t)
	d := openRelease(t, "227633b", "data")
	call(t, d.Node, "PUT /v1/security", `{"enforced":true}`, jsonType, d.as("alice")).want(t, http.StatusOK)
	for user, status := range map[string]int{"alice": http.StatusConflict, "bob": http.StatusForbidden} {
		a := call(t, d.Node, "PUT /v1/topics/lowest", `{"configs":{"segment.bytes":"70000"}}`, jsonType, d.as(user)).
			want(t, status)
		if strings.Contains(string(a.body), "65536") != (user == "alice") {
			t.Errorf("%s gets %s", user, a.body)
		}
	}
}
