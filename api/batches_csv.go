package api

import (
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/upload"
	"github.com/chroniklog/chronik/server"
)

const typeCSV, delimiterParam = "text/csv", "delimiter"

// checkCSVHeader rejects a body that is declared to have no header row (RFC 4180), whose first row would be lost.
func checkCSVHeader(r *http.Request) error {
	_, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil {
		return problem.InvalidParameter("Content-Type", "has a malformed parameter; send %s", typeCSV)
	}
	if header, ok := params["header"]; ok && !strings.EqualFold(header, "present") {
		return problem.InvalidParameter("Content-Type",
			"has header=%.32q, but the first row must name the columns; add such a row and omit the parameter", header)
	}
	return nil
}

// csvQuery is the query of a CSV upload: that of format=value, the delimiter, and the types, which package upload parses.
type csvQuery struct {
	*writeRequest
	delimiter server.CSVDelimiter
}

func (q *csvQuery) Names() []string {
	return append(slices.Clip(valueParams), delimiterParam, upload.InferTypesParam, upload.StringColumnsParam)
}

func (q *csvQuery) Set(name, value string) error {
	switch name {
	case upload.InferTypesParam, upload.StringColumnsParam:
	case delimiterParam:
		if err := q.delimiter.UnmarshalText([]byte(value)); err != nil {
			return problem.InvalidParameter(name, "%v", err)
		}
	default:
		return q.writeRequest.Set(name, value)
	}
	return nil
}
