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
		_, err := io.WriteString(streams.Out, "#compdef chronik\n"+shellGrammar(nodes)+zshCompletion)
		return err
	}
	_, err := io.WriteString(streams.Out, shellGrammar(nodes)+bashCompletion)
	return err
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
		for _, name := range append([]string{child.Name}, child.Aliases...) {
			below = append(below, completionNodes(child, append(slices.Clone(path), name))...)
		}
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

// shellGrammar returns a function for bash and zsh. Its arguments are the words before the cursor, and $cur is
// the word at it. It sets the caller's $choices, $names and $server. In zsh, $path and $words are reserved.
func shellGrammar(nodes []completionNode) string {
	var b strings.Builder
	b.WriteString("_chronik_grammar() {\n  local at= prev= w\n  for w in \"$@\"; do\n    [ \"$w\" = = ] && continue\n" +
		"    case \"$prev $w\" in '--server '*) server=$w ;; *' --server='*) server=${w#*=} ;; esac\n    prev=$w\n    case \"$at $w\" in\n")
	for _, n := range nodes[1:] {
		fmt.Fprintf(&b, "      %[1]q) at=%[1]q ;;\n", pathKey(n.path))
	}
	b.WriteString("    esac\n  done\n  case \"$at:$prev\" in\n")
	for _, n := range nodes {
		for _, f := range n.enums() {
			fmt.Fprintf(&b, "    %q) choices=%q ;;\n", pathKey(n.path)+":--"+f.Name, strings.Join(f.EnumSlice(), " "))
		}
		for _, f := range n.named() {
			fmt.Fprintf(&b, "    %q) names=%s ;;\n", pathKey(n.path)+":--"+f.Name, f.Name)
		}
	}
	b.WriteString("    *) case \"$at\" in\n")
	for _, n := range nodes {
		if n.takesFile() {
			fmt.Fprintf(&b, "      %q) case \"$cur\" in -*) choices=%q ;; esac; [ \"$prev\" = \"${at##* }\" ] && names=%q ;;\n",
				pathKey(n.path), strings.Join(n.words(), " "), strings.Join(n.names(), " "))
			continue
		}
		fmt.Fprintf(&b, "      %q) choices=%q names=%q ;;\n", pathKey(n.path), strings.Join(n.words(), " "), strings.Join(n.names(), " "))
	}
	b.WriteString("    esac ;;\n  esac\n  case \"$cur\" in -*) names= ;; esac\n}\n")
	return b.String()
}

// Names do not pass through compgen, which would run a $( ) in them.
const bashCompletion = `_chronik() {
  local cur=${COMP_WORDS[COMP_CWORD]} choices= names= server= before=() w n=
  [ "$cur" = = ] && cur=
  for w in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do # bash splits host:port into three words
    if [ "$w" = : ] || [ "$n" = : ]; then before[${#before[@]}-1]+=$w; else before+=("$w"); fi
    n=$w
  done
  _chronik_grammar "${before[@]}"
  COMPREPLY=($(compgen -W "$choices" -- "$cur"))
  for w in $names; do
    while IFS= read -r n; do COMPREPLY+=("$(printf %q "$n")"); done \
      < <("${COMP_WORDS[0]}" __names ${server:+--server "$server"} -- "$w" "$cur" 2>/dev/null)
  done
}
complete -o default -F _chronik chronik
`

// The script can be sourced, also before compinit, or installed as _chronik in $fpath.
const zshCompletion = `_chronik() {
  local -a before=("${(@Q)words[2,CURRENT-1]}") found
  compset -P 1 '--*=' && before+=("${IPREFIX%=}")
  local cur=${(Q)PREFIX} choices= names= server= w
  _chronik_grammar "${before[@]}"
  found=(${=choices})
  for w in ${=names}; do
    found+=(${(f)"$(${(Q)~words[1]} __names ${server:+--server=$server} -- "$w" "$cur" 2>/dev/null)"})
  done
  compadd -a found || _files
}
if [ "${funcstack[1]}" = _chronik ]; then
  _chronik "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }
  compdef _chronik chronik
fi
`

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
	b.WriteString("set -g __chronik_commands")
	for _, n := range nodes[1:] {
		b.WriteString(" " + quote(pathKey(n.path)))
	}
	b.WriteString(fishFunctions)
	for _, n := range nodes {
		at := "__chronik_at " + quote(pathKey(n.path))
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

const fishFunctions = `
function __chronik_at
  set -l at ''
  for w in (commandline -opc)[2..-1]
    contains -- "$at $w" $__chronik_commands; and set at "$at $w"
  end
  test "$at" = "$argv[1]"
end
function __chronik_names
  set -l words (commandline -opc)
  set -l server (string match -r -- ' --server[ =](\S+)' "$words")[2]
  chronik __names --server=$server -- $argv[1] (commandline -ct | string replace -r -- '^--[^=]*=' '') 2>/dev/null
end
`

func fishNames(of string) string { return "(__chronik_names " + of + ")" }

// quote makes s one word of a shell.
func quote(s string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s) + "'"
}
