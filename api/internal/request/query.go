package request

import (
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
)

// Params takes the query parameters of one operation.
type Params interface {
	// Names lists the parameters that the operation knows, at most 32.
	Names() []string
	// Set takes a parameter's decoded value. Each comes at most once.
	Set(name, value string) error
}

// HeaderParam is the only query parameter that may be repeated.
const HeaderParam = "header"

// HeaderParams is a sink that takes the only repeatable parameter, header.
type HeaderParams interface{ AddHeader(value string) error }

// Hinter is a sink that knows what else a parameter may have been meant
// for; empty: nothing.
type Hinter interface{ Hint(name string) string }

// ParseQuery hands each parameter of a raw query to sink. It refuses unknown
// parameters, repeated ones and bad percent-encoding. An empty query, the most
// frequent one, costs nothing: no url.Values is ever made.
func ParseQuery(raw string, sink Params) error {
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
			return problem.New(problem.CodeInvalidParameter, "the query has invalid percent-encoding: %s", problem.Quote(pair))
		}
		known := sink.Names()
		i := slices.Index(known, name)
		if i < 0 {
			return unknownParameter(name, sink)
		}
		headers, repeatable := sink.(HeaderParams)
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
			err = sink.Set(name, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unescapeQuery is url.QueryUnescape, free where nothing is escaped.
func unescapeQuery(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	return url.QueryUnescape(s)
}

func unknownParameter(name string, sink Params) error {
	known, hint := sink.Names(), ""
	if h, ok := sink.(Hinter); ok {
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

// NoParams is the sink of an operation without query parameters.
type NoParams struct{}

func (NoParams) Names() []string { return nil }

func (NoParams) Set(string, string) error { return nil }

// KnownParams is a sink that only has ParseQuery check the names.
type KnownParams []string

func (k KnownParams) Names() []string { return k }

func (k KnownParams) Set(string, string) error { return nil }
