package compat

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// jars fetches Apache Kafka's jars and returns their folder. Tests call it, and
// build what they need, before t.Parallel: nothing is compiled while suites run.
func jars(t *testing.T) string {
	t.Helper()
	need(t, "java", "a JDK of 25 or newer")
	return mavenJars(t, workDir(t, "java"), "testdata/pom.xml")
}

// mavenJars fetches what a POM names into a folder in dir, and returns that.
func mavenJars(t *testing.T, dir, file string, settings ...string) string {
	t.Helper()
	need(t, "mvn", "Maven (maven)")
	pom, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lib := filepath.Join(dir, fmt.Sprintf("lib-%.8x", sha256.Sum256(fmt.Append(pom, settings))))
	if _, err := os.Stat(lib); err == nil {
		return lib
	}
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), pom, 0o644); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=" + lib + ".tmp"}, settings...)
	command{dir: dir, limit: 10 * time.Minute}.must(t, "mvn", args...)
	if err := os.Rename(lib+".tmp", lib); err != nil {
		t.Fatal(err)
	}
	return lib
}

// quickStart returns the options of a short-lived JVM, which would spend most of its time verifying and optimizing classes.
func quickStart() []string {
	return []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"}
}

// java returns the options for a program in Kafka's jars.
func java(lib, heap string) []string {
	return append(quickStart(), "-Xmx"+heap, "-cp", lib+"/*")
}

// javaTool are the options for a short program. Setting up Log4j would take a third of its time.
func javaTool(lib, heap string) []string {
	return append(java(lib, heap), "-Dlog4j2.loggerContextFactory=org.apache.logging.log4j.simple.SimpleLoggerContextFactory")
}

// javaProgram is one that runs beside the test.
type javaProgram struct {
	cmd   *exec.Cmd
	log   string        // the file of what it prints
	ended chan struct{} // closed when it has
}

// launch starts a program in a directory. It is killed when the test ends.
func launch(t *testing.T, dir string, args ...string) *javaProgram {
	t.Helper()
	args = append([]string{"-Djava.io.tmpdir=" + t.TempDir()}, args...) // a killed JVM leaves libraries there
	return launchProgram(t, dir, "java", args...)
}

// launchProgram is launch for any executable.
func launchProgram(t *testing.T, dir, name string, args ...string) *javaProgram {
	t.Helper()
	log, err := os.CreateTemp(dir, "log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := &javaProgram{cmd: exec.Command(name, args...), log: log.Name(), ended: make(chan struct{})}
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, log, log
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = p.cmd.Wait(); close(p.ended) }()
	t.Cleanup(p.kill)
	return p
}

// kill is SIGKILL; it returns when the process is gone.
func (p *javaProgram) kill() {
	_ = p.cmd.Process.Kill() // has ended already: nothing to kill
	<-p.ended
}

