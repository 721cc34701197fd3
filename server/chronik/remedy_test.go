package main

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
)

// mistakes are command lines from other tools, each with a line of the error that it must get.
func mistakes() [][2]string {
	const tab = `"$(printf '\t')"`
	return [][2]string{
		{"start --data-dir d", "Use: chronik serve --data-dir d"},
		{"redpanda start", "Use: chronik serve"},
		{"stop", "Stop a node with Ctrl-C or SIGTERM."},
		{"serve server.properties", `Chronik does not read Kafka properties. "chronik config print" prints a file for --config.`},
		{"serve missing.yaml", "Instead of the extra argument, use --config."},
		{"status", "Use: chronik cluster status"},
		{"cluster info -X brokers=n1:9092", "Use: chronik cluster status --server n1:8080"},
		{"queue pause q", "Use: chronik queue alter q --pause"},
		{"queue resume q", "Use: chronik queue alter q --resume"},
		{"cron list", "Use: chronik schedule list"},
		{"secret create s", "Use: chronik secret new s"},
		{"token revoke abc", `Instead of "token revoke", use "token delete".`},

		// The verb before the resource, plurals, and files without a flag
		{"create topic x --partitions 3", "Use: chronik topic create x --partitions 3"},
		{"--server n1:8080 list topics", "Use: chronik topic list --server n1:8080"},
		{"get queues", "Use: chronik queue list"},
		{"get queue q", "Use: chronik queue describe q"},
		{"get schema s", "Use: chronik schema get s"},
		{"add user bob", "Use: chronik user create bob"},
		{"run schedule s", "Use: chronik schedule run s"},
		{"pause queue q", "Use: chronik queue alter q --pause"},
		{"delete topic x", `Instead of "delete topic", use "topic delete".`},
		{"empty topic x", `The resource comes first, as in "chronik topic create".`},
		{"users list", "Use: chronik user list"},
		{"queues pause q", "Use: chronik queue alter q --pause"},
		{"mirrors", `Instead of "mirrors", use "mirror".`},
		{"apply shop.yaml --dry-run", "Use: chronik apply --dry-run --file shop.yaml"},
		{"apply -f a.yaml b.yaml c.yaml", "Use: chronik apply -f a.yaml --file b.yaml --file c.yaml"},

		// kcat
		{"-b n1:9092 -C -t orders -o beginning -e", "Use: chronik consume orders --from earliest --server n1:8080"},
		{"-C -torders -o-10 -c5 -K: -D; -p 0", "Use: chronik consume orders --from -10 --limit 5 -K: --delimiter ';' -p 0"},
		{"-P -b n1:9092,n2:9092 -t orders -K: -z gzip", "Use: chronik produce orders --server n1:8080 -K:"},
		{"-b n1:9092 -G billing orders payments", "Use: chronik consume orders payments --group billing --server n1:8080"},
		{"-L -J", "Use: chronik topic list --output json"},
		{"-L -t orders", "Use: chronik topic describe orders"},
		{"-C", "Use: chronik consume TOPIC"},
		{"consume -C -t orders", "Use: chronik consume orders"},
		{"consume orders -e", stopsAtEnd},
		{"consume orders -o end", "To wait for new records only, use --from latest --follow."},
		{"consume orders -o stored", "To resume from committed offsets, use --group NAME."},
		{"consume orders -o s@1700000000000", "Select a time range with --since and --until, as in --since 2h."},
		{"consume orders -f %k:%s", noFormatOut},
		{"produce orders -P", "Use: chronik produce orders"},
		{"produce orders -l lines.txt", "To write each line of a file, redirect stdin: chronik produce TOPIC < FILE"},

		// The console producer and consumer
		{"produce orders hello", useStdin},
		{"produce --topic orders hello world -k a", useStdin},
		{"console-producer --broker-list n1:9092 --topic t", "Use: chronik produce t --server n1:8080"},
		{"produce t --property parse.key=true", "Use: chronik produce t --key-separator " + tab},
		{"produce t --property parse.key=true --property key.separator=:", "Use: chronik produce t --key-separator :"},
		{"produce t --request-required-acks 1", "Use: chronik produce t --acks leader"},
		{"produce t --acks -1", "Use: chronik produce t --acks all"},
		{"produce t --acks=0", "Use: chronik produce t --acks none"},
		{"consume orders --from-beginning", "Use: chronik consume orders --from earliest"},
		{"consume orders --from beginning", "Use: chronik consume orders --from earliest"},
		{"consumer --topic t --group g --max-messages 3 --timeout-ms 10", "Use: chronik consume t --group g --limit 3"},
		{"consume t --property print.key=true", "Use: chronik consume t --key-separator " + tab},
		{"consume t --property print.offset=true --property print.headers=true", "Use: chronik consume t --output json"},
		{"consume t --consumer.config client.properties", useLogin},
		{"consume t --from-beginning --skip-message-on-error", "Instead of --from-beginning, use --from earliest."},

		// kafka-topics.sh and kafka-configs.sh
		{"topic --list", "Use: chronik topic list"},
		{"--bootstrap-server=PLAINTEXT://[::1]:9092 topic list", "Use: chronik topic list --server '[::1]:8080'"},
		{"topic list --bootstrap-server n1:8080 --topic orders", "Use: chronik topic list orders --server n1:8080"},
		{"topics --create --topic t --partitions 3", "Use: chronik topic create t --partitions 3"},
		{"topic --describe --topic t", "Use: chronik topic describe t"},
		{"topic --alter --topic t --partitions 6", "Use: chronik topic alter t --partitions 6"},
		{"topic --delete --topic t", `Instead of "topic --delete", use "topic delete".`},
		{"topic create t 3", "topic create takes one topic. Set the number of partitions with --partitions."},
		{"topic alter t retention.ms=1h", "Use: chronik topic alter t --config retention.ms=1h"},
		{"configs --alter --entity-type topics --entity-name t --add-config cleanup.policy=[compact,delete],retention.ms=5",
			"Use: chronik topic alter t --config cleanup.policy=compact,delete --config retention.ms=5"},
		{"topic alter t --delete-config retention.ms", "Use: chronik topic alter t --unset retention.ms"},
		{"config --alter --entity-type users --entity-name bob --add-config producer_byte_rate=1024", useQuota},
		{"config --describe --entity-type brokers", `Node settings are flags of "chronik serve". "chronik config print" shows them.`},

		// kafka-consumer-groups.sh
		{"consumer-groups --list", "Use: chronik group list"},
		{"group --describe --group g --members", "Use: chronik group describe g"},
		{"group --delete --group a --group b", "Instead of --group, use the <group> argument."},
		{"group reset g t --to-earliest --execute", "Use: chronik group reset g t --to earliest"},
		{"group --reset-offsets --topic t --group g --to-latest", "Use: chronik group reset g t --dry-run --to latest"},
		{"group --reset-offsets --topic t:0,1 --group g --to-offset 7 --execute", "Use: chronik group reset g t --partition 0,1 --to 7"},
		{"group reset g t --shift-by -5", "Use --to with an offset, or with a time such as --to=-2h."},
		{"group reset g --all-topics --to earliest", "Run group reset once for each topic."},

		// kafka-acls.sh
		{"acls --list --principal User:bob", "Use: chronik acl list User:bob"},
		{"acl --add --allow-principal User:bob --topic t --operation Read", "Use: chronik acl allow User:bob Read topic:t"},
		{"acl --add --deny-principal User:bob --operation Alter --cluster --deny-host 10.0.0.7",
			"Use: chronik acl deny User:bob Alter cluster --host 10.0.0.7"},
		{"acl --remove --allow-principal User:bob --group g", deletesACLs},
		{"acl --add --allow-principal User:bob --topic t --resource-pattern-type prefixed",
			"End a name with * to match a prefix, as in 'topic:orders*'."},
		{"acl --add --allow-principal User:bob --producer --topic t",
			`Use "chronik user alter NAME --produce TOPIC" or "chronik user alter NAME --consume TOPIC --group GROUP".`},

		// rpk
		{"topics ls --format json", "Use: chronik topic list --output json"},
		{"topic produce t -H a:b", "Use: chronik produce t --header a=b"},
		{"topic consume t --offset start --num 1", "Use: chronik consume t --from earliest --limit 1"},
		{"topic create t -p 3 -r 1", "Use: chronik topic create t --partitions 3 --replication-factor 1"},
		{"topic alter-config t --set a=1 --delete b", "Use: chronik topic alter t --config a=1 --unset b"},
		{"topic add-partitions t --num 2", `Use "chronik topic alter TOPIC --partitions N", where N is the new total.`},
		{"group seek g --to start --topics t", "Use: chronik group reset g t --to earliest"},
		{"group seek g --to end", "Use: chronik group reset g TOPIC --to latest"},
		{"security acl create --allow-principal bob --operation write --transactional-id x",
			"Use: chronik acl allow bob write transactional-id:x"},
		{"acl create --deny-principal bob --operation all --topic t", "Use: chronik acl deny bob all topic:t"},
		{"security user create bob -p hunter2", "Use: chronik user create bob --password-stdin"},
		{"topic list --user bob --password hunter2", "Use: chronik topic list --user bob"},

		// Credentials are not repeated.
		{"topics ls -X sasl.password=hunter2", useLogin},
		{"topics ls --user bob:hunter2", `Instead of "topics", use "topic".`},
		{"topic list -b http://bob:hunter2@n1:9092", httpPort},
		{"user create bob hunter2", usePassword},
		{"user alter bob --new-password hunter2", usePassword},
		{"user alter bob --new-password=hunter2", "chronik: --new-password takes no value"},
		{"login --user bob hunter2", usePrompt},
		{"topics alter t -c ssl.key.password=hunter2", `Instead of "topics", use "topic".`},
		{"token revoke chronik_id_hunter2", `Instead of "token revoke", use "token delete".`},
		{"config --alter --entity-name bob --add-config SCRAM-SHA-256=[password=hunter2]", useQuota},

		// Without an equivalent there is no guess.
		{"consume t -Z", "chronik: unknown flag -Z"},
		{"serve -b n1:9092", "chronik: unknown flag -b"},
	}
}

