package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
)

// sample says how TestEverySetting uses a property of openapi.yaml. A number or a boolean needs no row if its flag and
// its label follow from its name: max_age_ms has --max-age and "max age".
type sample struct {
	values   []any    // two different ones, of which the first is not the default
	flags    []string // the first value's for create, and the second's for alter; "" for none; a word is another command
	label    string   // in the output of describe
	audit    string   // its name in the audit log
	required bool     // if its object is present
	kept     bool     // a file that omits it leaves it unchanged
	secret   bool     // responses omit it
	skip     string   // why the property is not a setting

	name     string // with that of its object, as in push.url
	nullable bool
	tooLarge int   // just above its maximum, or 0 if it has none
	limits   []int // its minimum and its maximum, if its values are derived from them
}

const (
	firstSecret, secondSecret = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", "whsec_BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB"
	onlyValidates             = "It changes nothing, and only apply sends it."
)

func queueSamples(t *testing.T, hook string) map[string]sample {
	secretFlags := func(flag string, values ...string) (flags []string) {
		for _, value := range values {
			file := filepath.Join(t.TempDir(), "secret")
			if err := os.WriteFile(file, []byte(value), 0o600); err != nil {
				t.Fatal(err)
			}
			flags = append(flags, flag+"="+file)
		}
		return flags
	}
	return map[string]sample{
		"topics":                {values: []any{[]string{"a"}, []string{"b"}}, flags: []string{"--topic=a", "--topic=b"}, required: true},
		"from":                  {values: []any{"latest", "2020-01-01T00:00:00Z"}},
		"backoff_ms":            {values: []any{[]int{2000, 3000}, []int{4000}}, flags: []string{"--backoff=2s,3s", "--backoff=4s"}},
		"dead_letter_topic":     {values: []any{"dead-a", "dead-b"}, label: "dead-letter topic"},
		"ordering":              {values: []any{"key", "none"}},
		"priority":              {values: []any{"topics", nil}, flags: []string{"--priority=topics", "--no-priority"}},
		"paused":                {flags: []string{"--paused", "--resume"}, label: "status", kept: true},
		"where":                 {values: []any{"offset > 1", "offset > 2"}},
		"rate_limit.deliveries": {values: []any{5, 6}, flags: []string{"--rate-limit=5/1m", "--rate-limit=6/1h"}, label: "rate limit", audit: "rate_limit", required: true},
		"rate_limit.period_ms":  {values: []any{60_000, 3_600_000}, flags: []string{"", ""}, label: "rate limit", audit: "rate_limit"},
		"push.url":              {values: []any{hook + "/a", hook + "/b"}, required: true},
		"push.value":            {values: []any{"decoded", nil}, flags: []string{"--decode", "--no-decode"}, label: "push decoded"},
		"push.content_type":     {values: []any{"text/xml", "record"}, kept: true},
		"push.authorization": {
			values: []any{"Bearer a", "Bearer b"}, flags: secretFlags("--push-authorization-file", "Bearer a", "Bearer b"), secret: true,
		},
		"push.secret": {
			values: []any{firstSecret, secondSecret}, flags: secretFlags("--push-secret-file", firstSecret, secondSecret), secret: true, kept: true,
		},
		"push.headers": {
			values: []any{map[string]string{"X-Key": "key-a"}, map[string]string{"X-Key": "key-b"}},
			flags:  []string{"--push-header=X-Key: key-a", "--push-header=X-Key: key-b"}, secret: true,
		},
		"push.header_names":  {skip: "It only keeps the stored push.headers."},
		"state_from":         {skip: "It is an action, which copies the state of another queue."},
		"push.rotate_secret": {skip: "It is an action, which replaces push.secret."},
		"validate_only":      {skip: onlyValidates},
	}
}

