package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// settingPlaces names the code that handles the settings of one kind of resource, for the messages of TestEverySetting.
type settingPlaces struct {
	input, check, output, audit, client, flags, removal, describe, decode, export, plan string

	form, detail string // files in web
}

// TestEverySetting takes each setting that openapi.yaml gives a queue or a schedule through everything that handles it.
// Fix the subtests in their order, because the later ones need the API.
func TestEverySetting(t *testing.T) {
	spec, err := openapi3.NewLoader().LoadFromFile("../../openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	endpoint := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(endpoint.Close)
	api, err := withEmptyCluster(t, endpoint.Listener.Addr().String()).client(t.Context(), Streams{Err: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	must(t, "", "topic", "create", "a", "--partitions", "3")
	must(t, "", "topic", "create", "b", "--partitions", "3")

	t.Run("queue", func(t *testing.T) {
		samples := samplesOf(t, spec.Components.Schemas["QueueSettings"].Value, queueSamples(t, endpoint.URL))
		settingsTest{api, "queue", samples, []string{"topics"}, settingPlaces{
			input:    "queueSettingsJSON and settingsChange.apply in api/queues_settings.go",
			check:    "Settings.Check in server/queue/settings_check.go",
			output:   "type queueJSON and Server.queueJSON in api/queues_json.go",
			audit:    "auditedSettings in api/queues_audit.go",
			client:   "Queue and QueueSpec in server/client/queues.go",
			flags:    "QueueFlags and its method spec in server/chronik/queueflags.go",
			removal:  "QueueAlterCmd and its method Run in server/chronik/queue.go, and QueueSpec.MarshalJSON",
			describe: "writeQueue in server/chronik/queueoutput.go",
			decode:   "decodeQueue and Queue.settings in server/internal/apply/manifest/decode_queue.go",
			export:   "Queue.node in server/internal/apply/manifest/encode.go",
			plan:     "planQueue in server/internal/apply/plan_queues.go",
			form:     "static/queues/settings.js", detail: "static/queues/detail.js",
		}}.run(t)
	})
	t.Run("schedule", func(t *testing.T) {
		samples := samplesOf(t, spec.Components.Schemas["ScheduleSettings"].Value, scheduleSamples())
		settingsTest{api, "schedule", samples, []string{"cron", "topic", "record"}, settingPlaces{
			input:    "scheduleSettingsJSON in api/schedules_json.go and scheduleChange.apply in api/schedules_configure.go",
			check:    "normalize in server/internal/schedule/schedule.go",
			output:   "scheduleJSON and newScheduleJSON in api/schedules_json.go",
			audit:    "auditedSchedule in api/schedules_configure.go",
			client:   "Schedule and ScheduleSpec in server/client/schedules.go",
			flags:    "ScheduleFlags and its method spec in server/chronik/scheduleflags.go",
			removal:  "ScheduleAlterCmd in server/chronik/schedule.go",
			describe: "writeSchedule in server/chronik/scheduleoutput.go",
			decode:   "decodeSchedule in server/internal/apply/manifest/decode_schedule.go",
			export:   "scheduleEntry in server/internal/apply/plan_schedules.go and Schedule.node in manifest/encode.go",
			plan:     "scheduleEntry and planSchedules in server/internal/apply/plan_schedules.go",
			form:     "static/schedules/form.js", detail: "static/schedules/detail.js",
		}}.run(t)
	})
}

// settingsTest checks one kind of resource. Each subtest has its own resource, which has the subtest's name.
type settingsTest struct {
	api     *client.Client
	kind    string
	samples []sample
	needed  []string // the top-level fields that every resource has
	in      settingPlaces
}

// The indexes of a sample's values.
const firstValue, secondValue = 0, 1

func (st settingsTest) run(t *testing.T) {
	t.Run("console", st.console)
	if t.Run("api", st.requests) {
		t.Run("range", st.ranges)
		t.Run("limits", st.limits)
		t.Run("audit", st.audit)
		t.Run("flags", st.flags)
		t.Run("describe", st.describe)
		t.Run("apply", st.apply)
		t.Run("export", st.export)
	}
}

func (st settingsTest) requests(t *testing.T) {
	const name = "api"
	st.send(t, http.MethodPut, name, st.body(firstValue))
	st.expect(t, name, firstValue, "PUT", st.in.input+", and "+st.in.output)
	st.send(t, http.MethodPatch, name, st.body(secondValue))
	st.expect(t, name, secondValue, "PATCH", st.in.input)

	st.send(t, http.MethodPatch, name, st.body(firstValue))
	st.send(t, http.MethodPut, name, st.get(t, name))
	st.expect(t, name, firstValue, "a PUT of what GET returns", st.in.input)

	nulls := document{}
	for _, s := range st.samples {
		if s.required {
			nulls.set(s.name, s.values[firstValue])
		} else if s.nullable {
			nulls.set(s.name, nil)
		}
	}
	st.send(t, http.MethodPatch, name, nulls)
	st.expectReset(t, name, "a PATCH with null", st.in.input, func(s sample) bool { return s.nullable && !s.required })
}

func (st settingsTest) ranges(t *testing.T) {
	for _, s := range st.samples {
		if s.tooLarge == 0 {
			continue
		}
		body := st.body(firstValue)
		body.set(s.name, s.tooLarge)
		err := st.api.Call(t.Context(), http.MethodPut, client.Path(st.kind+"s", "range"), body, nil)
		if err == nil || !strings.Contains(err.Error(), s.name) {
			t.Errorf("%s is %d, above its maximum, but the error is %v: see %s", s.name, s.tooLarge, err, st.in.check)
		}
	}
}

// limits checks that the minimum and the maximum of a number have the same effect in a request, a flag and a file.
func (st settingsTest) limits(t *testing.T) {
	const name = "limits"
	for _, s := range st.samples {
		for _, limit := range s.limits {
			body := st.body(firstValue)
			body.set(s.name, limit)
			want := st.send(t, http.MethodPut, name, body).get(s.name)
			expectAfter := func(in, place string, args ...string) {
				st.send(t, http.MethodPut, name, st.body(firstValue))
				mustAt(t, in, place, args...)
				if got := st.get(t, name).get(s.name); got != want {
					t.Errorf("%s is %v after %s has set it to %d: see %s", s.name, got, args[0], limit, place)
				}
			}
			expectAfter(st.file(t, name, body), st.in.decode, "apply", "-f", "-", "--allow-data-loss")
			if s.flags[firstValue] == flagFor(s.name, s.values[firstValue]) {
				expectAfter("", st.in.flags+", and "+st.in.client, st.kind, "alter", name, flagFor(s.name, limit))
			}
		}
	}
}

func (st settingsTest) audit(t *testing.T) {
	const name = "audit"
	st.send(t, http.MethodPut, name, st.body(firstValue))
	st.send(t, http.MethodPatch, name, st.body(secondValue))
	for _, verb := range []string{"create", "alter"} {
		var entry string
		pattern := regexp.MustCompile(verb + " " + st.kind + ` \\"audit\\":.*`)
		wait.Until(t, "the audit event", func() bool {
			entry = pattern.FindString(chronik(t, "", "consume", "__audit").out)
			return entry != ""
		})
		for _, s := range st.samples {
			if !strings.Contains(entry, " "+s.audit+"=") {
				t.Errorf("%s is not in the audit event of %s: see %s", s.name, verb, st.in.audit)
			}
		}
		if leak := regexp.MustCompile(`Bearer|whsec_|key-[ab]`).FindString(entry); leak != "" {
			t.Errorf("the audit event has a secret: %s", entry)
		}
	}
}

func (st settingsTest) flags(t *testing.T) {
	const name = "flags"
	for value, verb := range []string{"create", "alter"} {
		args := []string{st.kind, verb, name}
		for _, s := range st.samples {
			if flag := s.flags[value]; strings.HasPrefix(flag, "--") {
				args = append(args, flag)
			} else if flag != "" {
				must(t, "", st.kind, flag, name)
			}
		}
		mustAt(t, "", st.in.flags, args...)
		st.expect(t, name, value, "chronik "+st.kind+" "+verb, st.in.flags+", and "+st.in.client)
	}

	// No value of a flag restores a setting that is absent by default, so it needs a flag that removes it.
	st.send(t, http.MethodPut, "defaults", st.minimal())
	defaults, removed := st.get(t, "defaults"), map[string]bool{}
	st.send(t, http.MethodPatch, name, st.body(firstValue))
	for _, s := range st.samples {
		if field := topField(s.name); defaults[field] == nil && !removed[field] {
			removed[field] = true
			mustAt(t, "", st.in.removal+" (a setting that is absent by default needs a flag that removes it)", st.kind, "alter", name, flagFor(field, false))
			if got := st.get(t, name)[field]; got != nil {
				t.Errorf("%s is %v after %s: see %s", field, got, flagFor(field, false), st.in.removal)
			}
		}
	}
}

func (st settingsTest) describe(t *testing.T) {
	const name = "describe"
	var texts [2]string
	for value, method := range []string{http.MethodPut, http.MethodPatch} {
		st.send(t, method, name, st.body(value))
		texts[value] = must(t, "", st.kind, "describe", name)
		shown := parseDocument(t, must(t, "", st.kind, "describe", name, "--output", "json"))
		for _, s := range st.samples {
			if got := shown.get(s.name); !s.secret && !sameSetting(got, s.values[value]) {
				t.Errorf("%s is %v in the JSON output, want %v: see %s", s.name, got, s.values[value], st.in.client)
			}
		}
	}
	for _, s := range st.samples {
		line := regexp.MustCompile(`(?m)^` + s.label + ` .*`)
		if !s.secret && line.FindString(texts[firstValue]) == line.FindString(texts[secondValue]) {
			t.Errorf("describe has no line %q that shows %s: see %s", s.label, s.name, st.in.describe)
		}
	}
}

// apply starts with the second values, because a file can pause a resource but cannot resume it.
func (st settingsTest) apply(t *testing.T) {
	const name = "apply"
	apply := func(entry document) (plan string) {
		t.Helper()
		file := st.file(t, name, entry)
		plan = mustAt(t, file, st.in.decode, "apply", "-f", "-", "--allow-data-loss")
		if again := mustAt(t, file, st.in.plan, "apply", "-f", "-", "--dry-run"); !strings.Contains(again, "no changes") {
			t.Errorf("a second run still finds changes: see %s\n%s", st.in.plan, again)
		}
		return plan
	}
	apply(st.body(secondValue))
	st.expect(t, name, secondValue, "apply has created it", st.in.decode)
	plan := apply(st.body(firstValue))
	st.expect(t, name, firstValue, "apply has changed it", st.in.plan)
	for _, s := range st.samples {
		if !regexp.MustCompile(`\s` + regexp.QuoteMeta(s.name) + `[:.]`).MatchString(plan) {
			t.Errorf("the plan does not show the change of %s: see %s", s.name, st.in.export)
		}
	}

	required := func(s sample) bool { return s.required }
	apply(st.selection(firstValue, required))
	st.expectReset(t, name, "apply with a file that omits it", st.in.plan, func(s sample) bool { return !s.required })
	apply(st.minimal())
	st.expectReset(t, name, "apply with a file that omits its object", st.in.plan, func(s sample) bool {
		return s.required && !slices.Contains(st.needed, topField(s.name))
	})
}

func (st settingsTest) export(t *testing.T) {
	const name = "export"
	st.send(t, http.MethodPut, name, st.body(firstValue))
	entries, _ := parseDocument(t, must(t, "", "export", "--output", "json"))[st.kind+"s"].([]any)
	i := slices.IndexFunc(entries, func(entry any) bool { return entry.(map[string]any)["name"] == name })
	if i < 0 {
		t.Fatalf("the export omits the %s: %v", st.kind, entries)
	}
	entry := document(entries[i].(map[string]any))
	for _, s := range st.samples {
		switch variable := entry.get(s.name + "_env").(type) {
		case string:
			t.Setenv(variable, s.values[firstValue].(string))
		case map[string]any:
			for header, value := range s.values[firstValue].(map[string]string) {
				t.Setenv(fmt.Sprint(variable[header]), value)
			}
		default:
			if entry.get(s.name) == nil {
				t.Errorf("the export omits %s: see %s", s.name, st.in.export)
			}
		}
	}
	entry["name"] = "copy"
	mustAt(t, jsonText(t, document{st.kind + "s": []any{entry}}), st.in.decode, "apply", "-f", "-")
	st.expect(t, "copy", firstValue, "the export is applied", st.in.export)
}

// console only looks for the names in the scripts. The tests in test/browser run them.
func (st settingsTest) console(t *testing.T) {
	read := func(file string) string {
		script, err := os.ReadFile("../../web/" + file)
		if err != nil {
			t.Fatal(err)
		}
		return string(script)
	}
	// A parser, such as lock_ms: [['lock'], …], names the inputs that it reads.
	form := "static/" + st.kind + "s/form.js"
	for _, parser := range regexp.MustCompile(`(\w+): \[\[('\w+')`).FindAllStringSubmatch(read(st.in.form), -1) {
		if !strings.Contains(read(form), parser[2]) {
			t.Errorf("the console has no input %s for %s: see web/%s", parser[2], parser[1], form)
		}
	}
	for _, file := range []string{st.in.form, st.in.detail, "typecheck/api.d.ts"} {
		script := read(file)
		for _, s := range st.samples {
			// Other scripts handle the parts of a record and of a rate limit, and the status.
			name := s.audit[strings.LastIndex(s.audit, ".")+1:]
			hidden := file != st.in.form && (s.secret || s.label == "status")
			if !hidden && !regexp.MustCompile(`\b`+name+`\b`).MatchString(script) {
				t.Errorf("the console lacks %s: see web/%s", s.name, file)
			}
		}
	}
}

func (st settingsTest) selection(value int, selected func(sample) bool) document {
	body := document{}
	for _, s := range st.samples {
		if selected(s) {
			body.set(s.name, s.values[value])
		}
	}
	return body
}

func (st settingsTest) body(value int) document {
	return st.selection(value, func(sample) bool { return true })
}

func (st settingsTest) minimal() document {
	return st.selection(firstValue, func(s sample) bool { return s.required && slices.Contains(st.needed, topField(s.name)) })
}

// file returns a manifest with one entry. It moves the secrets to variables, because a file cannot have them.
func (st settingsTest) file(t *testing.T, name string, entry document) string {
	entry["name"] = name
	for _, s := range st.samples {
		if value, isText := entry.get(s.name).(string); s.secret && isText {
			variable := strings.ToUpper(wordsOf(s.name, "_"))
			t.Setenv(variable, value)
			entry.set(s.name, nil)
			entry.set(s.name+"_env", variable)
		}
	}
	return jsonText(t, document{st.kind + "s": []any{entry}})
}

func (st settingsTest) send(t *testing.T, method, name string, body any) (response document) {
	t.Helper()
	if err := st.api.Call(t.Context(), method, client.Path(st.kind+"s", name), body, &response); err != nil {
		t.Fatalf("%s: %v: see %s", method, err, st.in.input)
	}
	return response
}

func (st settingsTest) get(t *testing.T, name string) document {
	t.Helper()
	return st.send(t, http.MethodGet, name, nil)
}

// has reports whether a resource has a sample's value. A node compares a secret, which current lacks.
func (st settingsTest) has(t *testing.T, current document, s sample, value int) bool {
	t.Helper()
	if !s.secret {
		return sameSetting(current.get(s.name), s.values[value])
	}
	trial := document{"validate_only": true}
	trial.set(s.name, s.values[value])
	return current[topField(s.name)] != nil && st.send(t, http.MethodPatch, current["name"].(string), trial)["changed_secrets"] == nil
}

func (st settingsTest) expect(t *testing.T, name string, value int, after, place string) {
	t.Helper()
	current := st.get(t, name)
	for _, s := range st.samples {
		if !st.has(t, current, s, value) {
			t.Errorf("%s is %v after %s, want %v: see %s", s.name, current.get(s.name), after, s.values[value], place)
		}
	}
}

// expectReset checks that the selected settings no longer have their first values.
func (st settingsTest) expectReset(t *testing.T, name, after, place string, selected func(sample) bool) {
	t.Helper()
	current := st.get(t, name)
	for _, s := range st.samples {
		if selected(s) && !s.kept && st.has(t, current, s, firstValue) {
			t.Errorf("%s is still %v after %s: see %s", s.name, s.values[firstValue], after, place)
		}
	}
}

// mustAt is must with the place to look after a failure. It returns stdout and stderr.
func mustAt(t *testing.T, in, place string, args ...string) string {
	t.Helper()
	got := chronik(t, in, args...)
	if got.code != exitOK {
		t.Fatalf("chronik %s %s failed: see %s\n%s", args[0], args[1], place, got.err)
	}
	return got.out + got.err
}

// sameSetting compares a decoded value with a sample's. A response may omit false, and add the default encoding of a header.
func sameSetting(got, want any) bool {
	a, _ := json.Marshal(got)
	b, _ := json.Marshal(want)
	return strings.ReplaceAll(string(a), `"encoding":"utf8",`, "") == string(b) || got == nil && want == false
}

func topField(name string) string {
	field, _, _ := strings.Cut(name, ".")
	return field
}

// document is a JSON object whose fields are named by paths such as push.url.
type document map[string]any

func (d document) get(path string) any {
	if field, rest, nested := strings.Cut(path, "."); nested {
		inner, _ := d[field].(map[string]any)
		return document(inner).get(rest)
	}
	return d[path]
}

func (d document) set(path string, value any) {
	field, rest, nested := strings.Cut(path, ".")
	if !nested {
		d[path] = value
		return
	}
	if d[field] == nil {
		d[field] = map[string]any{}
	}
	document(d[field].(map[string]any)).set(rest, value)
}

func parseDocument(t *testing.T, text string) (d document) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return d
}

func jsonText(t *testing.T, d document) string {
	t.Helper()
	text, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
