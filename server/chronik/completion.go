package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/client"
)

// CompletionCmd writes a script that completes commands and flags. The script
// is made from the grammar itself, so it never lags behind it.
type CompletionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell: bash, zsh or fish."`
}

// Help shows how to load the script.
func (CompletionCmd) Help() string {
	return `Examples:

    source <(chronik completion bash)
    source <(chronik completion zsh)
    chronik completion fish > ~/.config/fish/completions/chronik.fish`
}

// Run writes the script.
func (c CompletionCmd) Run(streams Streams, parser *kong.Kong) error {
	nodes := completionNodes(parser.Model.Node, nil)
	switch c.Shell {
	case "fish":
		return writeFish(streams.Out, nodes)
	case "zsh":
		// zsh reads bash's completion functions once told to.
		if _, err := io.WriteString(streams.Out, "autoload -U +X bashcompinit && bashcompinit\n"); err != nil {
			return err
		}
	}
	return writeBash(streams.Out, nodes)
}

// NamesCmd prints the names that completion offers, one on each line.
type NamesCmd struct {
	Remote `embed:""`
	Of     string `arg:"" enum:"topic,group,queue,schedule,subject,mirror"`
	Prefix string `arg:"" optional:""`
}

// What a person waits for after a key, and can look through.
const (
	namesTime = 2 * time.Second
	namesMost = 200
)

var errEnoughNames = errors.New("enough names")

// Run says nothing of failures: a person is typing.
func (c NamesCmd) Run(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, Streams{Err: io.Discard}) // nor is he asked for a password
	if err != nil {
		return nil
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, namesTime)
	defer cancel()
	n := 0
	show := func(name string) error {
		if n++; n > namesMost {
			return errEnoughNames
		}
		internal := strings.HasPrefix(name, "__") && c.Prefix == ""
		if internal || strings.ContainsFunc(name, controlsTerminal) { // these would be several words, or move the cursor
			return nil
		}
		_, err := fmt.Fprintln(streams.Out, name)
		return err
	}
	switch c.Of {
	case "topic":
		_ = api.Topics(ctx, c.Prefix, func(t client.Topic) error { return show(t.Name) })
	case "queue":
		_ = api.Queues(ctx, c.Prefix, func(q client.Queue) error { return show(q.Name) })
	case "schedule":
		_ = api.Schedules(ctx, c.Prefix, "", func(s client.Schedule) error { return show(s.Name) })
	case "mirror":
		mirrors, _ := api.Mirrors(ctx, c.Prefix)
		for i := range mirrors {
			_ = show(mirrors[i].Name) // there are fewer than namesMost
		}
	case "subject":
		subjects, _ := api.Registry().Subjects(ctx, c.Prefix, false)
		for _, name := range subjects {
			if show(name) != nil {
				break
			}
		}
	default:
		_ = api.Groups(ctx, c.Prefix, func(g client.GroupSummary) error { return show(g.Group) })
	}
	return nil
}

// completionNode is one command: the words that lead to it, and what may
// follow.
type completionNode struct {
	path     string // "" for the root, "topic create"
	commands []*kong.Node
	flags    []*kong.Flag

	positional []*kong.Positional
}

func completionNodes(n *kong.Node, path []string) []completionNode {
	node := completionNode{path: strings.Join(path, " "), positional: n.Positional}
	var below []completionNode
	for _, child := range n.Children {
		if child.Hidden {
			continue
		}
		node.commands = append(node.commands, child)
		below = append(below, completionNodes(child, append(slices.Clone(path), child.Name))...)
	}
	for _, group := range n.AllFlags(true) {
		node.flags = append(node.flags, group...)
	}
	return append([]completionNode{node}, below...)
}

// words are what may stand after the command, commands first.
func (n completionNode) words() []string {
	var words []string
	for _, c := range n.commands {
		words = append(words, c.Name)
	}
	for _, f := range n.flags {
		words = append(words, "--"+f.Name)
	}
	return words
}

// names are of what names may stand after the command: topic, group, queue, schedule, subject, mirror.
func (n completionNode) names() (of []string) {
	for _, p := range n.positional {
		if slices.Contains([]string{"topic", "group", "queue", "schedule", "subject", "mirror"}, p.Name) {
			of = append(of, p.Name)
		}
	}
	return of
}

// takesFile reports whether a file follows a name. The names must then not hide the files.
func (n completionNode) takesFile() bool {
	return len(n.positional) > 1 && n.positional[1].Name == "file"
}

// named are the flags whose value is such a name.
func (n completionNode) named() []*kong.Flag {
	return slices.DeleteFunc(slices.Clone(n.flags), func(f *kong.Flag) bool { return f.Name != "topic" && f.Name != "group" })
}

