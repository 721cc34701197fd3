package api

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/binread"
)

// ErasureHolders is a service that can have the records of an erased key.
type ErasureHolders interface {
	// ErasureHolders returns the places that may still have them. Any node can call it.
	ErasureHolders(context.Context, server.Topic, server.Erasure) ([]server.Holder, error)
}

type keyEraser interface {
	ErasureHolders
	EraseKey(ctx context.Context, topic string, key []byte, purge bool) (server.Erasure, error)
}

type erasureJSON struct {
	ID          string          `json:"id"`
	URL         string          `json:"url"`
	Topic       string          `json:"topic"`
	State       string          `json:"state"`
	RequestedAt time.Time       `json:"requested_at"`
	DueAt       time.Time       `json:"due_at"`
	Remaining   []server.Holder `json:"remaining"`
	Warnings    []string        `json:"warnings,omitempty"`
}

// eraseQuery is the query of DELETE …/records.
type eraseQuery struct {
	key      []byte
	purge    bool
	encoding write.Encoding
}

func (*eraseQuery) Names() []string { return []string{"key", "purge", write.KeySchemaParam} }

func (q *eraseQuery) Set(name, v string) (err error) {
	switch name {
	case "key":
		q.key = []byte(v)
	case "purge":
		q.purge, err = request.ParseBool(name, v)
	default:
		err = q.encoding.Set(name, v)
	}
	return err
}

// eraseKey erases all records of a key.
func (s *Server) eraseKey(w http.ResponseWriter, r *http.Request) error {
	var q eraseQuery
	if err := request.ParseQuery(r.URL.RawQuery, &q); err != nil {
		return err
	}
	if q.key == nil {
		return problem.InvalidParameter("key", "is required; to delete the records of all keys, use DELETE /v1/topics/{topic}/partitions/{partition}/records")
	}
	t, err := s.erasureTopic(r)
	if err != nil {
		return err
	}
	limits := s.broker.TopicLimits(t)
	to := write.Request{Topic: t, Limits: limits, Encoding: q.encoding, Schemas: s.newSchemas(r.Context(), w)}
	key, err := to.EncodeKey(q.key)
	if err != nil {
		return err
	}
	erasure, id, err := s.erase(w, r, t, key, q.purge)
	if err != nil {
		return err
	}
	var holders []server.Holder // asking each of them would make many erasures slow
	for _, number := range slices.Sorted(maps.Keys(erasure.Markers)) {
		holders = append(holders, server.Holder{Kind: "replica", Partition: &number, Detail: "the replicas have yet to rewrite their files"})
	}
	out := s.erasureJSON(t, id, erasure, holders)
	out.Warnings = s.keySchemaWarning(t.Name+"-key", q.encoding.Key != 0)
	if limits.Compacted {
		out.Warnings = append(out.Warnings, "an erasure writes no tombstone, so consumers that keep a copy of the values still have this key")
	}
	return response.WriteJSONStatus(w, http.StatusAccepted, out.URL, out)
}

// erase erases a key, and audits that.
func (s *Server) erase(w http.ResponseWriter, r *http.Request, t server.Topic, key []byte, purge bool) (e server.Erasure, id string, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	e, err = s.ext.eraser.EraseKey(ctx, t.Name, key, purge)
	id = erasureID(t.ID, e)
	s.authz.RecordChange(ctx, middleware.Identity(w), fmt.Sprintf("erase a key of topic %q: erasure %.200s", t.Name, id), err)
	return e, id, err
}

// keySchemaWarning reports that the topic may have other encodings of an erased key.
func (s *Server) keySchemaWarning(subject string, encoded bool) []string {
	versions := 0
	if s.schemas != nil {
		_ = s.schemas.View(func(c *schema.Catalog) error { // It fails only without such a subject.
			all, err := c.Versions(subject, true)
			versions = len(all)
			return err
		})
	}
	if versions == 0 || versions == 1 && encoded {
		return nil
	}
	return []string{fmt.Sprintf("each version of subject %s encodes a key differently, and only one form is erased; "+
		"repeat the request with the %s of every version that has written the key", subject, write.KeySchemaParam)}
}

// describeErasure names the places that may still have the records of an erasure.
func (s *Server) describeErasure(w http.ResponseWriter, r *http.Request) error {
	t, err := s.erasureTopic(r)
	if err != nil {
		return err
	}
	id, err := request.PathParam(r, "erasure")
	if err != nil {
		return err
	}
	erasure, ok := parseErasureID(t, id)
	if !ok {
		return problem.Errorf(problem.CodeNotFound, "topic %s has no erasure %s; use the url from the response to DELETE …/records", t.Name, problem.Quote(id))
	}
	var holders []server.Holder
	for _, service := range append([]ErasureHolders{s.ext.eraser}, s.holders...) {
		found, err := service.ErasureHolders(r.Context(), t, erasure)
		if err != nil {
			return err
		}
		holders = append(holders, found...)
	}
	w.Header().Set("Cache-Control", cacheNever)
	return response.WriteJSON(w, s.erasureJSON(t, id, erasure, holders))
}

func (s *Server) erasureTopic(r *http.Request) (server.Topic, error) {
	name, err := request.PathTopic(r)
	if err != nil {
		return server.Topic{}, err
	}
	if s.ext.eraser == nil {
		return server.Topic{}, problem.Errorf(problem.CodeNotFound, "this node does not erase keys")
	}
	return s.broker.Topic(name)
}

func (s *Server) erasureJSON(t server.Topic, id string, e server.Erasure, holders []server.Holder) erasureJSON {
	at := time.UnixMilli(e.Time.UnixMilli()).UTC()
	out := erasureJSON{
		ID: id, URL: topicPath(t.Name) + "/erasures/" + id, Topic: t.Name, State: "pending",
		RequestedAt: at, DueAt: at.Add(s.broker.TopicLimits(t).EraseLag), Remaining: holders,
	}
	if len(holders) == 0 {
		out.State, out.Remaining = "done", []server.Holder{}
	}
	return out
}

// An erasure's id is its whole state, in base64url: the purge flag, the first bytes of the topic's id, and then as
// varints the time, the number of markers, and the partition and the offset of each. With the flag first, no id begins
// with a hyphen, which a command line would take for an option.
const erasureTopicBytes = 4

func erasureID(topic server.TopicID, e server.Erasure) string {
	b := append([]byte{0}, topic[:erasureTopicBytes]...)
	if e.Purge {
		b[0] = 1
	}
	b = binary.AppendUvarint(binary.AppendVarint(b, e.Time.UnixMilli()), uint64(len(e.Markers)))
	for _, number := range slices.Sorted(maps.Keys(e.Markers)) {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(number)), uint64(e.Markers[number]))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func parseErasureID(t server.Topic, id string) (e server.Erasure, ok bool) {
	const maxMillis = 1 << 45 // JSON has no dates after the year 9999
	b, err := base64.RawURLEncoding.DecodeString(id)
	d := binread.New(b)
	purge := d.Bool()
	sameTopic := string(d.Take(erasureTopicBytes)) == string(t.ID[:erasureTopicBytes])
	e = server.Erasure{Purge: purge, Time: time.UnixMilli(d.VarintIn(0, maxMillis)), Markers: map[int32]int64{}}
	for range d.Count(2) {
		number := int32(d.UvarintMax(uint64(t.Partitions - 1)))
		e.Markers[number] = int64(d.UvarintMax(math.MaxInt64))
	}
	return e, err == nil && sameTopic && !d.Failed() && d.Len() == 0 && len(e.Markers) > 0
}
