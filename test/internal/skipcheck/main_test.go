package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	event := func(action, pkg, test, output string) string {
		return fmt.Sprintf(`{"Action":%q,"Package":%q,"Test":%q,"Output":%q}`+"\n", action, module+pkg, test, output)
	}
	skip := event("output", "a", "TestX", "needs root\n") + event("output", "a", "TestX", "--- SKIP\n") + event("skip", "a", "TestX", "")
	pass := event("pass", "a", "TestX", "")
	for name, tc := range map[string]struct{ allowed, events, want string }{
		"skipped":                {"", skip, "no step ran a TestX: needs root"},
		"passed later":           {"", skip + pass, ""},
		"passed earlier":         {"", pass + skip, ""},
		"same name elsewhere":    {"", skip + event("pass", "b", "TestX", ""), "no step ran a TestX"},
		"subtest":                {"", event("skip", "a", "TestX/kcat", "") + pass, "no step ran a TestX/kcat"},
		"package without tests":  {"", pass + event("skip", "b", "", ""), ""},
		"allowed":                {"# comment\r\n\r\na TestX: manual\r\n", skip, ""},
		"allowed without reason": {"a TestX: \n", skip, "has no reason"},
		"allowed but deleted":    {"a TestY: manual", pass, "does not exist"},
		"no events":              {"", "", "no test events"},
		"truncated events":       {"", pass + `{"Act`, "read test events"},
	} {
		err := check(tc.allowed, strings.NewReader(tc.events))
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}
