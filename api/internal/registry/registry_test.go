package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
)

func parseRequest(body string) (schema.Request, error) {
	var j requestJSON
	if err := decodeBody([]byte(body), &j); err != nil {
		return schema.Request{}, err
	}
	return j.parse()
}

func TestRequestSpellings(t *testing.T) {
	for _, body := range []string{
		`{"schema":"x"}`,
		"\ufeff {\r\n\"schema\": \"\\u0078\"}\r\n",
		`{"schema":"x","schemaType":"avro","references":[],"id":-1,"version":0,"unknown":[{}]}`,
		`{"schema":"x","schemaType":null,"references":null,"id":null,"version":"-1","guid":null}`,
	} {
		have, err := parseRequest(body)
		if want := (schema.Request{Definition: schema.Definition{Type: schema.Avro, Text: "x"}}); err != nil || !reflect.DeepEqual(have, want) {
			t.Errorf("%s: %+v, %v", body, have, err)
		}
	}
}

func TestInvalidRequestsNameTheCause(t *testing.T) {
	const ref = `{"name":"a","subject":"a","version":1}`
	for _, c := range []struct{ body, want string }{
		{"", "is empty"},
		{"{}{}", "at byte 3"},
		{"[]", "must be a JSON object"},
		{"{\"schema\":\"\xe4\"}", "not valid UTF-8"},
		{`{"schema":{"type":"int"}}`, "must be a string"},
		{`{"schemaType":1}`, `"schemaType" cannot be a JSON number`},
		{`{"id":1.5}`, "id 1.5 is invalid"},
		{`{"version":-2}`, "version -2 is invalid"},
		{`{"id":1,"guid":"x"}`, "not a UUID"},
		{`{"references":{}}`, "must be an array"},
		{`{"references":[` + ref + `,{}]}`, "references[1] must be"},
		{`{"references":[{"name":"a","subject":":.ctx:a","version":1}]}`, "contexts are not supported"},
		{`{"references":[` + strings.Repeat(ref+",", schema.MaxReferences) + ref + `]}`, "more than 1000 references"},
	} {
		if _, err := parseRequest(c.body); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80s: %v, want %s", c.body, err, c.want)
		}
	}
}

func TestServerErrorsStateTheOutcome(t *testing.T) {
	for _, c := range []struct {
		err          error
		status, code int
		suffix       string
	}{
		{server.ErrUnavailable, 503, 50003, "; nothing was applied"},
		{server.ErrOutcomeUnknown, 504, 50002, "; the change may have been applied"},
		{errors.New("private"), 500, 50001, "; the change may have been applied"},
	} {
		w := httptest.NewRecorder()
		WriteError(w, httptest.NewRequest(http.MethodPut, "/registry/config", nil), c.err)
		var e errorJSON
		err := json.Unmarshal(w.Body.Bytes(), &e)
		if err != nil || w.Code != c.status || e.Code != c.code || !strings.HasSuffix(e.Message, c.suffix) ||
			strings.Contains(e.Message, "private") {
			t.Errorf("%v: %d %s", c.err, w.Code, w.Body)
		}
	}
}

func TestPage(t *testing.T) {
	for window, want := range map[[2]int]string{
		{0, 0}: "[1 2 3]", {-1, 2}: "[1 2]", {1, 1}: "[2]", {2, -1}: "[3]", {1, 0}: "[2 3]", {9, 1}: "[]",
	} {
		if have := fmt.Sprint(slices.Collect(page(slices.Values([]int{1, 2, 3}), window[0], window[1]))); have != want {
			t.Errorf("offset and limit %v: %s, want %s", window, have, want)
		}
	}
}