func TestMistakesGetTheEquivalent(t *testing.T) {
	t.Setenv("CHRONIK_SERVER", "http://127.0.0.1:1")
	for _, tc := range mistakes() {
		got := chronik(t, "", strings.Fields(tc[0])...)
		lines := strings.Split(got.err, "\n")
		if got.code != exitUsage || got.out != "" || !slices.Contains(lines, tc[1]) || strings.Contains(got.err, "hunter2") {
			t.Errorf("chronik %s: exit code %d, stdout %q, stderr:\n%swant the line:\n%s", tc[0], got.code, got.out, got.err, tc[1])
		}
	}
}

func remedyFor(args []string) []string {
	var parsers borrowedParsers
	defer parsers.release()
	lines, _ := remedy(grammar(), args, parsers.get)
	return lines
}

// A suggestion that would do something other than what was typed is worse than none.
func TestNoSuggestionChangesTheMeaning(t *testing.T) {
	const acl = " --operation read --topic t"
	for args, note := range map[string]string{
		"topic describe t --delete":             "",
		"group describe g --delete":             "",
		"topic delete -r --topic t.*":           "",
		"topic --topic t --delete retention.ms": deletesTopic,
		"topic --delete t retention.ms":         deletesTopic,
		"group --delete --group g --topic t":    deletesGroup,
		"group --delete --group g t":            deletesGroup,

		"acl --remove --allow-principal bob":                     deletesACLs,
		"acl --remove --allow-principal bob" + acl:               deletesACLs,
		"security acl delete --deny-principal bob" + acl:         deletesACLs,
		"acl allow --deny-principal eve" + acl:                   allowOrDeny,
		"acl deny --allow-principal bob" + acl:                   allowOrDeny,
		"acl create --deny-role r" + acl:                         allowOrDeny,
		"acl --add --allow-principal a --deny-principal b" + acl: allowOrDeny,
		"acl --add --allow-principal a --deny-host h" + acl:      allowOrDeny,
		"acl --add --deny-principal a --allow-host h" + acl:      allowOrDeny,
		"acl create --deny-principal a,b" + acl:                  oneACLName,
		"acl create --deny-principal a" + acl + ",u":             oneACLName,
		"acl --add --allow-principal a" + acl + "*":              oneACLName,

		"acl --add --deny-principal a --deny-host h --deny-host i" + acl:                 "",
		"acl --add --allow-principal a --resource-pattern-type prefixed" + acl:           "",
		"group --reset-offsets --group g --topic t --shift-by 1 --to-earliest --execute": "",
		"topic alter t" + strings.Repeat(" --add-config a=1", maxTranslated):             "",

		"group seek g --to 1622505600 --topics t":               numberOffset,
		"group reset g t --to-datetime 2026-01-31T12:00:00.000": "",
		"group reset g t --to-earliest --to-latest":             "",
		`-P -t t -K \t`:                                     noEscapes,
		"-P -t t f.txt":                                     useStdin,
		"topic consume t -f json":                           noFormatOut,
		"topic produce t -f %k":                             noFormatIn,
		"topic produce t --format json":                     noFormatIn,
		"-C -t t -o end -e":                                 "",
		"-C -t t -d broker":                                 "",
		"consumer --topic t --consumer-property group.id=g": useLogin,
		"-C -b n1:29192 -t t":                               httpPort,
		"-C -b n1:19092 -t t":                               httpPort,
		"topics --zookeeper zk:2181 --create --topic t":     "",
	} {
		lines := remedyFor(strings.Fields(args))
		if strings.Contains(strings.Join(lines, "\n"), "Use: ") || note != "" && !slices.Contains(lines, note) {
			t.Errorf("chronik %s: %q", args, lines)
		}
	}
}

