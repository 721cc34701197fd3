package signedurl

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
)

// Restrict checks that r stays within the URL's scope, and rewrites it as the ordinary request that the issuer would
// send. query is r's parsed query. The error says what the URL does not allow, unless it is a *problem.Error.
func (c *Claims) Restrict(r *http.Request, query url.Values) error {
	if !c.unchanged(r.URL.Path, query) {
		return errors.New("the signed URL was changed: keep its path and all of its parameters")
	}
	_, _, stream := request.StreamPath(r.URL.Path)
	if methods := c.methods(stream); !slices.Contains(methods, r.Method) {
		return fmt.Errorf("the signed URL allows only %s", strings.Join(methods, " and "))
	}
	query.Del(SignatureParam)
	query.Del(ExpiresParam)
	optional := c.optionalParams(stream)
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(c.Fixed, name) && !slices.Contains(optional, name) {
			return fmt.Errorf("the signed URL does not allow the parameter %s: omit it", problem.Quote(name))
		}
	}
	if err := takeHeaders(r, query); err != nil {
		return err
	}
	takeStatus(r, query)
	*r = *r.WithContext(telemetry.WithBaggage(r.Context(), "")) // it is stored only as a kept header
	r.URL.RawQuery = query.Encode()                             // so that the handler parses exactly what was checked
	return c.restrictHeaders(r.Header, stream)
}

func (c *Claims) methods(stream bool) []string {
	if c.Write && stream { // The protocol's clients connect with HEAD.
		return []string{http.MethodPost, http.MethodHead}
	}
	if c.Write {
		return []string{http.MethodPost}
	}
	return []string{http.MethodGet, http.MethodHead}
}

// optionalParams returns the parameters that the holder may add. None of them widens the scope.
func (c *Claims) optionalParams(stream bool) []string {
	if stream {
		return []string{"cursor", "live", "offset"}
	}
	keyed := slices.Contains(c.Fixed, "key")
	if c.Write {
		names := []string{"acks", "delay", "deliver_at", "header", "schema", "timestamp"}
		if !keyed { // a fixed key also selects the partition
			names = append(names, "key", "partition")
		}
		return names
	}
	names := []string{
		"bom", "clamp", "columns", "cursor", "end", "follow", "format", "from", "limit", "linearizable", "max_bytes", "min_bytes", "offset", "order",
		"strict", "tail", "timestamp", "topic_id", "until", "value", "wait",
	}
	if !keyed && !slices.Contains(c.Fixed, "where") { // the cost of a second filter could describe hidden records
		names = append(names, "key", "where")
	}
	return names
}

func (c *Claims) restrictHeaders(h http.Header, stream bool) error {
	// The holder must not choose the issuer's quota, or be redirected without the signature. Its own credentials do not count.
	for _, name := range [...]string{quota.ClientIDHeader, "Prefer", "Log-Hop", "Authorization", "Baggage"} {
		h.Del(name)
	}
	if h["Producer-Id"] != nil && !stream { // a higher epoch would fence the issuer's own producer; a stream keeps the two apart
		return errors.New("a signed URL does not allow Producer-Id: send an Idempotency-Key instead")
	}
	if h[logheader.Key] != nil && slices.Contains(c.Fixed, "key") {
		return errors.New("the signed URL sets the key: omit " + logheader.Key)
	}
	// Each URL has its own idempotency keys, so that a holder cannot suppress the writes of the issuer or of other holders.
	if v := h["Idempotency-Key"]; len(v) == 1 && v[0] != "" && len(v[0]) <= partition.MaxIdempotencyKey {
		sum := sha256.Sum256(slices.Concat(c.id, []byte(v[0])))
		h.Set("Idempotency-Key", base64.RawURLEncoding.EncodeToString(sum[:hashBytes]))
	}
	return nil
}
