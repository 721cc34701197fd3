package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxFileBytes bounds the YAML file; a real one has some hundred bytes.
const maxFileBytes = 1 << 20

// ErrFile marks every problem of the YAML file; its text names file and line.
var ErrFile = errors.New("configuration file")

// BeforeResolve loads the file named by --config or CHRONIK_CONFIG, so that it
// supplies what neither a flag nor the environment has set. --default supplies the rest.
func (c *Config) BeforeResolve(ctx *kong.Context) error {
	if err := checkBlankFlags(ctx); err != nil {
		return err
	}
	flags := ctx.Flags()
	at := slices.IndexFunc(flags, func(f *kong.Flag) bool { return f.Name == "config" })
	if at < 0 {
		return nil
	}
	var known keys
	for _, f := range flags {
		if f.Name != "config" && strings.HasPrefix(strings.Join(f.Tag.Envs, ""), "CHRONIK_") {
			if known.names = append(known.names, f.Name); takesList(f) {
				known.lists = append(known.lists, f.Name)
			}
		}
	}
	values, err := readDefaults(ctx, known)
	if err != nil {
		return err
	}
	if path, _ := ctx.FlagValue(flags[at]).(string); path != "" {
		file, err := readFile(path, known)
		if err != nil {
			return err
		}
		maps.Copy(values, file)
	}
	ctx.AddResolver(kong.ResolverFunc(func(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
		value, ok := values[f.Name]
		if !ok || envSet(f) {
			return nil, nil
		}
		return value, nil
	}))
	return nil
}

// readDefaults returns the values of --default by flag name.
func readDefaults(ctx *kong.Context, known keys) (map[string]string, error) {
	values := map[string]string{}
	for _, f := range ctx.Flags() {
		if f.Name != "default" {
			continue
		}
		list, _ := ctx.FlagValue(f).([]string)
		for _, item := range list {
			name, value, found := strings.Cut(item, "=")
			if !found {
				return nil, invalid("default", "%q is not NAME=VALUE, such as log-format=json", item)
			}
			if !slices.Contains(known.names, name) {
				return nil, invalid("default", "unknown setting %q, did you mean %q?", name, Nearest(name, known.names))
			}
			values[name] = value
		}
	}
	return values, nil
}

// checkBlankFlags rejects a blank --rack or --cluster-id on the command line, which is usually an
// unset variable, as in --rack=$ZONE. A blank value in the environment or in the file means none.
func checkBlankFlags(ctx *kong.Context) error {
	messages := map[string]string{
		"rack":       "the name is empty: use a name such as eu-west-1a, or omit the flag",
		"cluster-id": `the ID is empty: use the output of "chronik cluster id", or omit the flag`,
	}
	for _, p := range ctx.Path {
		if p.Flag == nil || messages[p.Flag.Name] == "" {
			continue
		}
		if value, _ := ctx.FlagValue(p.Flag).(string); strings.TrimSpace(value) == "" {
			return invalid(p.Flag.Name, "%s", messages[p.Flag.Name])
		}
	}
	return nil
}

// envSet says whether the environment has a value for f. Kong would let a
// resolver win over it.
func envSet(f *kong.Flag) bool {
	return slices.ContainsFunc(f.Tag.Envs, func(name string) bool {
		_, ok := os.LookupEnv(name)
		return ok
	})
}

// keys are the names of all settings, and of those that take a list.
type keys struct{ names, lists []string }

// readFile returns the file's values by flag name, as a command line would
// give them: a list is joined with commas.
func readFile(path string, known keys) (map[string]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFile, err)
	}
	if info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%w %s: the file has %d bytes, but the limit is %d", ErrFile, path, info.Size(), maxFileBytes)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFile, err)
	}
	values, err := parseFile(text, known)
	if err != nil {
		return nil, fmt.Errorf("%w %s: %w", ErrFile, path, err)
	}
	return values, nil
}

