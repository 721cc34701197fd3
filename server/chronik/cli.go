package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
)

// Exit codes. They are part of the interface.
const (
	exitOK       = 0
	exitFailed   = 1
	exitUsage    = 2
	exitConflict = 3
	exitDrift    = 4
)

// CLI is the grammar of the command line.
type CLI struct {
	Serve       ServeCmd       `cmd:"" help:"Run a node."`
	Topic       TopicCmd       `cmd:"" help:"Create, list, describe, alter and delete topics."`
	Produce     ProduceCmd     `cmd:"" help:"Write records from stdin or from files."`
	Consume     ConsumeCmd     `cmd:"" help:"Read records and print them to stdout."`
	Group       GroupCmd       `cmd:"" help:"List, describe, reset and delete consumer groups."`
	Queue       QueueCmd       `cmd:"" help:"Manage work queues, and run a command for each of their records."`
	Schedule    ScheduleCmd    `cmd:"" help:"Write records at the times of a cron expression."`
	Schema      SchemaCmd      `cmd:"" help:"Register, check, list, delete and import schemas."`
	Apply       ApplyCmd       `cmd:"" help:"Make topics, queues, users and other resources match YAML or JSON files."`
	Export      ExportCmd      `cmd:"" help:"Print the cluster's resources as a file for apply."`
	Transaction TransactionCmd `cmd:"" help:"List, describe and abort transactions."`
	Cluster     ClusterCmd     `cmd:"" help:"Show cluster status, drain or remove nodes, spread replicas, back up and restore."`
	Storage     StorageCmd     `cmd:"" help:"Manage the continuous backup in an object store, such as S3."`
	Mirror      MirrorCmd      `cmd:"" help:"Copy topics from Kafka or another Chronik cluster, and promote them."`
	Health      HealthCmd      `cmd:"" help:"Check whether a node is ready."`
	Bench       BenchCmd       `cmd:"" help:"Measure throughput and latency."`
	Config      ConfigCmd      `cmd:"" help:"Print or validate a node's configuration."`
	Secret      SecretCmd      `cmd:"" help:"Create, check and rotate the cluster's secret file."`
	Login       LoginCmd       `cmd:"" help:"Log in and save the session for other commands."`
	Logout      LogoutCmd      `cmd:"" help:"Log out on this machine, or everywhere."`
	Whoami      WhoamiCmd      `cmd:"" help:"Show the current user."`
	User        UserCmd        `cmd:"" help:"Create, alter, list, describe, log out and delete users."`
	Token       TokenCmd       `cmd:"" help:"Create, list and revoke API tokens."`
	ACL         ACLCmd         `cmd:"" name:"acl" help:"Manage and check access control lists (ACLs)."`
	Quota       QuotaCmd       `cmd:"" help:"Manage rate limits for users and clients."`
	Security    SecurityCmd    `cmd:"" help:"Show, enforce or stop enforcing authentication."`
	Completion  CompletionCmd  `cmd:"" help:"Print a shell completion script."`
	Version     VersionCmd     `cmd:"" help:"Print the version."`
	Names       NamesCmd       `cmd:"" name:"__names" hidden:"" help:"Names for completion."`
	CheckFiles  CheckFilesCmd  `cmd:"" name:"__check-files" hidden:"" help:"Check the files of apply without a cluster."`
}

// Help is the end of "chronik --help".
func (CLI) Help() string {
	return `Start a node with "chronik serve". Then write a record and read it back, with the CLI or
with curl.

Examples:

    chronik serve
    echo hello | chronik produce greetings
    chronik consume greetings
    curl -d hello localhost:8080/v1/topics/greetings/records
    curl "localhost:8080/v1/topics/greetings/records?from=earliest"`
}

// usageError is a mistake in how the command was called that the grammar could
// not see.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error {
	return usageError{fmt.Errorf(format, args...)}
}

// exitCode carries kong's wish to end (after --help) out of the parser, which
// expects its exit function not to return.
type exitCode int

// run parses and runs one command line and returns the exit code.
func run(ctx context.Context, args []string, streams Streams) int {
	return runWith(ctx, args, streams, func(s Streams) *kong.Kong { return newParser(&CLI{}, s) })
}

// parserSource returns an unused parser. Tests recycle parsers, because building one takes 25 ms.
type parserSource func(Streams) *kong.Kong

func runWith(ctx context.Context, args []string, streams Streams, parsers parserSource) (code int) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case exitCode:
			code = exitStatus(int(r))
		default:
			panic(r)
		}
	}()
	parser := parsers(streams)
	kctx, err := parser.Parse(canonical(args))
	if err != nil {
		return complain(streams, hideStoreURLs(parseFailure(err, parser.Model.Node, args, parsers), args))
	}
	strange := strangers(os.Environ(), parser.Model)
	target := kctx.Selected().Target.Addr().Interface()
	if _, serves := target.(*ServeCmd); !serves { // a node has a log for it
		for _, s := range strange {
			if s.meant != "" {
				fmt.Fprintf(streams.Err, "chronik: %s has no effect, did you mean %s?\n", s.name, s.meant)
			}
		}
	}
	var unconfirmed unconfirmedNodes
	kctx.BindTo(client.OnUnconfirmed(ctx, unconfirmed.add), (*context.Context)(nil))
	kctx.Bind(streams, parser, strange)
	err = runCommand(kctx, target)
	if errors.As(err, new(usageError)) {
		if lines, _ := remedy(parser.Model.Node, args, parsers); len(lines) > 0 {
			err = fmt.Errorf("%w\n%s", err, strings.Join(lines, "\n"))
		}
	}
	unconfirmed.warn(streams.Err)
	code = complain(streams, hideStoreURLs(err, args))
	if far, ok := target.(interface{ advise(error) string }); ok && err != nil {
		if advice := far.advise(err); advice != "" {
			fmt.Fprintln(streams.Err, advice)
		}
	}
	return code
}

