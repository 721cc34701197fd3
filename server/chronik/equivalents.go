package main

// The tables in this file map what users of kcat, rpk and the Kafka scripts type to its Chronik
// equivalent. They only explain a command line that was rejected; they never change what runs.
// A row has a replacement only if the meaning is certainly the same. Otherwise it has
// noEquivalent and a note.

// commandEquivalent replaces the command of a command line.
type commandEquivalent struct {
	// typed are the leading words, with | between alternatives, and flags that may be anywhere.
	// A flag that ends in = stays in place for flagEquivalents.
	typed string
	use   string
	note  string
}

// flagEquivalent replaces a flag or a surplus argument.
type flagEquivalent struct {
	in    string // commands, separated by commas; empty: any client command that has no such flag itself
	typed string // spellings, separated by spaces
	value string // regular expression for the whole value; empty: the flag takes none
	// use are the words to use instead, with $0 for the value and $1 for its first group.
	// <NAME> passes the next word as that argument. Empty: the flag is not needed.
	use  string
	note string
}

const (
	surplus      = "argument" // as typed: an argument that the command has no place for
	noEquivalent = "!"        // as use: no command can be suggested
	anyValue     = `.*`

	stopsAtEnd = "consume stops at the end of the topic unless you add --follow."
	resetsNow  = "group reset takes effect immediately unless you add --dry-run."
	httpPort   = "--server takes a node's HTTP address (port 8080 by default), not its Kafka address."
	useLogin   = `Client properties are not used. Use flags such as --server and --group, and authenticate with "chronik login".`
	useQuota   = `Set quotas with "chronik quota set", and passwords with "chronik user create" or "chronik user alter".`

	deletesTopic = `topic delete deletes topics with all their records. To reset a config, use "chronik topic alter TOPIC --unset NAME".`
	deletesGroup = "group delete deletes groups with their committed offsets for all topics."
	deletesACLs  = `acl delete matches both allow and deny ACLs, for all hosts. Review them with "chronik acl list" first.`
	allowOrDeny  = `Create allow ACLs with "chronik acl allow" and deny ACLs with "chronik acl deny", each with its own user and --host.`
	oneACLName   = "Create one ACL for each user, resource and host. A name that ends in * matches a prefix."
	usePassword  = "Passwords are not accepted on the command line. Use --password-stdin, or let Chronik generate one."
	usePrompt    = "Passwords are not accepted on the command line. Use --user with --password-file, or enter the password at the prompt."
	useStdin     = "produce reads one record per line from stdin (echo TEXT | chronik produce TOPIC), or whole files with --file."
	noEscapes    = `-K and --key-separator take no escape sequences. For a tab, pass "$(printf '\t')".`
	noFormatIn   = "produce has no format strings, and -f means --file. Use --input for JSON or CSV, or split lines into key and value with --key-separator."
	noFormatOut  = "consume has no format strings, and -f means --follow. Use --output json and a tool such as jq."
	numberOffset = "A number after --to is an offset, never a Unix time. Write a time as in --to 2026-01-31T12:00:00Z."
)

// verbEquivalent translates a verb of tools such as kubectl. named means that a resource's name follows.
func verbEquivalent(verb string, named bool) string {
	switch verb {
	case "get", "show", "ls":
		if named && verb != "ls" {
			return "describe"
		}
		return "list"
	case "add", "new":
		return "create"
	case "edit", "update":
		return "alter"
	case "remove", "rm":
		return "delete"
	}
	return verb
}