// said is what the program has printed.
func (p *javaProgram) said() string {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// javaStep is a call of one of Apache Kafka's tools.
type javaStep struct {
	name  string
	class string // of package org.apache.kafka.tools, unless it has a dot of its own in front
	args  string
	stdin string
	want  []string // regular expressions, each on some line
}

// javaSteps use the tools as kafka-topics.sh and its like call them, each with
// --bootstrap-server. N, and NUMBER in an expectation, is the number of records
// of the loads.
var javaSteps = []javaStep{
	{"api versions", "BrokerApiVersionsCommand", "", "",
		[]string{"^\\S+ \\(id: 1 rack: null.*-> \\(", `^\S+ \(id: 3 rack: null`, `Produce\(0\): 0 to 13`, `JoinGroup\(11\): 0 to 9`}},
	{"create", "TopicCommand", "--create --topic jt --partitions 3 --replication-factor 3 --config retention.ms=100000000", "",
		[]string{`^Created topic jt\.`}},
	{"describe", "TopicCommand", "--describe --topic jt", "",
		[]string{`PartitionCount: 3\s+ReplicationFactor: 3\s+Configs: retention\.ms=100000000`,
			`Partition: 2\s+Leader: [123]\s+Replicas: \S+\s+Isr: [123],[123],[123]`}},
	{"list", "TopicCommand", "--list", "", []string{`^jt$`}},
	{"more partitions", "TopicCommand", "--alter --topic jt --partitions 4", "", nil},
	{"console producer", "ConsoleProducer", "--topic jt --reader-property parse.key=true --reader-property key.separator=:", keyed(100), nil},
	{"console consumer", "consumer.ConsoleConsumer", "--topic jt --from-beginning --max-messages 100 --group jg --timeout-ms 30000", "",
		[]string{`^value 0$`, `^value 99$`, `^Processed a total of 100 messages`}},
	{"offsets", "GetOffsetShell", "--topic jt", "", []string{`^jt:0:\d+$`, `^jt:3:\d+$`}},
	{"groups", "consumer.group.ConsumerGroupCommand", "--list", "", []string{`^jg$`}},
	{"group", "consumer.group.ConsumerGroupCommand", "--describe --group jg", "",
		[]string{`^Consumer group 'jg' has no active members`, `^jg\s+jt\s+3\s+(\d+)\s+\d+\s+0\s`}},
	{"reset", "consumer.group.ConsumerGroupCommand", "--group jg --topic jt --reset-offsets --to-earliest --execute", "",
		[]string{`^jg\s+jt\s+0\s+0`}},
	{"read again", "consumer.ConsoleConsumer", "--topic jt --max-messages 100 --group jg --timeout-ms 30000", "",
		[]string{`^value 42$`, `^Processed a total of 100 messages`}},
	{"consumer protocol", "consumer.ConsoleConsumer", "--topic jt --from-beginning --max-messages 100 --group jc --timeout-ms 30000 " +
		"--command-property group.protocol=consumer", "",
		[]string{`^value 0$`, `^value 99$`, `^Processed a total of 100 messages`}},
	{"consumer groups", "consumer.group.ConsumerGroupCommand", "--list --type consumer", "", []string{`^jc\s+Consumer\s*$`}},
	{"consumer group", "consumer.group.ConsumerGroupCommand", "--describe --group jc --state", "",
		[]string{`^jc\s+\S+:\d+\s+\([123]\)\s+uniform\s+Empty\s+0`}},
	{"its offsets", "consumer.group.ConsumerGroupCommand", "--describe --group jc", "", []string{`^jc\s+jt\s+3\s+(\d+)\s+\d+\s+0\s`}},
	{"everything in its log", "consumer.ConsoleConsumer", "--topic __consumer_offsets --from-beginning --timeout-ms 5000 " +
		"--formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter", "",
		[]string{`"group":"jc","topic":"jt"`}},
	{"delete group", "consumer.group.ConsumerGroupCommand", "--delete --group jg", "",
		[]string{`Deletion of requested consumer groups \('jg'\) was successful`}},
	{"producer performance", "ProducerPerformance", "--topic jp --num-records N --record-size 100 --throughput -1 --command-property acks=all", "",
		[]string{`^NUMBER records sent`}},
	{"consumer performance", "ConsumerPerformance", "--topic jp --num-records N --timeout 30000", "",
		[]string{`, NUMBER, `}},
	{"verifiable producer", "VerifiableProducer", "--topic jv --max-messages 1000 --throughput -1", "",
		[]string{`"sent":1000,"acked":1000`}},
	{"verifiable consumer", "VerifiableConsumer", "--topic jv --group-id jvg --max-messages 1000 --reset-policy earliest", "",
		[]string{`"name":"partitions_assigned"`, `"name":"offsets_committed".*"offset":1000.*"success":true`, `"shutdown_complete"`}},
	{"verifiable consumer, protocol", "VerifiableConsumer", "--topic jv --group-id jvc --max-messages 1000 --reset-policy earliest " +
		"--group-protocol consumer --group-remote-assignor range", "",
		[]string{`"name":"partitions_assigned"`, `"name":"offsets_committed".*"offset":1000.*"success":true`, `"shutdown_complete"`}},
	{"topic configs", ".kafka.admin.ConfigCommand", "--entity-type topics --entity-name jt --describe --all", "",
		[]string{`retention\.ms=100000000 .*DYNAMIC_TOPIC_CONFIG:retention\.ms=100000000`,
			`max\.message\.bytes=1048588 .*DEFAULT_CONFIG`}},
	{"alter config", ".kafka.admin.ConfigCommand", "--entity-type topics --entity-name jt --alter --add-config retention.ms=12345", "",
		[]string{`^Completed updating config for topic jt`}},
	{"broker configs", ".kafka.admin.ConfigCommand", "--entity-type brokers --entity-name 2 --describe --all", "",
		[]string{`node\.id=2 `}},
	{"features", "FeatureCommand", "describe", "", []string{`metadata\.version.*FinalizedVersionLevel: 4\.0-IV3`}},
	{"defaults of brokers", ".kafka.admin.ConfigCommand",
		"--entity-type brokers --entity-default --alter --add-config log.retention.ms=86400000", "",
		[]string{`^Completed updating default config for brokers`}},
	{"reassign, throttled", "reassign.ReassignPartitionsCommand",
		"--reassignment-json-file testdata/reassign.json --execute --throttle 50000000", "",
		[]string{`^The inter-broker throttle limit was set to 50000000 B/s`, `^Successfully started partition reassignment for jt-0`}},
	{"verify", "reassign.ReassignPartitionsCommand", "--reassignment-json-file testdata/reassign.json --verify", "",
		[]string{`^Reassignment of partition jt-0 is completed`, `^Clearing broker-level throttles on brokers 1,2,3`}},
	{"log directories", "LogDirsCommand", "--describe --topic-list jp", "", []string{`"partition":"jp-0","size":\d{4,}`}},
	{"quorum", "MetadataQuorumCommand", "describe --status", "",
		[]string{`^LeaderId:\s+[123]$`, `^CurrentVoters:.*"id": 1.*"id": 2.*"id": 3`}},
	{"quorum members", "MetadataQuorumCommand", "describe --replication", "", []string{`Leader\s*$`, `Follower\s*$`}},
	{"elections", "LeaderElectionCommand", "--election-type preferred --topic jt --partition 0", "",
		[]string{`Valid replica already elected for partitions jt-0|Successfully completed leader election`}},
	{"producers", "TransactionsCommand", "describe-producers --topic jv --partition 0", "", []string{`ProducerId\s+ProducerEpoch`}},
	{"delete topic", "TopicCommand", "--delete --topic jt", "", nil},
}

func keyed(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "key %d:value %d\n", i, i)
	}
	return b.String()
}

