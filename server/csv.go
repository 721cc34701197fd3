package server

import (
	"io"

	"github.com/chroniklog/chronik/server/internal/base/csvjson"
)

// The HTTP API reads and writes CSV with the same code as the command line.
type (
	// CSVDelimiter separates the cells of a row.
	CSVDelimiter = csvjson.Delimiter
	// CSVOptions configure NewCSVReader.
	CSVOptions = csvjson.Options
	// CSVError is a fault in the input, with its line.
	CSVError = csvjson.Error
	// CSVColumns converts records to rows.
	CSVColumns = csvjson.Columns
)

// NewCSVReader converts CSV to NDJSON, with one object per row.
func NewCSVReader(in io.Reader, o CSVOptions) io.Reader { return csvjson.NewReader(in, o) }

// IsBlankCSVCell reports whether a cell counts as missing when it is the key.
func IsBlankCSVCell(cell []byte) bool { return csvjson.IsBlank(cell) }

// ParseCSVColumns parses comma-separated names, or returns the default columns of a read.
func ParseCSVColumns(list string, withTopic, decoded bool) (CSVColumns, error) {
	return csvjson.ParseColumns(list, withTopic, decoded)
}
