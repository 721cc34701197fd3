package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// decoder reads one file. After an error it continues with a zero value, so that one run finds most errors.
type decoder struct {
	*loader
	file      string
	manifest  Manifest
	documents int
	errs      []error
	failures  int // also counts those beyond MaxErrors
}

func (d *decoder) at(n *yaml.Node) Position { return Position{d.file, n.Line} }

func (d *decoder) failf(n *yaml.Node, format string, args ...any) {
	if d.failures++; len(d.errs) <= MaxErrors {
		d.errs = append(d.errs, d.at(n).Errorf(format, args...))
	}
}

func (d *decoder) check(n *yaml.Node, err error) {
	if err != nil {
		d.failf(n, "%w", err)
	}
}

// text returns a scalar as it was written, whatever type YAML gives it.
func (d *decoder) text(n *yaml.Node, field string) string {
	if n.Kind != yaml.ScalarNode {
		d.failf(n, "%s must be one value, not a list or mapping", field)
	}
	return n.Value
}

// object is a mapping whose known fields are those that were asked for.
type object struct {
	*decoder
	node   *yaml.Node
	what   string
	known  []string
	before int // the failures when it was opened
}

// object calls read with a mapping, and then rejects the fields that read did not ask for.
func (d *decoder) object(n *yaml.Node, what string, read func(*object)) {
	if n.Kind != yaml.MappingNode {
		d.failf(n, "%s must be a mapping of fields to values", what)
		return
	}
	o := &object{decoder: d, node: n, what: what, before: d.failures}
	read(o)
	known := map[string]bool{}
	for _, field := range o.known {
		known[field] = true
	}
	for key := range pairs(n) {
		if !known[key.Value] && len(d.errs) <= MaxErrors {
			d.failf(key, "%s has no field %.64q%s", what, key.Value, Closest(key.Value, o.known))
		}
	}
}

// valid reports whether the fields had no errors so far. Checks of the whole would otherwise repeat them.
func (o *object) valid() bool { return o.failures == o.before }

// lookup returns a field even if it is null, or nil.
func (o *object) lookup(field string) *yaml.Node {
	o.known = append(o.known, field)
	for key, value := range pairs(o.node) {
		if key.Value == field {
			return value
		}
	}
	return nil
}

// get returns nil for a field that is missing or null.
func (o *object) get(field string) *yaml.Node {
	if n := o.lookup(field); n != nil && !isNull(n) {
		return n
	}
	return nil
}

// place returns the node at which to report an error about a field.
func (o *object) place(field string) *yaml.Node { return cmp.Or(o.lookup(field), o.node) }

func (o *object) string(field, fallback string) string {
	if n := o.get(field); n != nil {
		return o.text(n, field)
	}
	return fallback
}

// required returns a text that cannot be absent, so null is taken as a name. check may be nil.
func (o *object) required(field string, check func(string) error) string {
	n := o.lookup(field)
	if n == nil || n.Kind == yaml.ScalarNode && n.Value == "" {
		o.failf(o.place(field), "%s needs the field %s", o.what, field)
		return ""
	}
	text := o.text(n, field)
	if check != nil && text != "" {
		o.check(n, check(text))
	}
	return text
}

// choice returns one of the words, ignoring case. The first is the default.
func (o *object) choice(field string, words ...string) string {
	text := o.string(field, words[0])
	for _, word := range words {
		if strings.EqualFold(word, strings.TrimSpace(text)) {
			return word
		}
	}
	o.failf(o.place(field), "%s is %.64q: use %s", field, text, strings.Join(words, " or "))
	return words[0]
}

func (o *object) bool(field string) bool {
	switch text := o.string(field, "false"); strings.ToLower(text) {
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
	default:
		o.failf(o.place(field), "%s is %.64q: use true or false", field, text)
	}
	return false
}

// count returns a positive number of the given size in bits.
func (o *object) count(field string, bits, fallback int) int {
	n := o.get(field)
	if n == nil {
		return fallback
	}
	value, err := strconv.ParseInt(number(o.text(n, field)), 10, bits)
	if err != nil || value < 1 {
		o.failf(n, "%s is %.64q: use a whole number from 1 to %d", field, n.Value, 1<<(bits-1)-1)
	}
	return int(value)
}