// TestJavaTools runs Apache Kafka's command line tools, one after the other,
// against three nodes.
func TestJavaTools(t *testing.T) {
	full := wanted(t)
	lib := jars(t)
	t.Parallel()
	nodes := start(t, 3, 1)
	records := "100000"
	if full {
		records = "2000000"
	}
	// The first tool saves the classes that it has loaded, which halves the time of the others.
	archive := filepath.Join(t.TempDir(), "classes.jsa")
	sharing := "-XX:ArchiveClassesAtExit=" + archive
	for _, s := range javaSteps {
		t.Run(s.name, func(t *testing.T) {
			class := "org.apache.kafka.tools." + s.class
			if strings.HasPrefix(s.class, ".") {
				class = s.class[1:]
			}
			args := append(javaTool(lib, "256m"), sharing, "-Xlog:disable", class, "--bootstrap-server", nodes)
			args = append(args, strings.Fields(strings.ReplaceAll(s.args, "-records N", "-records "+records))...)
			out := command{stdin: s.stdin, limit: 3 * time.Minute}.must(t, "java", args...)
			sharing = "-XX:SharedArchiveFile=" + archive
			for _, want := range s.want {
				want = strings.ReplaceAll(want, "NUMBER", records)
				if !regexp.MustCompile(`(?m)` + want).MatchString(out) {
					t.Errorf("nothing like %q in\n%s", want, tail(out))
				}
			}
		})
	}
}
