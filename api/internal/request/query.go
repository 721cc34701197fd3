package request

import (
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
)

// Params receives the query parameters of one operation.
type Params interface {
	// Names lists the parameters that the operation knows, at most 32.
	Names() []string
	// Set receives a parameter's decoded value, at most once for each name.
	Set(name, value string) error
}

// HeaderParam is the only query parameter that may be repeated.
const HeaderParam = "header"

// HeaderParams is implemented by Params that accept HeaderParam.
type HeaderParams interface{ AddHeader(value string) error }

// Hinter is implemented by Params that can explain an unknown parameter. Hint returns "" if it has no explanation.
type Hinter interface{ Hint(name string) string }

// ParseQuery passes each parameter of a raw query to params. It rejects unknown and repeated parameters and
// invalid percent-encoding. It builds no url.Values, so an empty query, the most frequent one, costs nothing.
func ParseQuery(raw string, params Params) error {
	var seen uint32
	for raw != "" {
		var pair string
		pair, raw, _ = strings.Cut(raw, "&")
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		name, err := unescapeQuery(name)
		if err != nil {
			return problem.Errorf(problem.CodeInvalidParameter, "the query has invalid percent-encoding: %s", problem.Quote(pair))
		}
		known := params.Names()
		i := slices.Index(known, name)
		if i < 0 {
			return unknownParameter(name, params)
		}
		headers, repeatable := params.(HeaderParams)
		repeatable = repeatable && name == HeaderParam
		if seen&(1<<i) != 0 && !repeatable {
			return problem.InvalidParameter(name, "is given twice")
		}
		seen |= 1 << i
		if value, err = unescapeQuery(value); err != nil {
			return problem.InvalidParameter(name, "invalid percent-encoding")
		}
		if repeatable {
			err = headers.AddHeader(value)
		} else {
			err = params.Set(name, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unescapeQuery is url.QueryUnescape with a fast path for text without escapes.
func unescapeQuery(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	return url.QueryUnescape(s)
}

func unknownParameter(name string, params Params) error {
	known, hint := params.Names(), ""
	if h, ok := params.(Hinter); ok {
		hint = h.Hint(name)
	}
	detail := problem.Clip(name) + ": unknown query parameter"
	switch {
	case hint != "":
		detail += "; " + hint
	case len(known) == 0:
		detail += "; this operation takes none"
	default:
		detail += suggest.Name(name, known)
	}
	return &problem.Error{Code: problem.CodeUnknownParameter, Detail: detail, Members: problem.Members{Parameter: problem.Clip(name)}}
}

// KnownParams is a Params that checks the names and discards the values.
type KnownParams []string

func (k KnownParams) Names() []string { return k }

func (k KnownParams) Set(string, string) error { return nil }