// enums are the flags with a fixed set of values.
func (n completionNode) enums() []*kong.Flag {
	return slices.DeleteFunc(slices.Clone(n.flags), func(f *kong.Flag) bool { return f.Enum == "" })
}

func writeBash(w io.Writer, nodes []completionNode) error {
	var b strings.Builder
	b.WriteString("_chronik() {\n  local cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD-1]} path= words= names= server= last= w n\n")
	b.WriteString("  for w in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n    [ \"$w\" = = ] && continue\n" +
		"    [ \"$last\" = --server ] && server=$w\n    last=$w\n    case \"$path $w\" in\n")
	for _, n := range nodes[1:] {
		fmt.Fprintf(&b, "      %q) path=%q ;;\n", " "+n.path, " "+n.path)
	}
	b.WriteString("    esac\n  done\n  case \"$path:$prev\" in\n")
	for _, n := range nodes {
		for _, f := range n.enums() {
			fmt.Fprintf(&b, "    %q) words=%q ;;\n", pathKey(n.path)+":--"+f.Name, strings.Join(f.EnumSlice(), " "))
		}
		for _, f := range n.named() {
			fmt.Fprintf(&b, "    %q) names=%s ;;\n", pathKey(n.path)+":--"+f.Name, f.Name)
		}
	}
	b.WriteString("    *) case \"$path\" in\n")
	for _, n := range nodes {
		if n.takesFile() {
			fmt.Fprintf(&b, "      %q) case \"$cur\" in -*) words=%q ;; esac; [ \"$prev\" = \"${path##* }\" ] && names=%q ;;\n",
				pathKey(n.path), strings.Join(n.words(), " "), strings.Join(n.names(), " "))
			continue
		}
		fmt.Fprintf(&b, "      %q) words=%q names=%q ;;\n", pathKey(n.path), strings.Join(n.words(), " "), strings.Join(n.names(), " "))
	}
	// compgen would run what stands in $( ) within a name.
	b.WriteString("    esac ;;\n  esac\n  COMPREPLY=($(compgen -W \"$words\" -- \"$cur\"))\n" +
		"  case \"$cur\" in -*) return ;; esac\n  for w in $names; do\n" +
		"    while IFS= read -r n; do COMPREPLY+=(\"$(printf %q \"$n\")\"); done \\\n" +
		"      < <(\"${COMP_WORDS[0]}\" __names ${server:+--server \"$server\"} -- \"$w\" \"$cur\" 2>/dev/null)\n  done\n}\n")
	b.WriteString("complete -o default -F _chronik chronik\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// pathKey is the path as the script's variable holds it: a space before each
// word.
func pathKey(path string) string {
	if path == "" {
		return ""
	}
	return " " + path
}

func writeFish(w io.Writer, nodes []completionNode) error {
	var b strings.Builder
	b.WriteString("function __chronik_at\n  set -l path\n  for w in (commandline -opc)[2..-1]\n" +
		"    string match -q -- '-*' $w; or set path $path $w\n  end\n" +
		"  set -l n (count $argv)\n  test $n -eq 0; and test (count $path) -eq 0; and return 0\n" +
		"  test $n -gt 0; and test \"$path[1..$n]\" = \"$argv\"\nend\n")
	for _, n := range nodes {
		at := "__chronik_at " + n.path
		for _, c := range n.commands {
			fmt.Fprintf(&b, "complete -c chronik -f -n %s -a %s -d %s\n", quote(at), c.Name, quote(c.Help))
		}
		for _, name := range n.names() {
			fmt.Fprintf(&b, "complete -c chronik -f -n %s -a %s\n", quote(at), quote(fishNames(name)))
		}
		if n.takesFile() {
			fmt.Fprintf(&b, "complete -c chronik -F -n %s\n", quote(at))
		}
		for _, f := range n.flags {
			fmt.Fprintf(&b, "complete -c chronik -n %s -l %s", quote(at), f.Name)
			if f.Short != 0 {
				fmt.Fprintf(&b, " -s %c", f.Short)
			}
			if f.Enum != "" {
				fmt.Fprintf(&b, " -x -a %s", quote(strings.Join(f.EnumSlice(), " ")))
			} else if slices.Contains(n.named(), f) {
				fmt.Fprintf(&b, " -x -a %s", quote(fishNames(f.Name)))
			} else if !f.IsBool() {
				b.WriteString(" -r")
			}
			fmt.Fprintf(&b, " -d %s\n", quote(f.Help))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func fishNames(of string) string {
	return "(chronik __names -- " + of + " (commandline -ct) 2>/dev/null)"
}

// quote makes s one word of a shell.
func quote(s string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s) + "'"
}
