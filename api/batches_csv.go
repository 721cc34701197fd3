package api

import (
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
)

const typeCSV, delimiterParam = "text/csv", "delimiter"

// csvQuery is the query of a CSV upload: that of format=value, and the delimiter.
type csvQuery struct {
	*writeRequest
	delimiter server.CSVDelimiter
}

func (q *csvQuery) Names() []string { return append(slices.Clip(valueParams), delimiterParam) }

func (q *csvQuery) Set(name, value string) error {
	if name != delimiterParam {
		return q.writeRequest.Set(name, value)
	}
	if err := q.delimiter.UnmarshalText([]byte(value)); err != nil {
		return problem.InvalidParameter(name, "%v", err)
	}
	return nil
}
