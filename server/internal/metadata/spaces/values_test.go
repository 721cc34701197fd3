package spaces

import "testing"

func TestHasField(t *testing.T) {
	has := hasField("settings.timeout", "settings.where", "settings.standby", "settings.push.headers")
	for value, want := range map[string]bool{
		`{"settings":{"timeout":1}}`:                            true,
		`{"settings":{"timeout":-9223372036854775808}}`:         true,
		`{"settings":{"where":"x"}}`:                            true,
		`{"settings":{"standby":true}}`:                         true,
		`{"settings":{"push":{"headers":{}}}}`:                  true,
		`{"settings":{"push":{"headers":[]}}}`:                  true,
		`{"Settings":{"TIMEOUT":1}}`:                            true,
		`{"settings":{"timeout":1,"Timeout":0}}`:                true,
		`{"settings":{"timeout":0,"where":"","standby":false}}`: false,
		`{"settings":{"push":{"timeout":1,"headers":null}}}`:    false,
		`{"settings":{"push":null}}`:                            false,
		`{"settings":{"push":[]}}`:                              false,
		`{"timeout":1}`:                                         false,
		`{"settings":{"timeout":1}`:                             false,
		`[]`:                                                    false,
		``:                                                      false,
	} {
		if got := has("key", []byte(value)); got != want {
			t.Errorf("%s: got %t, want %t", value, got, want)
		}
	}
}