func TestPasswordsWithSpacesAreNotRepeated(t *testing.T) {
	for _, flag := range [][]string{
		{"--user", "bob smith:hunter2"}, {"--user=bob smith:hunter2"},
		{"--server", "bob:my hunter2@n1"}, {"--server=n1, bob:hunter2@n2"}, {"-b", "bob:my hunter2@n1:9092"},
	} {
		lines := remedyFor(append([]string{"topics", "list"}, flag...))
		if len(lines) == 0 || strings.Contains(strings.Join(lines, "\n"), "hunter2") {
			t.Errorf("%q: %q", flag, lines)
		}
	}
}

// A shell reads the user's text in a suggestion back unchanged.
func TestSuggestionsAreQuoted(t *testing.T) {
	var script, want strings.Builder
	script.WriteString("chronik() { printf '<%s>' \"$@\"; }\n")
	for _, text := range []string{`it's`, `{"a": "$HOME"}`, "$(echo run) `echo run`; *", `a\nb`, "-n", "$1", "~", "two\nlines", ""} {
		lines := remedyFor([]string{"produce", "-t", "t " + text, "-k", text})
		line, ok := strings.CutPrefix(lines[len(lines)-1], "Use: ")
		if !ok {
			t.Fatalf("%q: %q", text, lines)
		}
		fmt.Fprintln(&script, line)
		fmt.Fprintf(&want, "<produce><t %[1]s><-k><%[1]s>", text)
	}
	got, err := exec.CommandContext(t.Context(), "sh", "-c", script.String()).CombinedOutput()
	if err != nil || string(got) != want.String() {
		t.Errorf("%v: got\n%s\nwant\n%s\nfrom\n%s", err, got, &want, &script)
	}
}

