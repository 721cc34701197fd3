package manifest

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

const (
	maxFileBytes = 16 << 20
	maxFiles     = 10_000 // including directories
)

// Environment is what a manifest can refer to, besides schema files.
type Environment struct {
	Stdin  io.Reader
	Getenv func(name string) string
	// ReadSecret returns the one line of a file. field is for its error, which must not quote the file.
	ReadSecret func(field, path string) (string, error)
}

// input is one file.
type input struct {
	path    string
	real    string // without symbolic links
	source  int    // index of the path that has led to it
	scanned bool   // found in a directory
}

// Load reads files, directories and "-", which is stdin. It reports the errors of all of them together.
func Load(paths []string, env Environment) (*Manifest, error) {
	found := finder{seen: map[string]bool{}}
	hasContent := make([]bool, len(paths))
	for i, path := range paths {
		found.source, found.repeated = i, false
		if err := found.add(path, false); err != nil {
			return nil, err
		}
		hasContent[i] = found.repeated
	}
	shared := &loader{env: env, nodes: maxNodes, bytes: maxExpandedBytes, schemaFiles: map[string]bool{}}
	decoders := make([]*decoder, len(found.inputs))
	for i, in := range found.inputs {
		decoders[i] = shared.read(in.path)
	}
	all := &Manifest{Listed: map[Kind]bool{}}
	var errs []error
	for i, d := range decoders {
		if in := found.inputs[i]; !in.scanned || !shared.schemaFiles[in.real] { // a JSON Schema may lie among the manifests
			all.add(&d.manifest)
			errs = append(errs, d.errs...)
			hasContent[in.source] = hasContent[in.source] || d.documents > 0 || len(d.errs) > 0
		}
	}
	for i, path := range paths {
		if !hasContent[i] { // a generator may have failed, or a volume may be missing
			errs = append(errs, fmt.Errorf("%s has no document: expected YAML or JSON such as \"topics: [{name: orders}]\", "+
				"in a directory in files named *.yaml, *.yml or *.json", displayName(path)))
		}
	}
	if errs = append(errs, all.duplicates()...); len(errs) > 0 {
		return nil, JoinErrors(errs)
	}
	return all, nil
}

func displayName(path string) string {
	if path == "-" {
		return "stdin"
	}
	return path
}

// finder lists each file once, however many paths and links lead to it.
type finder struct {
	inputs   []input
	seen     map[string]bool
	source   int
	repeated bool // the current source has led to something that was already seen
}

func (f *finder) add(path string, scanned bool) error {
	real, isDir := path, false
	if path != "-" {
		isManifest := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
		info, err := os.Stat(path)
		if isDir = err == nil && info.IsDir(); scanned && !isDir && !isManifest {
			return nil
		}
		if err != nil {
			return err
		}
		real = realPath(path)
	}
	if f.seen[real] {
		f.repeated = f.repeated || !isDir || !scanned
		return nil
	}
	if f.seen[real] = true; len(f.seen) > maxFiles {
		return fmt.Errorf("%s: there are more than %d files and directories: name a directory that has only manifests", path, maxFiles)
	}
	if !isDir {
		f.inputs = append(f.inputs, input{path, real, f.source, scanned})
		return nil
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if err == nil && !strings.HasPrefix(e.Name(), ".") { // as in .git, and ..data of a mounted ConfigMap
			err = f.add(filepath.Join(path, e.Name()), true)
		}
	}
	return err
}

// realPath falls back to the path itself, because that of a pipe cannot be resolved.
func realPath(path string) string {
	real, _ := filepath.EvalSymlinks(path)
	absolute, _ := filepath.Abs(cmp.Or(real, path))
	return cmp.Or(absolute, path)
}

// loader is what the decoders of all files share.
type loader struct {
	env          Environment
	nodes, bytes int // what is left of the limits
	schemaFiles  map[string]bool
}

func (l *loader) read(path string) *decoder {
	d := &decoder{loader: l, file: displayName(path)}
	var text []byte
	var err error
	if path == "-" {
		text, err = readText(l.env.Stdin)
	} else {
		text, err = readTextFile(path)
	}
	if err != nil {
		d.errs = append(d.errs, fmt.Errorf("%s: %w", d.file, err))
		return d
	}
	d.decode(text)
	return d
}

func readTextFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readText(f)
}

// readText returns UTF-8 with the line ends of Unix.
func readText(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("it is larger than %d MiB: divide it into several files", maxFileBytes>>20)
	}
	if text, err = textinput.UTF8(text); err != nil {
		return nil, err
	}
	const bom = textinput.BOM // concatenated files have several
	return []byte(strings.NewReplacer("\r\n"+bom, "\n", "\n"+bom, "\n", "\r\n", "\n", "\r", "\n").Replace(string(text))), nil
}

func (m *Manifest) add(other *Manifest) {
	for kind := range other.Listed {
		m.Listed[kind] = true
	}
	m.Topics = append(m.Topics, other.Topics...)
	m.Queues = append(m.Queues, other.Queues...)
	m.Schedules = append(m.Schedules, other.Schedules...)
	m.Subjects = append(m.Subjects, other.Subjects...)
	m.Users = append(m.Users, other.Users...)
	m.ACLs = append(m.ACLs, other.ACLs...)
	m.Quotas = append(m.Quotas, other.Quotas...)
}

// duplicates allows a repeated ACL, because its copies cannot disagree.
func (m *Manifest) duplicates() (errs []error) {
	first := map[[2]string]Position{}
	declare := func(at Position, kind, name string) {
		if earlier, ok := first[[2]string{kind, name}]; ok {
			errs = append(errs, at.Errorf("%s %s is already declared at %s: remove one of them", kind, name, earlier))
		} else if name != "" {
			first[[2]string{kind, name}] = at
		}
	}
	for _, t := range m.Topics {
		declare(t.At, "topic", t.Name)
	}
	for _, q := range m.Queues {
		declare(q.At, "queue", q.Name)
	}
	for _, s := range m.Schedules {
		declare(s.At, "schedule", s.Name)
	}
	for _, s := range m.Subjects {
		if s.Name == "" {
			declare(s.At, "the entry with", "global")
		}
		declare(s.At, "subject", s.Name)
	}
	for _, u := range m.Users {
		declare(u.At, "user", u.Name)
	}
	for _, q := range m.Quotas {
		declare(q.At, "quota", QuotaName(q.Quota))
	}
	return errs
}
