package server

import (
	"io"

	"github.com/chroniklog/chronik/server/internal/base/csvjson"
)

// The HTTP API reads CSV with the same code as the command line.
type (
	// CSVDelimiter separates the cells of a row.
	CSVDelimiter = csvjson.Delimiter
	// CSVOptions configure NewCSVReader.
	CSVOptions = csvjson.Options
	// CSVError is a fault in the input, with its line.
	CSVError = csvjson.Error
)

// NewCSVReader converts CSV to NDJSON, with one object per row.
func NewCSVReader(in io.Reader, o CSVOptions) io.Reader { return csvjson.NewReader(in, o) }

// IsBlankCSVCell reports whether a cell counts as missing when it is the key.
func IsBlankCSVCell(cell []byte) bool { return csvjson.IsBlank(cell) }