// The tables refer only to commands that exist.
func TestEquivalentsNameCommands(t *testing.T) {
	known := []string{""}
	for _, n := range commands(grammar()) {
		known = append(known, plainPath(n))
	}
	for _, e := range flagEquivalents() {
		e.expand("") // panics on a bad pattern
		for command := range strings.SplitSeq(e.in, ",") {
			if !slices.Contains(known, command) {
				t.Errorf("%s: there is no command %q", e.typed, command)
			}
		}
	}
	for _, e := range commandEquivalents() {
		if command, _, _ := strings.Cut(e.use, " -"); e.use != noEquivalent && !slices.Contains(known, command) {
			t.Errorf("%s: there is no command %q", e.typed, command)
		}
	}
}

func TestCorrectedExpressionEndsItsLine(t *testing.T) {
	var out strings.Builder
	complain(Streams{Err: &out}, &client.Problem{Code: "invalid_parameter", Detail: "where: wrong; try: json.a > 1"})
	if want := "chronik: where: wrong; try: json.a > 1\n(invalid_parameter)\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestAdviceForTheWrongPort(t *testing.T) {
	for _, tc := range []struct {
		server string
		err    error
		want   string
	}{
		{"localhost:9092", io.EOF, "9092 is the default Kafka port, but this command uses the HTTP API: try --server localhost:8080"},
		{"https://[::1]:7070", client.ErrNoNode,
			"7070 is the default peer port, but this command uses the HTTP API: try --server 'https://[::1]:8080'"},
		{"n1:8080", io.EOF, ""},
		{"n1:9092", errors.New("topic t has partitions 0 to 2"), ""},
		{"n1:9092", &client.Problem{Code: "unknown_topic"}, ""},
	} {
		if got := wrongPort(tc.server, tc.err); got != tc.want {
			t.Errorf("%s, %v: %q", tc.server, tc.err, got)
		}
	}
}
