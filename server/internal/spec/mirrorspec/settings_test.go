package mirrorspec

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"orders", "orders", true}, {"orders", "orders2", false}, {"orders*", "orders", true}, {"*", "", true},
		{"*-log", "a-log-log", true}, {"a*a", "a", false}, {"a*b*b", "ab", false}, {"a*b*c", "acbc", true}, {"a.c", "abc", false}, {"**", "x", true},
	} {
		if Match([]string{"other", c.pattern}, c.name) != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.name, !c.want)
		}
	}
}

func TestCovers(t *testing.T) {
	for _, c := range []struct {
		patterns, others string
		want             bool
	}{
		{"*", "a b*", true}, {"a* b", "b a-*-log", true}, {"a", "", true},
		{"", "a", false}, {"a", "a*", false}, {"a*", "a b", false}, {"a*b", "a*", false}, {"a*", "*", false},
	} {
		if Covers(strings.Fields(c.patterns), strings.Fields(c.others)) != c.want {
			t.Errorf("%q covers %q: %v", c.patterns, c.others, !c.want)
		}
	}
}

func settings(t *testing.T, fields string) (s Settings) {
	t.Helper()
	if err := json.Unmarshal([]byte(`{"source":["k:9092"],"topics":["t"],`+fields+`}`), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPrepareNormalizes(t *testing.T) {
	got, err := settings(t, `"source":[" K2:9092,k1:9092\r\n","k1:9092"],"topics":["\ufeffa*, b"],"schemas":"https://r/ ",
		"source_user":" u ","source_password":" p ","source_mechanism":"scram_sha_256","source_ca":"ca"`).Prepare(nil)
	want := Settings{
		Source: []string{"k1:9092", "k2:9092"}, Topics: []string{"a*", "b"}, Groups: []string{"*"}, Schemas: "https://r",
		SourceTLS: true, SourceCA: "ca", SourceUser: "u", SourcePassword: " p ", SourceMechanism: ScramSHA256,
	}
	if got.ExcludeTopics = nil; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if got, _ := settings(t, `"groups":[]`).Prepare(nil); got.MatchesGroup("g") {
		t.Error("an empty list selects groups")
	}
}

func TestPrepareRejects(t *testing.T) {
	for fields, want := range map[string]string{
		`"source":[]`:                                         "bootstrap addresses",
		`"source":["k"]`:                                      "HOST:PORT",
		`"source":["k:0"]`:                                    "HOST:PORT",
		`"source":["ssl://k:1"]`:                              "is a URL",
		`"source":["u:SECRET@k:1"]`:                           "source_password",
		`"topics":[" "]`:                                      "at least one",
		`"topics":["^a.*$"]`:                                  "regular expression",
		`"throttle":-1`:                                       "throttle",
		`"source_mechanism":"GSSAPI"`:                         "not supported",
		`"source_user":"u","source_password":"SECRET"`:        "without TLS",
		`"source_user":"u","source_tls":true`:                 "needs source_password",
		`"source_cert":"c"`:                                   "needs source_key",
		`"source_cert":"PRIVATE KEY SECRET","source_key":"k"`: "must not contain a private key",
		`"schemas":"http://u:SECRET@r"`:                       "schemas_password",
		`"schemas":"r:8081"`:                                  "one URL",
		`"schemas":"http://r","schemas_user":"u","schemas_password":"SECRET"`: "without TLS",
		`"schemas_user":"u"`:               "need schemas",
		`"configs":{"chronik.mirror":"x"}`: "must not set",
		`"configs":{"retention":"1"}`:      "retention.ms",
	} {
		_, err := settings(t, fields).Prepare(nil)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func TestSecretsStayWithTheirDestination(t *testing.T) {
	const logins = `"source_tls":true,"source_user":"u","source_cert":"c","schemas":"https://r","schemas_user":"u"`
	old, err := settings(t, logins+`,"source_password":"p","source_key":"k","schemas_password":"r"`).Prepare(nil)
	if text, _ := json.Marshal(old.Redacted()); err != nil || strings.Contains(string(text), "password") || strings.Contains(string(text), "_key") {
		t.Fatalf("%s, %v", text, err)
	}
	for change, want := range map[string]string{
		`"throttle":5000`: "pkr", `"source":["other:9092"]`: "r", `"source":["k:9092","other:9092"]`: "r", `"source_ca":"other"`: "r",
		`"source_mechanism":"PLAIN"`: "r", `"source_user":"v"`: "kr", `"schemas":"https://other"`: "pk", `"schemas_ca":"other"`: "pk",
	} {
		s, err := settings(t, logins+","+change).Prepare(&old)
		if got := s.SourcePassword + s.SourceKey + s.SchemasPassword; got != want || (err == nil) != (want == "pkr") {
			t.Errorf("%s keeps %q: %v", change, got, err)
		}
	}
}
