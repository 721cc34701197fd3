package request

import "testing"

func TestSafeguardSpellings(t *testing.T) {
	for body, want := range map[string]string{
		`{"a":{"b":[1]}, "Validate\u005fOnly": true}`: "Validate_Only",
		`{"dry_run":false,"dry_run":"yes"}`:           "dry_run",
		`{"expected_version":0}`:                      "expected_version",
		`{validate_only: true}`:                       "validate_only",
		`{'dryRun': True}`:                            "dryRun",
		`a=1&dry%2Drun=1`:                             "dry-run",
		`a=1;validate_only`:                           "validate_only",

		``: "", `{}`: "", `[]`: "", `null`: "", `{"`: "", `validate_only=False`: "",
		`{"validate_only":false,"dry_run":"0","dryRun":null}`:                       "",
		`{"schema":"{\"dry_run\":true}","metadata":{"properties":{"dry_run":"1"}}}`: "",
		`{"validateFields":true}`:                                                   "",
	} {
		if got, _ := findSafeguardInBody([]byte(body)); got != want {
			t.Errorf("%s: found %q, want %q", body, got, want)
		}
	}
}

func FuzzSafeguardInBody(f *testing.F) {
	f.Add([]byte(`{"a":[1],"dry_run":true}`))
	f.Add([]byte(`a=%zz&expect=1`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if name, why := findSafeguardInBody(body); (name == "") != (why == "") {
			t.Errorf("%q: name %q with reason %q", body, name, why)
		}
	})
}
