package compat

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// library is a row of the matrix. drivers/README.md describes its driver's protocol.
type library struct {
	name string
	// pinFile has the library's version right after the text pinPrefix.
	pinFile, pinPrefix string
	label              string // in the documentation; %s is the version. The default is the name and the version.
	// build installs the driver and returns its command line.
	build func(*testing.T) []string
	// ignoresTransactions: the library has no transactional producer, and its consumer returns transaction
	// markers as records. TestMatrixOnKafka verifies that; there it returns aborted records, too.
	ignoresTransactions bool
}

var libraries = []library{
	{name: "Java", pinFile: "testdata/pom.xml", pinPrefix: "<kafka.version>", build: javaDriver},
	{name: "librdkafka", pinFile: pythonPins, pinPrefix: "confluent-kafka==", build: pythonDriver("librdkafka"),
		label: "librdkafka (confluent-kafka %s)"},
	{name: "franz-go", pinFile: goPins, pinPrefix: "/franz-go v", build: goDriver("franz-go")},
	{name: "Sarama", pinFile: goPins, pinPrefix: "/sarama v", build: goDriver("sarama")},
	// With this setting Sarama sends Fetch v10, like kafka-go, for which Chronik adapts its responses.
	{name: "Sarama for 2.1", pinFile: goPins, pinPrefix: "/sarama v", build: goDriver("sarama-2.1"),
		label: "Sarama %s, `Version` 2.1.0"},
	{name: "kafka-go", pinFile: goPins, pinPrefix: "/kafka-go v", build: goDriver("kafka-go"), ignoresTransactions: true},
	{name: "KafkaJS", pinFile: "drivers/kafkajs/package.json", pinPrefix: `"kafkajs": "`, build: kafkaJSDriver},
	{name: "aiokafka", pinFile: pythonPins, pinPrefix: "aiokafka==", build: pythonDriver("aiokafka")},
	{name: "kafka-python", pinFile: pythonPins, pinPrefix: "kafka-python==", build: pythonDriver("kafka_python")},
}

const (
	goPins     = "drivers/go/go.mod"
	pythonPins = "drivers/python/requirements.txt"
)

func javaDriver(t *testing.T) []string {
	need(t, "javac", "a JDK of 25 or newer")
	dir := t.TempDir()
	// Only what the client needs: Log4j and the broker's jars slow down the start.
	all, err := filepath.Glob(jars(t) + "/*.jar")
	if err != nil {
		t.Fatal(err)
	}
	needed := slices.DeleteFunc(all, func(jar string) bool {
		return !slices.ContainsFunc([]string{"kafka-clients-", "slf4j-api-", "snappy-java-", "lz4-java-", "zstd-jni-"},
			func(prefix string) bool { return strings.HasPrefix(filepath.Base(jar), prefix) })
	})
	classPath := strings.Join(append(needed, dir), ":")
	command{limit: 5 * time.Minute}.must(t, "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-Xlint:all", "-Werror",
		"-cp", classPath, "-d", dir, "drivers/java/Driver.java")
	// A killed JVM leaves the codecs' libraries in its temporary directory.
	return slices.Concat([]string{"java"}, quickStart(), []string{"-Djava.io.tmpdir=" + dir, "-Xmx256m", "-cp", classPath, "Driver"})
}

func goDriver(name string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		program := filepath.Join(workDir(t, "drivers-go"), "driver")
		command{dir: "drivers/go", limit: 10 * time.Minute}.must(t, "go", "build", "-buildvcs=false", "-o", program, ".")
		return []string{program, name}
	}
}

func pythonDriver(name string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		return []string{pythonWith(t, "drivers-python", pythonPins), "-B", "drivers/python/" + name + "_driver.py"}
	}
}

// pythonWith returns the interpreter of a cached environment that has the pinned packages.
func pythonWith(t *testing.T, name, pinFile string) string {
	need(t, "python3", "Python 3.15 or newer")
	dir := installed(t, name, pinFile, func(dir string) {
		install := command{limit: 10 * time.Minute}
		install.must(t, "python3", "-m", "venv", "--clear", dir)
		install.must(t, filepath.Join(dir, "bin/pip"), "install", "--quiet", "--disable-pip-version-check", "--requirement", pinFile)
	})
	return filepath.Join(dir, "bin/python")
}

