package schemasync_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/schema"
)

// memoryStore is the metadata log of one node. Its revision counts the writes.
type memoryStore struct {
	writes  uint64
	pending []meta.Entry
	entries map[string][]byte
	old     bool
}

func newLocal() (*schema.Registry, *memoryStore) {
	s := &memoryStore{entries: map[string][]byte{}}
	return schema.New(s), s
}

func (s *memoryStore) Revision() uint64           { return s.writes }
func (s *memoryStore) Sync(context.Context) error { return nil }
func (s *memoryStore) Upgraded() bool             { return !s.old }

func (s *memoryStore) Changes() (entries []meta.Entry, all bool) {
	entries, s.pending = s.pending, nil
	return entries, false
}

func (s *memoryStore) Commit(_ context.Context, _ uint64, changes []meta.EntryChange) error {
	s.writes++
	for _, c := range changes {
		s.entries[c.Key] = c.Value
		s.pending = append(s.pending, meta.Entry{Space: server.SchemaSpace, Key: c.Key, Value: c.Value, Version: s.writes})
	}
	return nil
}

// restored returns a registry from a backup of the store.
func (s *memoryStore) restored(t *testing.T) *schema.Registry {
	t.Helper()
	var entries []server.Entry
	for key, value := range s.entries {
		entries = append(entries, server.Entry{Space: server.SchemaSpace, Key: key, Value: value, Version: 1})
	}
	check(t, schema.CheckBackup(entries))
	return schema.New(&memoryStore{writes: 1, pending: entries, entries: maps.Clone(s.entries)})
}

// product says which optional routes a mock has.
type product struct{ contexts, maxID, usesOfID, listing bool }

var confluent = product{contexts: true, maxID: true, usesOfID: true, listing: true}

// mock is another product's registry. It pages only the list of all versions, and has no modes.
type mock struct {
	product
	mu       sync.Mutex
	subjects map[string][]client.SchemaVersion
	byID     map[int32]client.Schema
	levels   map[string]string
	lastID   int32
	requests int
	failFrom int // the number of the first request that is rejected, or 0
}

func newMock(p product) *mock {
	return &mock{product: p, subjects: map[string][]client.SchemaVersion{}, byID: map[int32]client.Schema{}, levels: map[string]string{"": "BACKWARD"}}
}

func fixed(size int32) string { return fmt.Sprintf(`{"type": "fixed", "name": "F", "size": %d}`, size) }

// add appends a version with the schema fixed(id).
func (m *mock) add(subject string, id int32) {
	m.addSchema(subject, id, client.Schema{Text: fixed(id)})
}

func (m *mock) addSchema(subject string, id int32, s client.Schema) {
	m.subjects[subject] = append(m.subjects[subject], client.SchemaVersion{Version: int32(len(m.subjects[subject]) + 1), ID: id, Schema: s})
	m.byID[id], m.lastID = s, max(m.lastID, id)
}

// handlerTransport saves the sockets, which would dominate the tests with many versions.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func (m *mock) source() schemasync.Source {
	mux := http.NewServeMux()
	route := func(path string, respond func(r *http.Request) (body any, found bool)) {
		mux.HandleFunc("GET /api"+path, func(w http.ResponseWriter, r *http.Request) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.requests++
			switch body, found := respond(r); {
			case m.failFrom > 0 && m.requests >= m.failFrom:
				w.WriteHeader(http.StatusUnauthorized)
			case found:
				_ = json.NewEncoder(w).Encode(body)
			default:
				http.Error(w, `{"error_code":40401,"message":"Not found"}`, http.StatusNotFound)
			}
		})
	}
	numbers := func(r *http.Request, subject string) (list []int32) {
		for _, v := range m.subjects[subject] {
			if !v.Deleted || r.URL.Query().Has("deleted") {
				list = append(list, v.Version)
			}
		}
		return list
	}
	number := func(r *http.Request) int32 { n, _ := strconv.Atoi(r.PathValue("n")); return int32(n) }
	route("/contexts", func(*http.Request) (any, bool) { return []string{"."}, m.contexts })
	route("/subjects", func(r *http.Request) (any, bool) {
		return slices.DeleteFunc(slices.AppendSeq([]string{}, maps.Keys(m.subjects)), func(s string) bool { return numbers(r, s) == nil }), true
	})
	route("/subjects/{s}/versions", func(r *http.Request) (any, bool) { list := numbers(r, r.PathValue("s")); return list, list != nil })
	route("/subjects/{s}/versions/{n}", func(r *http.Request) (any, bool) {
		for _, v := range m.subjects[r.PathValue("s")] {
			if v.Version == number(r) {
				return v, true
			}
		}
		return nil, false
	})
	config := func(r *http.Request) (any, bool) {
		level, ok := m.levels[r.PathValue("s")]
		return map[string]string{"compatibilityLevel": level}, ok
	}
	route("/schemas", func(r *http.Request) (any, bool) {
		var all []client.SchemaVersion
		for _, name := range slices.Sorted(maps.Keys(m.subjects)) {
			for _, v := range m.subjects[name] {
				if !v.Deleted || r.URL.Query().Get("deleted") == "true" {
					v.Subject, v.Deleted = name, false
					all = append(all, v)
				}
			}
		}
		offset, _ := strconv.Atoi(r.URL.Query().Get("offset"))
		return all[min(offset, len(all)):min(offset+200, len(all))], m.listing
	})
	route("/config", config)
	route("/config/{s}", config)
	route("/schemas/ids/{n}", func(r *http.Request) (any, bool) {
		s, ok := m.byID[number(r)]
		if m.maxID && r.URL.Query().Has("fetchMaxId") {
			return map[string]int32{"maxId": m.lastID}, ok
		}
		return s, ok
	})
	route("/schemas/ids/{n}/versions", func(r *http.Request) (any, bool) {
		var uses []client.SchemaVersion
		for name, versions := range m.subjects {
			if slices.ContainsFunc(versions, func(v client.SchemaVersion) bool { return v.ID == number(r) }) {
				uses = append(uses, client.SchemaVersion{Subject: name})
			}
		}
		return uses, m.usesOfID
	})
	return schemasync.Source{URL: "http://127.0.0.1/api/", Client: &http.Client{Transport: handlerTransport{mux}}}
}
