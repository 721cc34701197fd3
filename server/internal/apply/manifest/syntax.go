package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Limits of all files together, after their aliases are expanded.
const (
	maxNodes         = 2_000_000
	maxExpandedBytes = 256 << 20
	maxDepth         = 64
)

const (
	tagString = "!!str"
	tagNull   = "!!null"
	tagBool   = "!!bool"
	tagInt    = "!!int"
	tagFloat  = "!!float"
	tagMerge  = "!!merge"
)

// parse returns the documents of a file.
func (d *decoder) parse(text []byte) []*yaml.Node {
	if documents, err := parseJSON(text); err == nil {
		return documents
	}
	var documents []*yaml.Node
	for in := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := in.Decode(&document); errors.Is(err, io.EOF) {
			return documents
		} else if err != nil {
			d.syntaxError(err, strings.Split(string(text), "\n"))
			return nil
		}
		documents = append(documents, document.Content...)
	}
}

var (
	yamlError     = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)
	unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced$`)
	needsQuotes   = regexp.MustCompile(`[:,\[-] +[*@%]`)
)

// syntaxError quotes nothing of the file, which may have a secret by mistake.
func (d *decoder) syntaxError(err error, lines []string) {
	parts := yamlError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(parts[1])
	reason := parts[2]
	if anchor := unknownAnchor.FindStringSubmatch(reason); anchor != nil {
		line = 1 + slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, "*"+anchor[1]) })
		reason = "an alias has no anchor before it in this file"
	}
	line = min(max(line, 1), len(lines))
	// The parser may name the line before the mistake.
	for i, near := range lines[line-1 : min(line+1, len(lines))] {
		hint := ""
		if strings.HasPrefix(strings.TrimLeft(near, " "), "\t") {
			hint = "; indent with spaces, because YAML does not allow tabs"
		} else if needsQuotes.MatchString(near) {
			hint = "; put quotes around a value that begins with *, @ or %"
		}
		if hint != "" {
			line, reason = line+i, reason+hint
			break
		}
	}
	d.errs = append(d.errs, Position{d.file, line}.Errorf("invalid YAML or JSON: %s", reason))
}

// parseJSON exists because the YAML parser rejects some JSON, such as escaped surrogate pairs.
func parseJSON(text []byte) (documents []*yaml.Node, err error) {
	r := jsonReader{in: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1}
	for r.in.UseNumber(); r.in.More(); {
		n, err := r.value(0)
		if err != nil {
			return nil, err
		}
		documents = append(documents, n)
	}
	if _, err := r.in.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("the text continues after the last value")
	}
	return documents, nil
}

type jsonReader struct {
	in           *json.Decoder
	text         []byte
	offset, line int
}

func (r *jsonReader) value(depth int) (*yaml.Node, error) {
	token, err := r.in.Token()
	if err != nil || depth > maxDepth {
		return nil, cmp.Or(err, errTooDeep)
	}
	end := int(r.in.InputOffset())
	r.offset, r.line = end, r.line+bytes.Count(r.text[r.offset:end], []byte("\n"))
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line}
	switch token := token.(type) {
	case nil:
		n.Tag, n.Style = tagNull, yaml.TaggedStyle // see isBlank
	case string:
		n.Tag, n.Value, n.Style = tagString, token, stringStyle(token)
	case json.Delim:
		if n.Kind = yaml.SequenceNode; token == '{' {
			n.Kind = yaml.MappingNode
		}
		for r.in.More() {
			child, err := r.value(depth + 1)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = r.in.Token()
	default:
		n.Value = fmt.Sprint(token)
	}
	return n, err
}

var (
	errTooDeep  = fmt.Errorf("values are nested more than %d levels deep, or an anchor contains itself", maxDepth)
	errTooLarge = fmt.Errorf("with their aliases expanded, the files exceed %d values or %d MiB", maxNodes, maxExpandedBytes>>20)
)

// expand returns a tree without aliases and merge keys, in which each mapping has distinct scalar keys.
func (d *decoder) expand(n *yaml.Node, depth int) (*yaml.Node, error) {
	d.nodes, d.bytes = d.nodes-1, d.bytes-len(n.Value)
	switch {
	case depth > maxDepth:
		return nil, d.at(n).Errorf("%w", errTooDeep)
	case d.nodes < 0 || d.bytes < 0:
		return nil, d.at(n).Errorf("%w", errTooLarge)
	case n.Kind == yaml.AliasNode:
		target, err := d.expand(n.Alias, depth+1)
		if err != nil {
			return nil, err
		}
		used := *target
		used.Line = n.Line
		return &used, nil
	case n.Style&yaml.TaggedStyle != 0 && !slices.Contains([]string{tagString, tagNull, tagBool, tagInt, tagFloat, tagMerge, "!!map", "!!seq"}, n.ShortTag()):
		return nil, d.at(n).Errorf("YAML tags are not supported: put quotes around a value that begins with !")
	case n.Kind == yaml.ScalarNode:
		return n, nil
	}
	out := &yaml.Node{Kind: n.Kind, Line: n.Line}
	for _, child := range n.Content {
		child, err := d.expand(child, depth+1)
		if err != nil {
			return nil, err
		}
		out.Content = append(out.Content, child)
	}
	if n.Kind == yaml.MappingNode {
		return out, d.merge(out)
	}
	return out, nil
}

// merge replaces the merge keys of a mapping. Its own keys win, and then those of earlier mappings.
func (d *decoder) merge(n *yaml.Node) error {
	var own, merged []*yaml.Node
	seen := map[string]bool{}
	for key, value := range pairs(n) {
		switch {
		case key.Kind != yaml.ScalarNode:
			return d.at(key).Errorf("a key must be text; if this is a template, render it first")
		case key.ShortTag() == tagMerge && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.ShortTag() == tagMerge:
			merged = append(merged, value)
		case seen[key.Value]:
			return d.at(key).Errorf("%.64q appears twice in one mapping: remove one, or separate documents with ---", key.Value)
		default:
			seen[key.Value], own = true, append(own, key, value)
		}
	}
	for _, other := range merged {
		if other.Kind != yaml.MappingNode {
			return d.at(other).Errorf("<< needs a mapping or a list of mappings")
		}
		for key, value := range pairs(other) {
			if !seen[key.Value] {
				seen[key.Value], own = true, append(own, key, value)
			}
		}
	}
	n.Content = own
	return nil
}

// pairs iterates over the keys and values of a mapping.
func pairs(n *yaml.Node) func(yield func(key, value *yaml.Node) bool) {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], n.Content[i+1]) {
				return
			}
		}
	}
}

// isBlank reports whether a value is empty, and not an explicit null.
func isBlank(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Value == "" && n.Style&yaml.TaggedStyle == 0
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == tagNull }

// appendJSON appends an expanded tree as compact JSON, with the keys in their order. A number that JSON
// cannot spell the same way, such as 007, becomes a string.
func appendJSON(dst []byte, n *yaml.Node) []byte {
	if n.Kind == yaml.ScalarNode {
		switch tag := n.ShortTag(); {
		case tag == tagNull:
			return append(dst, "null"...)
		case tag == tagBool:
			return strconv.AppendBool(dst, strings.EqualFold(n.Value, "true"))
		case (tag == tagInt || tag == tagFloat) && jsonNumber.MatchString(n.Value):
			return append(dst, n.Value...)
		}
		return appendJSONString(dst, n.Value)
	}
	brackets := "[]"
	if n.Kind == yaml.MappingNode {
		brackets = "{}"
	}
	dst = append(dst, brackets[0])
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if i > 0 && (isKey || n.Kind == yaml.SequenceNode) {
			dst = append(dst, ',')
		}
		if isKey {
			dst = append(appendJSONString(dst, child.Value), ':')
		} else {
			dst = appendJSON(dst, child)
		}
	}
	return append(dst, brackets[1])
}

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$`)

func appendJSONString(dst []byte, text string) []byte {
	out := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string and a buffer cannot fail
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}
