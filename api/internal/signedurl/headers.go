package signedurl

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// The fixed parameters that name request headers. They are not claims, because a node of 0.4.0 would ignore those.
const (
	keepParam        = "keep_headers"
	idempotencyParam = "idempotency_header"
)

const (
	maxKeptHeaders = 16
	maxHeaderName  = 64
)

// KeepHeaders makes a write store some request headers, and use one more as its idempotency key unless that is nil.
func (s *Scope) KeepHeaders(names []string, idempotency *string) error {
	if len(names) > maxKeptHeaders {
		return problem.InvalidField(keepParam, "expected at most %d names, got %d", maxKeptHeaders, len(names))
	}
	var kept []string
	for _, text := range names {
		name, err := s.headerName(keepParam, text)
		if err != nil {
			return err
		}
		kept = append(kept, name)
	}
	if idempotency != nil {
		name, err := s.headerName(idempotencyParam, *idempotency)
		if err != nil {
			return err
		}
		s.Fixed.Set(idempotencyParam, name)
		kept = append(kept, name)
	}
	if len(kept) > 0 {
		slices.Sort(kept)
		s.Fixed.Set(keepParam, strings.Join(slices.Compact(kept), ","))
	}
	return nil
}

func (s *Scope) headerName(field, text string) (string, error) {
	var reason string
	name := strings.ToLower(strings.TrimSpace(text))
	switch {
	case !s.Write:
		reason = "applies only to write"
	case len(name) > maxHeaderName || !httpguts.ValidHeaderFieldName(name) || strings.Contains(name, "*"):
		reason = fmt.Sprintf("expected one header name of at most %d bytes, such as X-GitHub-Event, got %s", maxHeaderName, problem.Quote(text))
	case slices.Contains([]string{"authorization", "proxy-authorization", "cookie"}, name):
		reason = name + " has credentials, which every reader of the topic would see; omit it"
	case slices.Contains([]string{"host", "connection", "expect", "content-encoding", "content-length", "transfer-encoding"}, name):
		reason = name + " describes the HTTP transfer, not the record; omit it"
	case name == "content-type":
		reason = "content-type is stored anyway; omit it"
	case strings.HasPrefix(name, "chronik-"):
		reason = "names that begin with chronik- are reserved; omit " + name
	default:
		return name, nil
	}
	return "", problem.InvalidField(field, "%s", reason)
}

type keptKey struct{}

// KeptHeaders returns the record headers that Restrict has taken from a request.
func KeptHeaders(r *http.Request) []record.HeaderKV {
	kept, _ := r.Context().Value(keptKey{}).([]record.HeaderKV)
	return kept
}

// takeHeaders applies the parameters that name request headers, and removes them from a verified query.
func takeHeaders(r *http.Request, query url.Values) error {
	if !query.Has(keepParam) {
		return nil
	}
	var kept []record.HeaderKV
	for name := range strings.SplitSeq(query.Get(keepParam), ",") {
		for _, value := range r.Header.Values(name) {
			kept = append(kept, record.HeaderKV{Key: name, Value: []byte(value)})
		}
	}
	*r = *r.WithContext(context.WithValue(r.Context(), keptKey{}, kept))
	if name := query.Get(idempotencyParam); name != "" {
		v := r.Header.Values(name)
		if len(v) != 1 || v[0] == "" || len(v[0]) > partition.MaxIdempotencyKey {
			return problem.InvalidParameter(name, "the signed URL requires this header once, with 1 to %d bytes", partition.MaxIdempotencyKey)
		}
		r.Header.Set("Idempotency-Key", v[0])
	}
	query.Del(keepParam)
	query.Del(idempotencyParam)
	return nil
}
