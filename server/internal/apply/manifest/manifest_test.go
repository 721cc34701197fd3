package manifest

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

const canary = "canary-password"

func environment(stdin string) Environment {
	return Environment{
		Stdin:  strings.NewReader(stdin),
		Getenv: func(name string) string { return map[string]string{"SET": canary + "\r\n", "SHORT": "canary"}[name] },
		ReadSecret: func(_, path string) (string, error) {
			if filepath.Base(path) != "password" {
				return "", fs.ErrNotExist
			}
			return canary, nil
		},
	}
}

func load(text string) (*Manifest, error) { return Load([]string{"-"}, environment(text)) }

func normalized(t *testing.T, text string) string {
	t.Helper()
	m, err := load(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	out, err := m.YAML()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func inUTF16(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = binary.LittleEndian.AppendUint16(out, unit)
	}
	return string(out)
}

func TestSpellingsOfOneFile(t *testing.T) {
	const clean = "topics:\n  - name: a\n    configs:\n      retention.ms: 7d\n  - name: b\n    partitions: 2\n"
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	for name, text := range map[string]string{
		"clean": clean, "BOM and CRLF": "\ufeff" + crlf, "UTF-16": inUTF16("\ufeff" + crlf), "CR": strings.ReplaceAll(clean, "\n", "\r"),
		"documents": "---\ntopics: [{name: a, configs: {retention.ms: 1w}}]\n---\n# none\n---\n\ufefftopics: [{name: b, partitions: '2'}]\n",
		"JSON":      "{\n\t\"topics\": [{\"name\": \"\\u0061\", \"configs\": {\"retention.ms\": 604800000}}]\n}\n" + `{"topics":[{"name":"b","partitions":2}]}`,
		"template":  "topics: [{name: a, partitions: null, configs: {retention.ms: 6.048e+08}}, {name: b, partitions: 2, configs: }]\nusers:\n",
		"merges": "x-a: &a {retention.ms: 604_800_000}\nx-b: &b {retention.ms: 1h}\nx-t: &t {name: z, partitions: 2}\n" +
			"topics: [{name: a, configs: {<<: [*a, *b]}}, {<<: *t, name: b}]",
	} {
		if got := normalized(t, text); got != clean {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestNamesStayText(t *testing.T) {
	for _, name := range strings.Fields("007 1e3 no null NULL 2027-01-01 0x10 1_000 true 1.50 .inf 7d") {
		text := fmt.Sprintf("topics: [{name: %s}]\nqueues: [{name: %[1]s, topics: [%[1]s]}]", name)
		for _, text := range []string{text, normalized(t, text)} {
			m, err := load(text)
			if err != nil || m.Topics[0].Name != name || m.Queues[0].Name != name || m.Queues[0].Spec.Topics[0] != name {
				t.Errorf("%s: %+v, %v", text, m, err)
			}
		}
	}
	m, err := load(`{"queues": [{"name": "\ud83d\ude00\/", "topics": ["a"], "dead_letter_topic": null}]}`)
	if err != nil || m.Queues[0].Name != "😀/" {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestErrors(t *testing.T) {
	const hook = "queues: [{name: q, topics: [a], push: {url: 'http://example.com', "
	bomb := "x-0: &a0 [a, a, a, a, a, a, a, a]\n"
	for i := 1; i < 12; i++ {
		bomb += fmt.Sprintf("x-%d: &a%[1]d [%s]\n", i, strings.Repeat(fmt.Sprintf("*a%d, ", i-1), 8))
	}
	for _, tc := range []struct{ text, want string }{
		{"", "stdin has no document"},
		{"# nothing\n---\n", "stdin has no document"},
		{"- name: a", "stdin:1: a document must be a mapping"},
		{"\ntopcis: []", `stdin:2: a document has no field "topcis"; the closest known name is "topics"`},
		{"topics:\n  name: a", "stdin:2: topics must be a list"},
		{"topics: []\ntopics: []", `stdin:2: "topics" appears twice`},
		{"topics:\n- name: a\n  partitons: 1", `stdin:3: a topic has no field "partitons"; the closest known name is "partitions"`},
		{"{\"topics\": [\n{\"name\": \"a\",\n\"partitions\": 0}]}", `stdin:3: partitions is "0"`},
		{"topics:\n- name: a\n  configs:\n    retention.hours: 1", `stdin:4: invalid config: unknown config "retention.hours"; the closest known config is "retention.ms"`},
		{"topics: [{name: a, configs: {retention.ms: 1.000}}]", "retention.ms"},
		{"topics: [{name: a, configs: {chronik.mirror: m}}]", "only a mirror"},
		{"topics: [{name: a b}]", "stdin:1: invalid topic"},
		{"topics:\n- name: a\n---\ntopics:\n- name: a", "stdin:5: topic a is already declared at stdin:2"},
		{"topics:\n\t- name: a", "stdin:2: invalid YAML or JSON: found character that cannot start any token; indent with spaces"},
		{"schedules:\n- name: s\n  cron: */5 * * * *", "put quotes around"},
		{"users:\n- name: u\n  password: *canary", "stdin:3: invalid YAML or JSON: an alias has no anchor"},
		{"topics: [{name: !Ref a}]", "tags are not supported"},
		{"topics: [{name: {{ .Name }}}]", "render it first"},
		{"x-a: &a [*a]", "contains itself"},
		{bomb, "with their aliases expanded"},
		{strings.Repeat(" ", maxFileBytes+1), "larger than 16 MiB"},
		{"topics: [{name: \xff\xfe}]", "stdin"},
		{"queues: [{name: q}]", "needs the field topics"},
		{"queues: [{name: q, topics: [a], lock_ms: 30}]", "lock_ms is 30: expected 100 to"},
		{"queues: [{name: q, topics: [a], lock_ms: 9223372036854775807}]", "use milliseconds"},
		{"queues: [{name: q, topics: [a], where: 'json.'}]", "where"},
		{"queues: [{name: q, topics: [a], from: now}]", `from is "now"`},
		{hook + "x-api-key: a}}]", `push has no field "x-api-key"`},
		{hook + "authorization: canary}}]", "use authorization_file or authorization_env"},
		{"queues: [{name: q, topics: [a], dead_letter_topic: }]", "dead_letter_topic is empty"},
		{"topics: [{name: a, partitions: 20000}]", "use 1 to 10000"},
		{hook + "secret_env: SET}}]", "must be whsec_"},
		{hook + "headers: {a: b}, headers_env: {A: SET}}}]", "appears twice"},
		{"schedules:\n- name: s\n  cron: '@daily'\n  topic: a\n  timezone: Europe/Berln\n  record: {value: a}", "stdin:5: timezone: unknown time zone"},
		{"schedules: [{name: s, cron: '@daily', topic: a, record: {}}]", "either value or json"},
		{"schemas: [{subject: s}]", "either schema or schema_file"},
		{"schemas: [{compatibility: FULL}]", "needs the field subject"},
		{"users: [{name: u, password: canary}]", "use password_file or password_env"},
		{"users: [{name: u, password_env: canary-password}]", "must be the name of a variable"},
		{"users: [{name: u, password_env: UNSET}]", "the variable UNSET must be set"},
		{"users: [{name: u, password_file: missing}]", "does not exist"},
		{"users: [{name: u, password_env: SHORT}]", "12 to 256"},
		{"users: [{name: u, password_env: SET, password_file: password}]", "several sources"},
		{"acls: [{principal: 'User:u', operation: Read, type: Topic, name: a*}]", "pattern: prefixed"},
		{"acls: [{principal: u, operation: Read, type: Topic, name: a}]", "neither User:NAME nor Role:NAME"},
		{"quotas: [{user: null, client_id: c}]", "put quotes around it"},
		{"quotas: [{user: u, limits: {producer_rate: 1}}]", `closest known name is "producer_byte_rate"`},
	} {
		if _, err := load(tc.text); err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%.200q: got %v, want %q", tc.text, err, tc.want)
		}
	}
}

func TestDirectoryOfAConfigMap(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{
		"a.yaml": "schemas: [{subject: s, schema_file: order.json}]\nusers: [{name: u, password_file: password}]", "order.json": `{"type": "object"}`,
		"more/b.YML": "topics: [{name: b}]", "empty.yaml": "", "README.md": "# text",
	}
	links := map[string]string{"..data": "..2027_01_01", "again.yaml": "a.yaml", "loop": "."}
	for name, text := range files {
		path := filepath.Join(dir, "..2027_01_01", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		top, _, _ := strings.Cut(name, "/")
		links[top] = "..data/" + top
	}
	for name, target := range links {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	m, err := Load([]string{dir, filepath.Join(dir, "a.yaml")}, environment(""))
	if err != nil || len(m.Topics) != 1 || len(m.Subjects) != 1 || m.Subjects[0].Versions[0].Type != "JSON" || m.Users[0].Password.Value != canary {
		t.Errorf("%+v, %v", m, err)
	}
	if _, err := Load([]string{dir, t.TempDir()}, environment("")); err == nil || !strings.Contains(err.Error(), "has no document") {
		t.Errorf("an empty directory: %v", err)
	}
}

// FuzzDecode checks that whatever is accepted can be written in both syntaxes and read again unchanged.
func FuzzDecode(f *testing.F) {
	everything, err := os.ReadFile("../../../chronik/testdata/everything.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(everything))
	f.Add(`{"schedules": [{"name": "<<", "cron": "@daily", "topic": "y", "record": {"value": " a\n\tb\u0085\n\n", "key": "a\n b\n"}}]}`)
	f.Add("x-a: &a {name: ~}\nqueues: [{<<: *a, topics: a, dead_letter_topic: b}]")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "_file") || strings.Contains(text, `\x`) {
			return // it could name any file
		}
		m, err := load(text)
		if err != nil {
			return
		}
		first, err := m.YAML()
		if err != nil {
			t.Fatal(err)
		}
		asJSON, err := m.JSON()
		if err != nil {
			t.Fatal(err)
		}
		for _, written := range [][]byte{first, asJSON} {
			if second := normalized(t, string(written)); second != string(first) {
				t.Errorf("%s\nbecomes\n%s", written, second)
			}
		}
	})
}
