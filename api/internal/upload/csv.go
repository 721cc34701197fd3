package upload

import (
	"errors"
	"io"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// The query parameters that choose the types of cells.
const InferTypesParam, StringColumnsParam = "infer_types", "string_columns"

func (st *stream) csvOptions() (o server.CSVOptions, err error) {
	o = server.CSVOptions{
		Delimiter: st.Events.Delimiter, KeyColumn: st.Events.KeyField, Reserve: st.reserve,
		MaxRowBytes: max(int(st.MaxRecordBytes), st.Request.Limits.MaxMessageBytes),
		Warn:        func(warning string) { st.csvWarning = warning },
	}
	query := st.R.URL.Query()
	if query.Has(InferTypesParam) {
		o.InferTypes, err = request.ParseBool(InferTypesParam, query.Get(InferTypesParam))
	}
	if query.Has(StringColumnsParam) && err == nil {
		o.StringColumns = strings.Split(query.Get(StringColumnsParam), ",")
		if !o.InferTypes {
			err = problem.InvalidParameter(StringColumnsParam, "requires %s=true; without it, every cell is a string", InferTypesParam)
		}
	}
	return o, err
}

// readCSV calls read while the body is replaced by the JSON of its rows, which are then events like any others.
func (st *stream) readCSV(read func() error) error {
	o, err := st.csvOptions()
	if err != nil {
		return err
	}
	body := st.R.Body
	st.R.Body = io.NopCloser(server.NewCSVReader(body, o))
	err = read()
	st.R.Body = body
	invalid, ok := errors.AsType[*server.CSVError](err)
	if !ok {
		return err
	}
	code := problem.CodeBadRequest
	if invalid.TooLong() {
		code = problem.CodeBodyTooLarge
	}
	st.events.err = st.locate(problem.Errorf(code, "%v; the rest of the body is ignored", invalid.Err), invalid.Line)
	return st.events.err
}

// reserve charges n bytes until the request ends.
func (st *stream) reserve(n int) error {
	if !st.memory.charge(n, false) {
		return &middleware.TooManyBytesError{Limit: st.MaxInFlightBytes, RetryAfter: time.Second}
	}
	return nil
}
