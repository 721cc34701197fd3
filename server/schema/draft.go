package schema

import (
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Draft is a schema that is parsed without a registry, so that a client can check several related
// schemas before it registers the first.
type Draft struct {
	of      Type
	parsed  codec.Schema
	imports []DraftReference // direct and indirect, each after those that it needs
}

// DraftReference resolves a name in a Draft.
type DraftReference struct {
	Name  string
	Draft *Draft
}

// ParseDraft parses a schema as a registry would.
func ParseDraft(of Type, text string, references []DraftReference) (d *Draft, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			d, err = nil, errors.New(panicReason(cause))
		}
	}()
	d = &Draft{of: of}
	added := map[string]bool{}
	for _, ref := range references {
		if ref.Draft.of != of {
			return nil, fmt.Errorf("the reference %q has the type %s, not %s", ref.Name, ref.Draft.of, of)
		}
		d.addImport(ref, references, added)
	}
	source, size := codec.Source{Text: text}, len(text)
	for _, ref := range d.imports {
		imported := codec.Import{Name: ref.Name, Text: ref.Draft.parsed.Text(false)}
		source.Imports, size = append(source.Imports, imported), size+len(imported.Text)
	}
	if len(text) > MaxSchemaBytes || size > codec.MaxSourceBytes || len(d.imports) > MaxReferences {
		return nil, fmt.Errorf("the limits are %d bytes, %d references, and %d bytes with the references",
			MaxSchemaBytes, MaxReferences, codec.MaxSourceBytes)
	}
	if d.parsed, err = parseSource(of, source); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Draft) addImport(ref DraftReference, direct []DraftReference, added map[string]bool) {
	if added[ref.Name] {
		return
	}
	added[ref.Name] = true
	for _, own := range direct {
		if own.Name == ref.Name { // a direct reference wins over indirect ones with the same name
			ref = own
		}
	}
	for _, indirect := range ref.Draft.imports {
		d.addImport(indirect, direct, added)
	}
	d.imports = append(d.imports, ref)
}

// Normalized returns the text that a registry stores if it normalizes schemas.
func (d *Draft) Normalized() string { return d.parsed.Text(true) }

// Incompatibilities returns why d may not follow the earlier versions, oldest first, under a level.
// It skips those that are nil.
func (d *Draft) Incompatibilities(earlier []*Draft, level Level) (reasons []string) {
	const newName, oldName = "the new schema", "an earlier version"
	backward, forward, transitive := level.Checks()
	if !transitive {
		earlier = earlier[max(len(earlier)-1, 0):]
	}
	for _, old := range earlier {
		if old == nil || len(reasons) > 0 || !backward && !forward {
			continue
		}
		if old.of != d.of {
			return []string{fmt.Sprintf("%s has the type %s, but %s has the type %s", newName, d.of, oldName, old.of)}
		}
		if backward {
			reasons = d.parsed.Incompatibilities(old.parsed, newName, oldName)
		}
		if forward {
			reasons = append(reasons, old.parsed.Incompatibilities(d.parsed, oldName, newName)...)
		}
	}
	return reasons[:min(len(reasons), codec.MaxIncompatibilities)]
}