// commandEquivalents apply in order, each to the result of those before it.
func commandEquivalents() []commandEquivalent {
	return []commandEquivalent{
		{"start|run|server|broker", "serve", ""},
		{"redpanda start", "serve", ""},
		{"stop", noEquivalent, "Stop a node with Ctrl-C or SIGTERM."},
		{"status|info|brokers|nodes", "cluster status", ""},
		{"kafka-topics|kafka-topics.sh", "topic", ""},
		{"consumer-groups|kafka-consumer-groups.sh", "group", ""},
		{"kafka-configs|kafka-configs.sh", "config", ""},
		{"kafka-acls|kafka-acls.sh", "acl", ""},
		{"producer|console-producer|kafka-console-producer.sh", "produce", ""},
		{"consumer|console-consumer|kafka-console-consumer.sh", "consume",
			"consume starts at the earliest record unless you add --from, and stops at the end unless you add --follow."},
		{"security acl", "acl", ""},
		{"security|acl user", "user", ""},
		{"secret create|generate", "secret new", ""},
		{"token revoke", "token delete", ""},

		{"-P", "produce", ""},
		{"-C", "consume", stopsAtEnd},
		{"-G=", "consume", stopsAtEnd},
		{"-L -t=", "topic describe", ""},
		{"-L", "topic list", `"chronik cluster status" lists the nodes.`},

		{"topic produce", "produce", ""},
		{"topic consume", "consume", stopsAtEnd},
		{"topic --list", "topic list", ""},
		{"topic --create", "topic create", ""},
		{"topic --describe", "topic describe", ""},
		{"topic --alter", "topic alter", ""},
		{"topic --delete", "topic delete", deletesTopic},
		{"topic alter-config", "topic alter", ""},
		{"topic add-partitions", noEquivalent, `Use "chronik topic alter TOPIC --partitions N", where N is the new total.`},
		{"config --alter", "topic alter", ""},
		{"config --describe", "topic describe", ""},

		{"group --list", "group list", ""},
		{"group --describe", "group describe", ""},
		{"group --delete", "group delete", deletesGroup},
		{"group --reset-offsets --execute", "group reset", resetsNow},
		{"group --reset-offsets", "group reset --dry-run", resetsNow},
		{"group seek", "group reset", resetsNow},

		{"registry schema|subject", "schema", ""},
		{"subjects|registry", "schema", ""},
		{"schema create", "schema register", ""},
		{"schema check-compatibility", "schema check", ""},
		{"schema describe", "schema get", ""},

		{"queue pause", "queue alter --pause", ""},
		{"queue resume", "queue alter --resume", ""},
		{"cron", "schedule", ""},

		{"cluster info|metadata|health|describe", "cluster status", ""},

		{"acl --list", "acl list", ""},
		{"acl --remove", "acl delete", deletesACLs},
		{"acl --add --deny-principal=", "acl deny", ""},
		{"acl --add --allow-principal=", "acl allow", ""},
		{"acl --add", noEquivalent, allowOrDeny},
		{"acl create --deny-principal=", "acl deny", ""},
		{"acl create --allow-principal=", "acl allow", ""},
		{"acl create", noEquivalent, allowOrDeny},
	}
}