func kafkaJSDriver(t *testing.T) []string { return nodeDriver(t, "kafkajs") }

// nodeDriver installs the package in drivers/NAME.
func nodeDriver(t *testing.T, name string) []string {
	need(t, "npm", "npm (Debian's package of that name)")
	copyTo := func(dir string, files ...string) {
		command{dir: "drivers/" + name}.must(t, "cp", append(files, dir)...)
	}
	dir := installed(t, "drivers-"+name, "drivers/"+name+"/package-lock.json", func(dir string) {
		copyTo(dir, "package.json", "package-lock.json")
		command{dir: dir, limit: 10 * time.Minute}.must(t, "npm", "ci", "--silent", "--no-audit", "--no-fund")
	})
	copyTo(dir, "driver.js", "tsconfig.json")
	command{dir: dir, limit: 5 * time.Minute}.must(t, "node", "node_modules/typescript/bin/tsc") // checks the JSDoc types
	return []string{"node", filepath.Join(dir, "driver.js")}
}

// installed returns a cached directory, after calling install unless it was filled from the same pins.
func installed(t *testing.T, name, pinFile string, install func(dir string)) string {
	t.Helper()
	pins, err := os.ReadFile(pinFile)
	if err != nil {
		t.Fatal(err)
	}
	dir := workDir(t, name)
	stamp := filepath.Join(dir, "installed-pins")
	if have, err := os.ReadFile(stamp); err == nil && slices.Equal(have, pins) {
		return dir
	}
	install(dir)
	if err := os.WriteFile(stamp, pins, 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// driver is a running driver process.
type driver struct {
	stdin io.Writer

	mu       sync.Mutex
	received map[string][]logRecord // by topic
	failures map[string]error       // by topic
	left     map[string]bool        // by group
	exited   error
}

// startDriver runs a driver until the test ends. A failed test shows its standard error.
func startDriver(t *testing.T, args []string, broker string) *driver {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), args[0], slices.Concat(args[1:], []string{broker})...)
	cmd.Stderr = &stderr
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	d := &driver{stdin: stdin, received: map[string][]logRecord{}, failures: map[string]error{}, left: map[string]bool{}}
	var running sync.WaitGroup
	running.Go(func() {
		lines := bufio.NewScanner(stdout)
		for lines.Scan() {
			if !d.parse(lines.Text()) {
				t.Log(lines.Text())
			}
		}
		err := errors.Join(errors.New("the driver exited"), lines.Err(), cmd.Wait())
		d.mu.Lock()
		defer d.mu.Unlock()
		d.exited = err
	})
	t.Cleanup(func() {
		running.Wait()
		if t.Failed() && stderr.Len() > 0 {
			t.Logf("standard error of the driver:\n%s", tail(stderr.String()))
		}
	})
	return d
}

// parse stores a line of the protocol, and reports whether it is one.
func (d *driver) parse(line string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch words := strings.Split(line, " "); {
	case len(words) > 2 && words[1] == "error":
		d.failures[words[0]] = errors.New(strings.Join(words[2:], " "))
	case len(words) == 2 && words[1] == "left":
		d.left[words[0]] = true
	case len(words) == 5 && words[1] == "record":
		offset, offsetErr := strconv.ParseInt(words[2], 10, 64)
		key, keyErr := hex.DecodeString(words[3])
		value, valueErr := hex.DecodeString(words[4])
		if err := errors.Join(offsetErr, keyErr, valueErr); err != nil {
			d.failures[words[0]] = err
		}
		d.received[words[0]] = append(d.received[words[0]], logRecord{offset, string(key), string(value)})
	default:
		return false
	}
	return true
}

func (d *driver) send(t *testing.T, words ...string) {
	t.Helper()
	if _, err := fmt.Fprintln(d.stdin, strings.Join(words, " ")); err != nil {
		t.Fatal(err)
	}
}

// result returns what the driver has reported for a topic so far.
func (d *driver) result(topic string) ([]logRecord, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.received[topic]), errors.Join(d.failures[topic], d.exited)
}