// runCommand calls the Run method of the selected command. If the command embeds
// Remote, Run may take a *client.Client, which is created before the call and closed
// after it. A command that must check its arguments before a password prompt calls
// Remote.client instead.
func runCommand(kctx *kong.Context, command any) error {
	c, ok := command.(interface{ remote() *Remote })
	if !ok {
		return kctx.Run()
	}
	c.remote().given = givenFlags(kctx)
	var api *client.Client
	err := kctx.BindToProvider(func(ctx context.Context, streams Streams) (_ *client.Client, err error) {
		api, err = c.remote().client(ctx, streams)
		return api, err
	})
	if err == nil {
		err = kctx.Run()
	}
	if api != nil {
		api.Close()
	}
	return err
}

// givenFlags are the flags of the command line, without those of the environment.
func givenFlags(kctx *kong.Context) map[string]bool {
	given := map[string]bool{}
	for _, p := range kctx.Path {
		if p.Flag != nil && !p.Resolved {
			given[p.Flag.Name] = true
		}
	}
	return given
}

// canonical gives other spellings that people try, "help topic create",
// "--version" and "--server X topic list", the form that the grammar has.
func canonical(args []string) []string {
	remote, args := leadingRemote(args)
	if len(remote) > 0 && len(args) > 0 && args[0] != "help" && !strings.HasPrefix(args[0], "-") {
		// Before the command's own flags: of two the last one counts.
		own := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "-") })
		if own < 0 {
			own = len(args)
		}
		return slices.Concat(args[:own], remote, args[own:])
	}
	switch {
	case len(args) == 0:
		return []string{"--help"}
	case args[0] == "help":
		return append(slices.Clone(args[1:]), "--help")
	case args[0] == "--version":
		return append([]string{"version"}, args[1:]...)
	default:
		return args
	}
}

// remoteFlags are the names of Remote's flags.
func remoteFlags() []string {
	return []string{"--server", "--ca", "--user", "--password-file", "--token-file", "--secret-file", "--output", "-o"}
}

// leadingRemote splits off flags of Remote that stand before the command.
func leadingRemote(args []string) (remote, rest []string) {
	n := 0
	for n < len(args) {
		name, _, whole := strings.Cut(args[n], "=")
		switch {
		case !slices.Contains(remoteFlags(), name):
			return args[:n], args[n:]
		case whole:
			n++
		case n+1 == len(args): // the value is missing: the parser says so
			return nil, args
		default:
			n += 2
		}
	}
	return args[:n], args[n:]
}

func newParser(cli *CLI, streams Streams) *kong.Kong {
	return kong.Must(cli,
		kong.Name("chronik"),
		kong.Description("A log service that you can curl."),
		kong.Writers(streams.Out, streams.Err),
		kong.Exit(func(code int) { panic(exitCode(code)) }),
		kong.WithHyphenPrefixedParameters(true), // --from -10
		config.Typed(),
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)),
		kong.PostBuild(inheritExamples),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true, WrapUpperBound: 100}),
	)
}

// parseFailure turns a parser's error into a usage error, with the remedy and a pointer
// to help. A configuration file that cannot be read is not a usage error.
func parseFailure(err error, root *kong.Node, args []string, parsers parserSource) error {
	var parse *kong.ParseError
	if !errors.As(err, &parse) || errors.Is(err, config.ErrFile) {
		return err
	}
	lines, command := remedy(root, args, parsers)
	if command == nil && parse.Context != nil {
		command = parse.Context.Selected()
	}
	text := withoutPassword(err.Error(), lines)
	// Kong guesses by spelling, which makes every short flag a candidate for any other.
	if len(lines) > 0 || strings.HasPrefix(text, "unknown flag -") && !strings.HasPrefix(text, "unknown flag --") {
		text, _, _ = strings.Cut(text, ", did you mean ")
	}
	help := "chronik --help"
	if command != nil && command != root {
		help = "chronik " + plainPath(command) + " --help"
	}
	return usagef("%s\nTry %q.", strings.Join(append([]string{text}, lines...), "\n"), help)
}

// plainPath is a command's path without aliases and arguments.
func plainPath(n *kong.Node) string {
	if n.Parent == nil || n.Parent.Type == kong.ApplicationNode {
		return n.Name
	}
	return plainPath(n.Parent) + " " + n.Name
}

func exitStatus(code int) int {
	if code == 0 {
		return exitOK
	}
	return exitUsage
}

// complain writes err for a person and returns the exit code that it means.
func complain(streams Streams, err error) int {
	if err == nil {
		return exitOK
	}
	fmt.Fprintf(streams.Err, "chronik: %s\n", escapeControls(err.Error()))
	if _, ok := errors.AsType[usageError](err); ok {
		return exitUsage
	}
	if errors.Is(err, errKeyConflict) {
		return exitConflict
	}
	if errors.Is(err, errDrift) {
		return exitDrift
	}
	return exitFailed
}