func TestLongListsAreStreamed(t *testing.T) {
	items := slices.Repeat([]string{strings.Repeat("x", 1000)}, 1000)
	w := httptest.NewRecorder()
	var have []string
	if err := errors.Join(respondList(&call{w: w}, items), json.Unmarshal(w.Body.Bytes(), &have)); err != nil || !slices.Equal(have, items) {
		t.Errorf("%d items, %v", len(have), err)
	}
	defer func() {
		if p := recover(); p != http.ErrAbortHandler {
			t.Errorf("a failure after the first chunk ended with %v", p)
		}
	}()
	w = httptest.NewRecorder()
	_ = streamList(&call{w: w}, slices.Values(items), func(item string) (string, error) {
		if w.Body.Len() > 0 {
			return "", errors.New("corrupt")
		}
		return item, nil
	})
}

func TestEveryRouteIsDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/REGISTRY-API.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, rt := range routes() {
		if !strings.Contains(string(text), "`"+rt.name+"`") {
			t.Errorf("REGISTRY-API.md lacks %s", rt.name)
		}
	}
}

func FuzzRequest(f *testing.F) {
	f.Add("contexts/./subjects/a%2Fb?deleted=True", `{"schema":"x","id":1,"references":[{"name":"a","subject":"a","version":-1}]}`)
	f.Add("config/:.:?limit=1", `{"compatibility":"FULL","normalize":"true","alias":[]}`)
	f.Fuzz(func(t *testing.T, target, body string) {
		if u, err := url.ParseRequestURI(Prefix + "/" + target); err == nil {
			if path, _ := splitPath(u); slices.Contains(path, "") { // an empty subject would mean the global settings
				t.Errorf("path %q", path)
			}
			_, _ = parseQuery(u.RawQuery)
		}
		if q, err := parseRequest(body); err == nil && (q.ID < 0 || q.Version < 0 || len(q.References) > schema.MaxReferences) {
			t.Errorf("request %+v", q)
		}
		var fields map[string]json.RawMessage
		if decodeBody([]byte(body), &fields) == nil {
			config, _ := parseConfig(fields)
			if _, err := json.Marshal(configJSON(config, levelInConfig)); err != nil {
				t.Error(err)
			}
		}
	})
}

// countingStore is a single node's store, which counts the requests to its controller.
type countingStore struct {
	entries []meta.Entry
	syncs   int
	syncErr error
}

func (s *countingStore) Revision() uint64              { return uint64(len(s.entries)) }
func (s *countingStore) Changes() ([]meta.Entry, bool) { return s.entries, true }
func (s *countingStore) Sync(context.Context) error    { s.syncs++; return s.syncErr }

func (s *countingStore) Commit(_ context.Context, _ uint64, changes []meta.EntryChange) error {
	for _, c := range changes {
		s.entries = append(s.entries, meta.Entry{Key: c.Key, Value: c.Value})
	}
	return nil
}

func TestReadsThatCanChangeAskTheController(t *testing.T) {
	for name, want := range map[string]int{
		"/schemas/ids/{id}": 0, "/schemas/ids/{id}/subjects": 1, "/schemas": 1, "/subjects": 1, "/config": 1, "/mode": 1,
		"/subjects/{subject}/versions": 1, "/subjects/{subject}/versions/{version}": 1,
	} {
		store := &countingStore{}
		d := &Deps{Schemas: schema.New(store), Authz: &authz.Authorizer{}}
		if _, err := d.Schemas.Register(t.Context(), schema.Request{Subject: "s", Definition: schema.Definition{Text: `"int"`}}); err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle(name, routes()[slices.IndexFunc(routes(), func(rt route) bool { return rt.name == "GET "+name })].bind(d))
		path := strings.NewReplacer("{id}", "1", "{subject}", "s", "{version}", "latest").Replace(name)
		for _, err := range []error{nil, errors.New("no controller")} {
			store.syncs, store.syncErr = 0, err
			w := httptest.NewRecorder()
			if mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil)); w.Code != http.StatusOK || store.syncs != want {
				t.Errorf("%s with %v: %d after %d syncs", path, err, w.Code, store.syncs)
			}
		}
	}
}