// flagEquivalents are searched in order, and the first match applies.
func flagEquivalents() []flagEquivalent {
	const (
		brokers   = "--bootstrap-server --bootstrap-servers --broker-list --brokers --broker -b"
		property  = "--property --formatter-property --reader-property"
		topicEdit = "topic create,topic alter"
		topicConf = "topic alter,topic describe"
		aclEdit   = "acl allow,acl deny"
		aclName   = `[^,*\\]+|(?:User:)?\*` // rpk splits at commas, and * in a name is literal in Kafka
	)
	return []flagEquivalent{
		// Only the default port identifies the HTTP address: another one may belong to another cluster.
		{"", brokers, `(?:\w+://)?([^,@]*):(?:9092|8080)(?:,[^@]*)?`, "--server $1:8080", httpPort},
		{"", brokers, anyValue, noEquivalent, httpPort},
		{"", "-X", `brokers=(.*)`, "--brokers $1", ""},
		{"", "--zookeeper", anyValue, noEquivalent, "Chronik does not use ZooKeeper. " + httpPort},
		{"", "-X -F --command-config --command-property --consumer.config --producer.config --consumer-property --producer-property",
			anyValue, noEquivalent, useLogin},
		{"user create,user alter", "--password -p", anyValue, "--password-stdin", usePassword},
		{"user create,user alter", surplus, anyValue, noEquivalent, usePassword},
		{"login,logout,whoami", surplus, anyValue, noEquivalent, usePrompt},
		{"", "--password", anyValue, "", usePrompt},
		{"produce", "-f --format", anyValue, noEquivalent, noFormatIn},
		{"", "--json -J", "", "--output json", ""},
		{"", "--format", `json|text`, "--output $0", ""},

		{"acl list", "--principal", anyValue, "<user> $0", ""},
		{"acl delete", "--allow-principal --deny-principal --allow-host --deny-host", anyValue, noEquivalent, deletesACLs},
		{"acl allow", "--deny-principal --deny-host", anyValue, noEquivalent, allowOrDeny},
		{"acl deny", "--allow-principal --allow-host", anyValue, noEquivalent, allowOrDeny},
		{aclEdit, "--allow-principal --deny-principal", aclName, "<user> $0", ""},
		{aclEdit, "--allow-host --deny-host", aclName, "--host $0", ""},
		{aclEdit, "--operation", anyValue, "<operation> $0", ""},
		{aclEdit, "--topic", aclName, "<resource> topic:$0", ""},
		{aclEdit, "--group", aclName, "<resource> group:$0", ""},
		{aclEdit, "--transactional-id", aclName, "<resource> transactional-id:$0", ""},
		{aclEdit, "--cluster", "", "<resource> cluster", ""},
		{aclEdit, "--allow-principal --deny-principal --allow-host --deny-host --topic --group --transactional-id",
			anyValue, noEquivalent, oneACLName},
		{aclEdit, "--resource-pattern-type", anyValue, noEquivalent, "End a name with * to match a prefix, as in 'topic:orders*'."},
		{aclEdit, "--producer --consumer", "", noEquivalent,
			`Use "chronik user alter NAME --produce TOPIC" or "chronik user alter NAME --consume TOPIC --group GROUP".`},

		{"group reset", "--topic --topics -t", `([^:]+):(.+)`, "<topic> $1 --partition $2", ""},
		{"topic list", "--topic -t", anyValue, "<prefix> $0", ""},
		{"", "--topic --topics -t", anyValue, "<topic> $0", ""},
		{"", "--group -g", anyValue, "<group> $0", ""},

		{"produce", surplus, anyValue, noEquivalent, useStdin},
		{"produce,consume", "-K", `.*\\.*`, noEquivalent, noEscapes},
		{"produce", "-P", "", "", ""},
		{"produce", "-l", anyValue, noEquivalent, "To write each line of a file, redirect stdin: chronik produce TOPIC < FILE"},
		{"produce", property, `parse\.key=true`, "--key-separator \t", "--key-separator splits each line into key and value."},
		{"produce,consume", property, `key\.separator=(.+)`, "--key-separator $1", ""},
		{"produce", "-H --header", `([^=:]+):(.*)`, "--header $1=$2", ""},
		{"produce,bench produce", "--acks", `-1`, "--acks all", ""},
		{"produce,bench produce", "--acks", `1`, "--acks leader", ""},
		{"produce,bench produce", "--acks", `0`, "--acks none", ""},
		{"produce", "--request-required-acks", anyValue, "--acks $0", ""},
		{"produce", "-z --compression --compression-codec", anyValue, "", "produce has no compression option."},

		{"consume", "-C", "", "", stopsAtEnd},
		{"consume", "--from-beginning", "", "--from earliest", "consume starts at the earliest record by default."},
		{"consume", "-o --offset --from", `beginning|start|oldest`, "--from earliest", ""},
		{"consume", "-o --offset --from", `end|newest`, noEquivalent, "To wait for new records only, use --from latest --follow."},
		{"consume", "-o --offset", `earliest|latest|-?\d+`, "--from $0", ""},
		{"consume", "-o --offset", `[se]?@.*`, noEquivalent, "Select a time range with --since and --until, as in --since 2h."},
		{"consume", "-o --offset", `stored`, noEquivalent, "To resume from committed offsets, use --group NAME."},
		{"consume", "-e --exit", "", "", stopsAtEnd},
		{"consume", "--timeout-ms", anyValue, "", stopsAtEnd},
		{"consume", "-c --max-messages --num --count", anyValue, "--limit $0", ""},
		{"consume", "-G", anyValue, "--group $0", ""},
		{"consume", "-D", anyValue, "--delimiter $0", ""},
		{"consume", property, `print\.key=true`, "--key-separator \t", "--key-separator prints the key before each value."},
		{"consume", property, `print\.\w+=true`, "--output json", "--output json includes the partition, offset, timestamp, key and headers."},
		{"consume", "-f --format", `[^-].*`, noEquivalent, noFormatOut},
		{"consume", "-d", anyValue, noEquivalent, "-d means --delimiter. There is no debug option."},

		{topicEdit, "-p", anyValue, "--partitions $0", ""},
		{"topic create", "-r --replicas", anyValue, "--replication-factor $0", ""},
		{topicEdit, surplus, `.+=.*`, "--config $0", ""},
		{"topic create", surplus, anyValue, noEquivalent, "topic create takes one topic. Set the number of partitions with --partitions."},
		{"topic alter", "--add-config", `(?i).*(?:password=|_rate=).*`, noEquivalent, useQuota},
		{topicEdit, "--add-config", `([^=]+)=\[([^]]*)\]`, "--config $1=$2", ""},
		{topicEdit, "--add-config", `([^=]+=(?:\[[^]]*\]|[^,[]*)),(.+)`, "--add-config $1 --add-config $2", ""},
		{topicEdit, "--add-config --set --topic-config", anyValue, "--config $0", ""},
		{"topic alter", "--delete-config --delete", anyValue, "--unset $0", ""},
		{topicConf, "--entity-type", `topics`, "", ""},
		{topicConf, "--entity-type", `users|clients`, noEquivalent, useQuota},
		{topicConf, "--entity-type", anyValue, noEquivalent, `Node settings are flags of "chronik serve". "chronik config print" shows them.`},
		{topicConf, "--entity-name", anyValue, "<topic> $0", ""},

		{"group reset", "--to-earliest", "", "--to earliest", resetsNow},
		{"group reset", "--to-latest", "", "--to latest", resetsNow},
		{"group reset", "--to-offset", `\d+`, "--to $0", resetsNow},
		{"group reset", "--to-datetime", anyValue, noEquivalent, "Use --to. A time is in your time zone unless it includes one, such as Z."},
		{"group reset", "--to", `\d{9,}`, noEquivalent, numberOffset},
		{"group reset", "--to", `start|beginning`, "--to earliest", ""},
		{"group reset", "--to", `end`, "--to latest", ""},
		{"group reset", "--execute", "", "", resetsNow},
		{"group reset", "--by-duration --shift-by", anyValue, noEquivalent, "Use --to with an offset, or with a time such as --to=-2h."},
		{"group reset", "--all-topics", "", noEquivalent, "Run group reset once for each topic."},
		{"group describe", "--members --offsets --state --verbose", "", "", "group describe always shows the state, members and offsets."},

		{"schema register,schema check", "--schema --file -f", anyValue, "<file> $0", ""},
		{"schema get,schema delete", "--schema-version", anyValue, "--version $0", ""},
		{"schema get,schema delete", surplus, `latest|\d+`, "--version $0", ""},
		{"schema compatibility,schema mode", surplus, anyValue, "--set $0", ""},
		{"", "--subject", anyValue, "<subject> $0", ""},
		{"consume", "--use-schema-registry", "", "--decode", ""},

		{"apply", surplus, anyValue, "--file $0", ""},
		{"serve", surplus, `.*\.ya?ml`, "--config $0", ""},
		{"serve", surplus, `.*\.properties`, noEquivalent,
			`Chronik does not read Kafka properties. "chronik config print" prints a file for --config.`},
	}
}
