package main

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/auth"
)

// maxTranslated limits the words that one translation looks at, replacements included.
const maxTranslated = 256

// translation rewrites a rejected command line with the tables in equivalents.go.
type translation struct {
	command *kong.Node
	flags   [][]string          // each with its value
	named   map[string][]string // arguments that were given as flags, by their <name>
	plain   []string            // other arguments

	notes      []string
	changes    []string // shown if no whole command can be suggested
	incomplete bool     // something has no equivalent
}

// remedy returns lines that give the Chronik equivalent of a rejected command line,
// and the command that it was meant for. There are none if the tables have no match.
func remedy(root *kong.Node, args []string, parsers parserSource) (lines []string, command *kong.Node) {
	t := translation{command: root, named: map[string][]string{}}
	t.arguments(t.findCommand(t.renameCommand(t.nounFirst(commandFirst(args)))))
	if len(t.notes)+len(t.changes) == 0 {
		return nil, nil
	}
	if line, ok := t.suggestion(parsers); ok {
		return append(t.notes, "Use: "+line), t.command
	}
	return append(t.changes, t.notes...), t.command
}

// commandFirst moves connection flags from before the command to the end.
func commandFirst(args []string) []string {
	n := 0
	for n < len(args) {
		name, _, attached := splitFlag(args[n])
		foreign := slices.ContainsFunc(flagEquivalents(), func(e flagEquivalent) bool { return e.in == "" && e.value != "" && e.spells(name) })
		if !foreign && !slices.Contains(remoteFlags(), name) {
			break
		}
		if n++; !attached {
			n = min(n+1, len(args))
		}
	}
	return slices.Concat(args[n:], args[:n])
}

// splitFlag splits --name=value and -nvalue. The name is empty if word is not a flag.
func splitFlag(word string) (name, value string, attached bool) {
	switch {
	case strings.HasPrefix(word, "--"):
		return strings.Cut(word, "=")
	case len(word) < 2 || word[0] != '-':
		return "", "", false
	}
	return word[:2], word[2:], len(word) > 2
}

// nounFirst rewrites "topics list" and "list topics" as "topic list".
func (t *translation) nounFirst(args []string) []string {
	noun := func(i int) *kong.Node {
		if i >= len(args) {
			return nil
		}
		return cmp.Or(subcommand(t.command, args[i]), subcommand(t.command, strings.TrimSuffix(args[i], "s")))
	}
	if n := noun(0); n != nil {
		t.record(args[0], n.Name, "")
		return append([]string{n.Name}, args[1:]...)
	}
	n := noun(1)
	if n == nil || n.Leaf() || strings.HasPrefix(args[0], "-") {
		return args
	}
	verb, rest := args[0], args[2:]
	if subcommand(n, verb) == nil {
		named := len(rest) > 0 && !strings.HasPrefix(rest[0], "-")
		verb = verbEquivalent(verb, named)
	}
	swapped := append([]string{n.Name, verb}, rest...)
	if subcommand(n, verb) == nil && !slices.ContainsFunc(commandEquivalents(), func(e commandEquivalent) bool {
		_, _, ok := e.match(swapped[:2])
		return ok
	}) {
		t.record("", noEquivalent, "The resource comes first, as in \"chronik "+n.Name+" "+n.Children[0].Name+"\".")
		return swapped
	}
	t.record(args[0]+" "+args[1], n.Name+" "+verb, "")
	return swapped
}

func subcommand(parent *kong.Node, name string) *kong.Node {
	for _, n := range parent.Children {
		if n.Name == name || slices.Contains(n.Aliases, name) {
			return n
		}
	}
	return nil
}

func (t *translation) renameCommand(args []string) []string {
	for _, e := range commandEquivalents() {
		if rest, typed, ok := e.match(args); ok {
			t.record(typed, e.use, e.note)
			args = append(strings.Fields(e.use), rest...)
		}
	}
	return args
}

// match returns args without the words of e, and those words.
func (e commandEquivalent) match(args []string) (rest []string, typed string, ok bool) {
	rest = slices.Clone(args)
	var words []string
	for _, want := range strings.Fields(e.typed) {
		flag, stays := strings.CutSuffix(want, "=")
		at := slices.IndexFunc(rest, func(word string) bool {
			name, _, _ := splitFlag(word)
			return stays && name == flag || slices.Contains(strings.Split(want, "|"), word)
		})
		// A flag selects a command only where none is given: "topic alter t --delete" must not become "topic delete".
		if at < 0 || at > 0 && (want[0] != '-' || !strings.HasPrefix(rest[0], "-")) {
			return nil, "", false
		}
		if stays {
			words = append(words, flag)
		} else {
			words = append(words, rest[at])
			rest = slices.Delete(rest, at, at+1)
		}
	}
	return rest, strings.Join(words, " "), true
}