// parseFile reads the first YAML document. Later ones may only repeat its settings. They are not
// merged, because a node whose file had one ignored would start with other settings, such as
// another data directory.
func parseFile(text []byte, known keys) (map[string]string, error) {
	text, err := textinput.UTF8(text)
	if err != nil || bytes.IndexByte(text, 0) >= 0 {
		return nil, textinput.ErrEncoding
	}
	// In concatenated files, a mark after a value starts a file whose predecessor lacks a final newline.
	text = markAfterValue.ReplaceAll(text, []byte("$1\n"))
	text = bytes.ReplaceAll(text, []byte(textinput.BOM), nil)
	first := map[string]string{}
	for decoder, n := yaml.NewDecoder(bytes.NewReader(text)), 0; ; n++ {
		var doc yaml.Node
		switch err := decoder.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return first, nil
		case err != nil:
			return nil, withHint(err, text)
		}
		values, err := parseDocument(&doc, known)
		if err != nil {
			return nil, err
		}
		if n == 0 {
			first = values
		}
		for _, name := range known.names {
			value, set := values[name]
			if earlier, ok := first[name]; set && (!ok || earlier != value) {
				return nil, fmt.Errorf("line %d: a second YAML document starts here and sets %q: "+
					"remove the --- line, and set each key once", doc.Line, name)
			}
		}
	}
}

var (
	markAfterValue = regexp.MustCompile(`([^\s"',\[\x{feff}])\x{feff}`)
	tabIndent      = regexp.MustCompile(`(?m)^ *\t`)
	bareStar       = regexp.MustCompile(`(?m)^[^#"'\n]*[\s\[,]\*`)
)

// withHint adds the likely cause to a syntax error, whose own text rarely names it.
func withHint(err error, text []byte) error {
	switch {
	case tabIndent.Match(text):
		return fmt.Errorf("%w; YAML does not allow tabs for indentation: use spaces", err)
	case bareStar.Match(text):
		return fmt.Errorf("%w; put a value that starts with * in quotes", err)
	}
	return err
}

func parseDocument(doc *yaml.Node, known keys) (map[string]string, error) {
	values, names := make(map[string]string), known.names
	if len(doc.Content) == 0 || doc.Content[0].Tag == "!!null" {
		return values, nil
	}
	root := doc.Content[0]
	if root.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("line %d: write one \"name: value\" per line", root.Line)
	}
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, value := root.Content[i], root.Content[i+1]
		if !slices.Contains(names, key.Value) {
			return nil, fmt.Errorf("line %d: unknown key %q, did you mean %q?",
				key.Line, key.Value, Nearest(key.Value, names))
		}
		if _, dup := values[key.Value]; dup {
			return nil, fmt.Errorf("line %d: key %q appears twice", key.Line, key.Value)
		}
		text, err := scalar(value)
		if err == nil && len(value.Content) > 1 && !slices.Contains(known.lists, key.Value) {
			err = errors.New("use one value, not a list")
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: key %q: %w", value.Line, key.Value, err)
		}
		if text != nil {
			values[key.Value] = *text
		}
	}
	return values, nil
}

// scalar gives a value's text; nil for an empty one, which counts as unset.
func scalar(n *yaml.Node) (*string, error) {
	switch {
	case n.Kind == yaml.ScalarNode && n.Tag == "!!null":
		return nil, nil
	case n.Kind == yaml.ScalarNode:
		return &n.Value, nil
	case n.Kind == yaml.SequenceNode:
		items := make([]string, 0, len(n.Content))
		for _, item := range n.Content {
			if item.Kind != yaml.ScalarNode || strings.Contains(item.Value, ",") {
				return nil, errors.New("list items must be plain values without commas")
			}
			items = append(items, item.Value)
		}
		return new(strings.Join(items, ",")), nil
	default:
		return nil, errors.New("use a plain value or a list")
	}
}