func scheduleSamples() map[string]sample {
	headers := func(value string) any { return []map[string]string{{"name": "h", "value": value}} }
	return map[string]sample{
		"cron":                {values: []any{"0 1 1 1 *", "0 2 2 2 *"}, required: true},
		"timezone":            {values: []any{"Europe/Berlin", "Asia/Tokyo"}},
		"topic":               {values: []any{"a", "b"}, required: true},
		"missed":              {values: []any{"all", "none"}},
		"paused":              {flags: []string{"--paused", "resume"}, label: "status", kept: true},
		"record.key":          {values: []any{"k1", "k2"}, flags: []string{"--key=k1", "--key=k2"}, label: "key", audit: "record"},
		"record.value":        {values: []any{"v1", "v2"}, flags: []string{"--value=v1", "--value=v2"}, label: "value", audit: "record", required: true},
		"record.headers":      {values: []any{headers("1"), headers("2")}, flags: []string{"--header=h=1", "--header=h=2"}, label: "header", audit: "record"},
		"record.partition":    {values: []any{1, 2}, flags: []string{"--partition=1", "--partition=2"}, label: "partition", audit: "record"},
		"record.key_encoding": {skip: "It only says how record.key is spelled, and is not stored."},
		"record.encoding":     {skip: "It only says how record.value is spelled, and is not stored."},
		"record.json":         {skip: "It is another spelling of record.value, which responses return instead."},
		"validate_only":       {skip: onlyValidates},
	}
}

// samplesOf returns a complete sample for each setting in a schema.
func samplesOf(t *testing.T, schema *openapi3.Schema, rows map[string]sample) (samples []sample) {
	t.Helper()
	properties := writableProperties("", schema)
	for name := range rows {
		if properties[name] == nil {
			t.Errorf("server/chronik/settings_samples_test.go has a row for %s, which is not a writable property in openapi.yaml", name)
		}
	}
	for i, name := range slices.Sorted(maps.Keys(properties)) {
		s, property := rows[name], properties[name]
		s.name, s.nullable = name, property.Type.Includes("null")
		if property.Max != nil {
			s.tooLarge = int(*property.Max) + 1
		}
		switch {
		case s.skip != "":
			continue
		case s.values != nil:
		case property.Type.Includes("boolean"):
			s.values = []any{true, false}
		case property.Type.Includes("integer") && property.Min != nil && property.Max != nil:
			s.limits = []int{int(*property.Min), int(*property.Max)}
			first := int(*property.Min) + 11 + 2*i // No two settings are equal, so a swap is noticed.
			s.values = []any{min(first, int(*property.Max)-1), min(first+1, int(*property.Max))}
		default:
			t.Fatalf("%s needs a row with two values in server/chronik/settings_samples_test.go, or a minimum and a maximum in openapi.yaml", name)
		}
		if s.flags == nil {
			s.flags = []string{flagFor(name, s.values[0]), flagFor(name, s.values[1])}
		}
		s.label, s.audit = cmp.Or(s.label, wordsOf(name, " ")), cmp.Or(s.audit, name)
		samples = append(samples, s)
	}
	return samples
}

func writableProperties(prefix string, schema *openapi3.Schema) map[string]*openapi3.Schema {
	found := map[string]*openapi3.Schema{}
	for name, property := range schema.Properties {
		if len(property.Value.Properties) > 0 && !property.Value.ReadOnly {
			maps.Copy(found, writableProperties(prefix+name+".", property.Value))
		} else if !property.Value.ReadOnly {
			found[prefix+name] = property.Value
		}
	}
	return found
}

func wordsOf(name, separator string) string {
	return strings.NewReplacer("_", separator, ".", separator).Replace(strings.TrimSuffix(name, "_ms"))
}

func flagFor(name string, value any) string {
	switch ms, isNumber := value.(int); {
	case value == true:
		return "--" + wordsOf(name, "-")
	case value == false:
		return "--no-" + wordsOf(name, "-")
	case isNumber && strings.HasSuffix(name, "_ms"):
		value = time.Duration(ms) * time.Millisecond
	}
	return fmt.Sprintf("--%s=%v", wordsOf(name, "-"), value)
}