// findCommand descends to the command that args begin with, and returns the other words.
func (t *translation) findCommand(args []string) []string {
	for len(args) > 0 {
		next := subcommand(t.command, args[0])
		if next == nil {
			break
		}
		t.command, args = next, args[1:]
	}
	return args
}

// arguments sorts the words after the command into flags and arguments. A replacement is
// translated again, so one row of the table can build on another.
func (t *translation) arguments(args []string) {
	for range maxTranslated {
		if len(args) == 0 {
			if args = t.replaceSurplus(); len(args) == 0 {
				return
			}
		}
		word := args[0]
		args = args[1:]
		switch name, _, _ := splitFlag(word); {
		case word == "--":
			t.plain, args = append(t.plain, args...), nil
		case name == "":
			t.plain = append(t.plain, word)
		default:
			args = t.flag(word, args)
		}
	}
	t.incomplete = true
}

// flag keeps or replaces a flag, and returns the words that remain.
func (t *translation) flag(word string, args []string) []string {
	name, value, attached := splitFlag(word)
	afterValue := args
	if !attached && len(args) > 0 {
		value, afterValue = args[0], args[1:]
	}
	for _, e := range flagEquivalents() {
		if !e.spells(name) || !t.applies(e, name) {
			continue
		}
		if words, ok := e.expand(value); ok && e.value != "" && (attached || len(args) > 0) {
			return append(t.replace(e, name, words), afterValue...)
		} else if e.value == "" && !attached {
			return append(t.replace(e, name, words), args...)
		}
	}
	if own := t.ownFlag(name); own != nil && !own.IsBool() && len(afterValue) < len(args) {
		t.flags = append(t.flags, []string{word, value})
		return afterValue
	}
	t.flags = append(t.flags, []string{word})
	return args
}

// replaceSurplus replaces the first argument that the command has no place for.
func (t *translation) replaceSurplus() []string {
	places := 0
	for _, p := range t.command.Positional {
		if t.named["<"+p.Name+">"] == nil {
			places++
		}
	}
	for len(t.plain) > places {
		all := flagEquivalents()
		at := slices.IndexFunc(all, func(e flagEquivalent) bool {
			_, ok := e.expand(t.plain[places])
			return e.typed == surplus && t.applies(e, surplus) && ok
		})
		if at < 0 {
			break
		}
		words, _ := all[at].expand(t.plain[places])
		t.plain = slices.Delete(t.plain, places, places+1)
		if words = t.replace(all[at], "the extra argument", words); len(words) > 0 {
			return words
		}
	}
	return nil
}

func (e flagEquivalent) spells(name string) bool {
	return slices.Contains(strings.Fields(e.typed), name)
}

// expand returns the words of e.use for a value, and whether e covers that value.
func (e flagEquivalent) expand(value string) (words []string, ok bool) {
	pattern := regexp.MustCompile(`(?s)^(?:` + cmp.Or(e.value, anyValue) + `)$`)
	groups := pattern.FindStringSubmatchIndex(value)
	if groups == nil || e.use == "" || e.use == noEquivalent {
		return nil, groups != nil
	}
	for _, word := range strings.Split(e.use, " ") {
		words = append(words, string(pattern.ExpandString(nil, word, value, groups)))
	}
	return words, true
}

func (t *translation) applies(e flagEquivalent, name string) bool {
	if e.in != "" {
		return slices.Contains(strings.Split(e.in, ","), plainPath(t.command))
	}
	if slot, _, _ := strings.Cut(e.use, " "); strings.HasPrefix(slot, "<") &&
		!slices.ContainsFunc(t.command.Positional, func(p *kong.Positional) bool { return "<"+p.Name+">" == slot }) {
		return false
	}
	return t.ownFlag(name) == nil && (!t.command.Leaf() || t.ownFlag("--server") != nil)
}

func (t *translation) ownFlag(name string) *kong.Flag {
	for _, f := range t.command.Flags {
		if name == "--"+f.Name || f.Short != 0 && name == "-"+string(f.Short) {
			return f
		}
	}
	return nil
}

// replace applies e, and returns those of its words that are not a named argument.
func (t *translation) replace(e flagEquivalent, typed string, words []string) []string {
	use, _, _ := strings.Cut(e.use, " ")
	if strings.HasPrefix(use, "<") {
		t.named[use], words = append(t.named[use], words[1]), words[2:]
		use = "the " + use + " argument"
	} else if !strings.ContainsAny(e.use, "$\t") {
		use = e.use
	}
	t.record(typed, use, e.note)
	return words
}

