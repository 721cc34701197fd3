package search

import (
	"strings"

	"cel.dev/cel-go/common/ast"

	"github.com/chroniklog/chronik/storage/record"
)

// Decoder converts values that were written with a schema to JSON.
type Decoder interface {
	// Document returns the value of r as JSON, which is valid until the next call. It returns nil
	// and no error for a value without a schema.
	Document(topic string, r *record.Record) ([]byte, error)
	// MayDecode reports whether Document may return JSON or an error for a record of an uncompressed batch.
	MayDecode(batch []byte) bool
}

// readsValue reports whether an expression may depend on a record's value.
func readsValue(tree ast.Expr) (reads bool) {
	ast.PreOrderVisit(tree, ast.NewExprVisitor(func(e ast.Expr) {
		// A leading dot names a variable that a macro's own one hides.
		reads = reads || e.Kind() == ast.IdentKind && (scope(nil).sourceOf(e).hasValue() || strings.HasPrefix(e.AsIdent(), "."))
	}))
	return reads
}

func (s source) hasValue() bool { return s == inValue || s == inDocument || s == inAll }

// readsValue reports whether a record's value can meet the requirement.
func (n *requirement) readsValue() bool {
	for i := range n.anyOf {
		if n.anyOf[i].in.hasValue() {
			return true
		}
	}
	return false
}

// decode returns the record as the expression sees it: with its value as JSON, or else as stored.
func (f *Filter) decode(r *record.Record) (*record.Record, error) {
	doc, err := f.query.Decoder.Document(string(f.vars.topic), r)
	if doc == nil {
		return r, err
	}
	f.decoded = *r
	f.decoded.Value = doc
	return &f.decoded, nil
}

// maxKeptDocument limits the decoded value that a Filter still refers to while its read waits.
const maxKeptDocument = 64 << 10

func (f *Filter) dropDocument() { f.decoded, f.vars = record.Record{}, activation{topic: f.vars.topic} }
