package servertest

import (
	"net/http"
	"strings"
	"testing"
)

func TestOwnershipDoesNotWidenATokensScope(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t))
	alice := "Authorization: " + n.Login("alice")
	create(t, n, `{"name":"other"}`)
	const schedule = `{"cron":"@yearly","topic":"pay","paused":true,"record":{"value":"confidential"}}`
	putSchedule(t, n, "s", schedule, alice)
	call(t, n, "POST /v1/transactions", `{"id":"confidential","produce":[{"topic":"pay","value":"v"}]}`, jsonType, alice).want(t, http.StatusOK)
	scoped := func(operation, more string) string {
		return newToken(t, n, alice, `{"scope":[{"operations":["`+operation+`"],"type":"topic","name":"pay"}`+more+`]}`)
	}
	tokens := map[string]string{
		"unscoped": newToken(t, n, alice, `{"note":"confidential"}`), "describe": scoped("describe", ""), "read": scoped("read", ""),
		"unrelated": newToken(t, n, alice, `{"scope":[{"operations":["read"],"type":"topic","name":"other"}]}`),
		"write":     scoped("write", `,{"operations":["read","write"],"type":"topic","name":"other"}`),
	}
	for request, allowed := range map[string]string{
		"GET /v1/schedules/s":               "unscoped read",
		"GET /v1/tokens":                    "unscoped",
		"GET /v1/transactions?owner=alice":  "unscoped write",
		"GET /v1/transactions/confidential": "unscoped write read describe",
	} {
		for name, token := range tokens {
			a := call(t, n, request, "", token)
			if sees := a.StatusCode == http.StatusOK && strings.Contains(string(a.body), "confidential"); sees != strings.Contains(allowed, name) {
				t.Errorf("%s with the %s token: %s", request, name, a.body)
			}
		}
	}
	call(t, n, "PATCH /v1/schedules/s", `{"topic":"other"}`, jsonType, tokens["write"]).want(t, http.StatusForbidden)
	if s := patchSchedule(t, n, "s", `{}`, tokens["write"]); s.Record != nil {
		t.Error("taking the schedule over reveals its record")
	}
	if s := patchSchedule(t, n, "s", schedule, tokens["write"]); s.Record == nil {
		t.Error("the response omits the record of its own request")
	}
}