// record notes a change. It never includes a value, which could be a password.
func (t *translation) record(typed, use, note string) {
	add := func(lines []string, line string) []string {
		if line == "" || slices.Contains(lines, line) {
			return lines
		}
		return append(lines, line)
	}
	t.notes = add(t.notes, note)
	switch use {
	case noEquivalent:
		t.incomplete = true
	case typed:
	case "":
		t.changes = add(t.changes, "Omit "+typed+".")
	default:
		t.changes = add(t.changes, "Instead of "+quoteCommand(typed)+", use "+quoteCommand(use)+".")
	}
}

// quoteCommand sets a command apart from the sentence around it. A flag or a description needs no quotation marks.
func quoteCommand(s string) string {
	if strings.HasPrefix(s, "-") || strings.HasPrefix(s, "the ") {
		return s
	}
	return `"` + s + `"`
}

// suggestion returns the translated command line for a shell, if it is valid and safe to print.
// It never suggests a deletion: other tools select what to delete differently, and a wrong guess loses data.
func (t *translation) suggestion(parsers parserSource) (line string, ok bool) {
	if t.incomplete || !t.command.Leaf() || t.command.Name == "delete" {
		return "", false
	}
	arguments, ok := t.orderedArguments()
	flags, consistent := t.distinctFlags()
	words := slices.Concat(strings.Fields(plainPath(t.command)), arguments, flags)
	if slices.ContainsFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		words = slices.Concat(strings.Fields(plainPath(t.command)), flags, []string{"--"}, arguments)
	}
	if !ok || !consistent || hasCredentials(words) || parseOnly(words, parsers) != nil {
		return "", false
	}
	line = "chronik"
	for _, word := range words {
		if word == "\t" { // a literal tab does not survive copying from a terminal
			line += ` "$(printf '\t')"`
		} else {
			line += " " + shellWord(word)
		}
	}
	return line, true
}

// orderedArguments puts each argument in its place. A missing one becomes its name in upper case.
func (t *translation) orderedArguments() (arguments []string, ok bool) {
	plain, needed := t.plain, 0
	for _, p := range t.command.Positional {
		values := t.named["<"+p.Name+">"]
		if values == nil && len(plain) > 0 {
			values, plain = plain[:1], plain[1:]
		}
		if len(values) > 1 && !p.IsCumulative() {
			return nil, false
		}
		if arguments = append(arguments, values...); values == nil {
			arguments = append(arguments, strings.ToUpper(p.Name))
		}
		if values != nil || p.Required {
			needed = len(arguments)
		}
	}
	return append(arguments[:needed], plain...), true
}

// distinctFlags drops repeated flags, and the default key separator if another one is given.
// It fails if a flag that takes one value has several, because only the last would count.
func (t *translation) distinctFlags() (words []string, ok bool) {
	seen := map[*kong.Flag][]string{}
	for _, flag := range t.flags {
		overridden := flag[len(flag)-1] == "\t" &&
			slices.ContainsFunc(t.flags, func(f []string) bool { return f[0] == flag[0] && !slices.Equal(f, flag) })
		name, _, _ := splitFlag(flag[0])
		switch own := t.ownFlag(name); {
		case overridden:
		case own == nil || own.IsCumulative() || seen[own] == nil:
			seen[own], words = flag, append(words, flag...)
		case !slices.Equal(seen[own], flag):
			return nil, false
		}
	}
	return words, true
}

// hasCredentials reports whether a command line contains a password or a token, which errors never repeat.
func hasCredentials(words []string) bool {
	password := regexp.MustCompile(`--user[=\x00][^\x00]*:|--server[=\x00][^\x00]*@|--push-header[=\x00]|(?i:password=)`)
	return password.MatchString(strings.Join(words, "\x00")) || slices.ContainsFunc(words, func(word string) bool {
		_, _, token := auth.SplitToken(word)
		return token
	})
}

// withoutPassword removes from a parser's error a value that is probably a password.
func withoutPassword(text string, remedies []string) string {
	if flag, _, ok := strings.Cut(text, ": bool value "); ok && strings.Contains(flag, "password") {
		return flag + " takes no value"
	}
	const unexpected = "unexpected argument"
	if strings.HasPrefix(text, unexpected) && (slices.Contains(remedies, usePassword) || slices.Contains(remedies, usePrompt)) {
		return unexpected
	}
	return text
}

// parseOnly parses a command line without running it.
func parseOnly(args []string, parsers parserSource) error {
	parser := parsers(Streams{Out: io.Discard, Err: io.Discard})
	parser.Exit = func(int) {}
	_, err := parser.Parse(canonical(args))
	return err
}
