package jsonschema

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// The library needs an absolute URL for each document. Messages leave these out.
const (
	baseURL = "chronik:///"
	rootURL = baseURL + "?root"
)

// A loader replaces the library's, which reads files. It knows only the imports of one schema.
type loader struct {
	urls      map[string]string // by import name
	documents map[string]any    // by URL and by $id
	bases     []string          // the directory of each $id
	cost      *compileCost
	// anchors has the locations with an $id or $dynamicAnchor, by the URL of each loaded document.
	anchors map[string][]string
}

func newLoader(root any, imports []codec.Import) (*loader, error) {
	l := &loader{urls: map[string]string{}, documents: map[string]any{rootURL: root}, anchors: map[string][]string{}, cost: newCompileCost()}
	locations := make([]string, 0, len(imports)+1)
	for i, imported := range imports {
		document, err := parseSchemaText(imported.Text)
		if err != nil {
			return nil, fmt.Errorf("reference %s: %w", shown{imported.Name}, err)
		}
		name, _, _ := strings.Cut(imported.Name, "#")
		location := resolveURL(name)
		for l.documents[location] != nil { // a.json and ../a.json are different references
			location += "?" + strconv.Itoa(i)
		}
		l.documents[location], l.urls[imported.Name] = document, location
		l.urls[name] = cmp.Or(l.urls[name], location)
		locations = append(locations, location)
	}
	for _, location := range append(locations, rootURL) {
		document := l.documents[location]
		id, _, _ := strings.Cut(cmp.Or(stringField(document, "$id"), stringField(document, "id")), "#")
		if id == "" {
			continue
		}
		if id = resolveURL(id); l.documents[id] == nil {
			l.documents[id] = document
		}
		l.bases = append(l.bases, id[:strings.LastIndex(id, "/")+1])
	}
	return l, nil
}

func resolveURL(name string) string {
	reference, err := url.Parse(name)
	if err != nil {
		return baseURL + url.PathEscape(name)
	}
	base, _ := url.Parse(baseURL)
	return base.ResolveReference(reference).String()
}

// Load implements the library's URLLoader.
func (l *loader) Load(location string) (any, error) {
	document := l.find(location)
	if document == nil {
		return nil, fmt.Errorf("cannot resolve %q: $ref and $schema never read a file or URL; "+
			"register that schema and add it to the references under this name, or use a $schema of draft 4 to 2020-12", shortLocation(location))
	}
	if err := l.cost.addDocument(location, document); err != nil {
		return nil, err
	}
	l.link(document)
	l.findAnchors(document, location, "")
	return document, nil
}

func (l *loader) find(location string) any {
	if document := l.documents[location]; document != nil {
		return document
	}
	for _, base := range l.bases {
		if name, ok := strings.CutPrefix(location, base); ok && l.urls[name] != "" {
			return l.documents[l.urls[name]]
		}
	}
	return l.documents[l.urls[location]]
}

// link points each $ref that spells the name of an import at that import, whatever $id is in scope.
func (l *loader) link(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			l.link(item)
		}
	case map[string]any:
		ref := stringField(value, "$ref")
		if name, fragment, _ := strings.Cut(ref, "#"); name != "" {
			if target := cmp.Or(l.urls[ref], l.urls[name]); target != "" {
				value["$ref"] = target + "#" + fragment
			}
		}
		for keyword := range value {
			switch keyword {
			case "const", "enum", "default", "examples": // data, not schemas
			case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
				named, _ := value[keyword].(map[string]any)
				for name := range named {
					l.link(named[name])
				}
			default:
				l.link(value[keyword])
			}
		}
	}
}

// findAnchors also searches data such as default, because a $ref can turn that into a schema.
func (l *loader) findAnchors(value any, document, pointer string) {
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			l.findAnchors(item, document, pointer+"/"+strconv.Itoa(i))
		}
	case map[string]any:
		if stringField(value, "$id") != "" || stringField(value, "$dynamicAnchor") != "" {
			l.anchors[document] = append(l.anchors[document], document+"#"+pointer)
		}
		for _, name := range sortedKeys(value) {
			l.findAnchors(value[name], document, pointer+pointerStep(name))
		}
	}
}

func pointerStep(name string) string {
	return "/" + url.PathEscape(strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1"))
}

func withoutBaseURL(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, rootURL, ""), baseURL, "")
}

// shortLocation returns a URL as the author of the schema writes it, such as #/properties/id or address.json#.
func shortLocation(location string) string {
	if decoded, err := url.PathUnescape(location); err == nil && strconv.CanBackquote(decoded) {
		location = decoded
	}
	return clip(withoutBaseURL(location), maxPathBytes)
}