// millis returns a positive duration.
func (o *object) millis(field string, fallback int64) int64 {
	if n := o.get(field); n != nil {
		return o.duration(n, field, 1)
	}
	return fallback
}

func (d *decoder) duration(n *yaml.Node, field string, least int64) int64 {
	ms, err := strconv.ParseInt(ConfigValue(".ms", number(d.text(n, field))), 10, 64)
	if err != nil || ms < least || ms > maxMillis {
		d.failf(n, "%s is %.64q: use milliseconds (%d or more), or a duration such as 90s, 12h or 7d", field, n.Value, least)
	}
	return ms
}

// list returns the items of a field. A single scalar stands for a list of one.
func (o *object) list(field string) []*yaml.Node {
	switch n := o.get(field); {
	case n == nil:
		return nil
	case n.Kind == yaml.ScalarNode:
		return []*yaml.Node{n}
	case n.Kind == yaml.SequenceNode:
		return n.Content
	default:
		o.failf(n, "%s must be a list: begin each entry with \"- \"", field)
		return nil
	}
}

// names returns a sorted list without duplicates.
func (o *object) names(field string) []string {
	return slices.Sorted(slices.Values(o.orderedNames(field)))
}

// orderedNames keeps the first occurrence of each name.
func (o *object) orderedNames(field string) (names []string) {
	seen := map[string]bool{}
	for _, n := range o.list(field) {
		if n.Kind == yaml.ScalarNode && n.Value == "" {
			o.failf(n, "%s has an empty entry", field)
		}
		if name := o.text(n, "an entry of "+field); !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}
	return names
}

// entries returns a field that maps any names to values. It is empty if the field is missing.
func (o *object) entries(field string) *yaml.Node {
	n := o.get(field)
	if n != nil && n.Kind == yaml.MappingNode {
		return n
	}
	if n != nil {
		o.failf(n, "%s must be a mapping, with entries such as \"NAME: VALUE\"", field)
	}
	return &yaml.Node{}
}

// path resolves a path relative to the directory of the file that names it.
func (d *decoder) path(n *yaml.Node, field string) string {
	path := d.text(n, field)
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(d.file), path)
}

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// secret reads field_file or field_env, and returns nil without them. With literal, the field itself is allowed too.
func (o *object) secret(field string, literal, optional bool) *Secret {
	var found *Secret
	for _, suffix := range []string{"", "_file", "_env"} {
		switch n := o.get(field + suffix); {
		case n == nil:
		case suffix == "" && !literal:
			o.failf(n, "a secret cannot be written in the file: use %s_file or %[1]s_env", field)
		case found != nil:
			o.failf(n, "%s has several sources: remove all but one", field)
		default:
			found = o.readSecret(n, field, suffix, optional)
		}
	}
	return found
}

func (d *decoder) readSecret(n *yaml.Node, field, suffix string, optional bool) *Secret {
	s := &Secret{At: d.at(n), Optional: optional && suffix != ""}
	field += suffix
	var err error
	switch suffix {
	case "":
		if s.Value = strings.TrimSpace(d.text(n, field)); s.Value == "" || isNull(n) {
			err = fmt.Errorf("%s has an empty value", field)
		}
	case "_file":
		s.File = d.path(n, field)
		if s.Value, err = d.env.ReadSecret(field, s.File); optional && errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	case "_env":
		if s.Env = d.text(n, field); !variableName.MatchString(s.Env) {
			d.failf(n, "%s must be the name of a variable, without $, such as SHOP_PASSWORD", field)
			return s
		}
		text, ok := d.env.Getenv(s.Env), false
		if s.Value, ok = textinput.Line([]byte(text)); !ok && (text != "" || !optional) {
			s.Value, err = "", fmt.Errorf("%s: the variable %s must be set to one line", field, s.Env)
		}
	}
	d.check(n, err)
	return s
}
