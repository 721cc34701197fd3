package compat

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// librdkafkaPackage is the npm package whose sources hold librdkafka and its
// tests.
const librdkafkaPackage = "@confluentinc/kafka-javascript@1.10.1"

// librdkafkaTest is a line of testdata/librdkafka.txt.
type librdkafkaTest struct{ number, how, name string }

func librdkafkaTests(t *testing.T) (list []librdkafkaTest) {
	t.Helper()
	f, err := os.Open("testdata/librdkafka.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	line := regexp.MustCompile(`^(\d{4}) (run|txn|slow|skip) +(\w+)( # .+)?$`)
	for sc := bufio.NewScanner(f); sc.Scan(); {
		text := sc.Text()
		if text == "" || text[0] == '#' {
			continue
		}
		m := line.FindStringSubmatch(text)
		if m == nil || (m[2] == "skip") != (m[4] != "") {
			t.Fatalf("testdata/librdkafka.txt: %q is not NUMBER run|txn|slow|skip NAME, with a # REASON to skip", text)
		}
		list = append(list, librdkafkaTest{number: m[1], how: m[2], name: m[3]})
	}
	return list
}

// TestLibrdkafka runs librdkafka's tests, with groups of the classic protocol and
// of the consumer one (KIP-848), each against a node of its own. They wait for most
// of their time, hence run beside each other. Tests that are about the other protocol
// skip themselves.
func TestLibrdkafka(t *testing.T) {
	full := wanted(t)
	dir := librdkafka(t)
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			hows := []string{"run"}
			if full {
				hows = append(hows, "slow")
			}
			runLibrdkafka(t, dir, 1, protocol, hows)
		})
	}
	t.Run("transactions", func(t *testing.T) {
		t.Parallel()
		runLibrdkafka(t, dir, 3, "classic", []string{"txn"})
	})
}

func runLibrdkafka(t *testing.T, dir string, nodes int, protocol string, hows []string) {
	t.Helper()
	// Its tests of groups expect that members which start together join together.
	addr := startWith(t, nodes, 4, 500*time.Millisecond)
	for _, lt := range librdkafkaTests(t) {
		if !slices.Contains(hows, lt.how) {
			continue
		}
		t.Run(lt.number+" "+lt.name, func(t *testing.T) {
			t.Parallel()
			settings := "bootstrap.servers=" + addr + "\n"
			if lt.number == "0059" {
				// This test allows ten seconds for ten seeks, and by default the client itself can pause for a second after each seek.
				settings += "fetch.queue.backoff.ms=10\n"
			}
			conf := filepath.Join(t.TempDir(), "test.conf")
			if err := os.WriteFile(conf, []byte(settings), 0o644); err != nil {
				t.Fatal(err)
			}
			out, err := command{dir: dir, limit: 5 * time.Minute, env: []string{
				"RDKAFKA_TEST_CONF=" + conf, "TESTS=" + lt.number, "TEST_KAFKA_VERSION=4.2.0", "TEST_CONSUMER_GROUP_PROTOCOL=" + protocol,
				"LD_LIBRARY_PATH=../src:../src-cpp",
			}}.run(t, filepath.Join(dir, "test-runner"), "-p1", "-Q", "-E")
			if err != nil {
				t.Errorf("%v\n%s", err, tail(strings.ToValidUTF8(out, "?")))
			}
		})
	}
}

// librdkafka builds the library and its tests, once, and returns the tests'
// folder.
func librdkafka(t *testing.T) string {
	t.Helper()
	need(t, "npm", "npm (Debian's package of that name)")
	need(t, "make", "make and a C++ compiler (make, g++)")
	need(t, "g++", "a C++ compiler (g++)")
	dir := workDir(t, filepath.Base(librdkafkaPackage)+"-patched-2")
	source := filepath.Join(dir, "package", "deps", "librdkafka")
	tests := filepath.Join(source, "tests")
	if _, err := os.Stat(filepath.Join(tests, "test-runner")); err == nil {
		return tests
	}
	archive := strings.TrimSpace(command{dir: dir, only: true, limit: 5 * time.Minute}.must(t,
		"npm", "pack", "--silent", librdkafkaPackage))
	command{dir: dir}.must(t, "tar", "xzf", archive)
	subscribeLast(t, filepath.Join(tests, "0040-io_event.c"))
	subscribeLast(t, filepath.Join(tests, "0083-cb_event.c"))
	awaitRepeatedInit(t, filepath.Join(tests, "0103-transactions.c"))
	build := command{dir: source, limit: 10 * time.Minute}
	build.must(t, "./configure", "--disable-curl", "--disable-sasl", "--disable-optimization", "--disable-debug-symbols")
	build.must(t, "make", "-j2", "libs")
	build.must(t, "make", "-j2", "-C", "tests", "build")
	return tests
}

// awaitRepeatedInit gives the client's own thread more than a millisecond to reject a call. No broker is involved.
func awaitRepeatedInit(t *testing.T, file string) {
	t.Helper()
	const call = "error = rd_kafka_init_transactions(p, %d);\n" +
		"        TEST_ASSERT(error, \"Expected init_transactions() to fail\");\n" +
		"        TEST_ASSERT(rd_kafka_error_code(error) == RD_KAFKA_RESP_ERR__STATE"
	source, err := os.ReadFile(file)
	patched := strings.ReplaceAll(string(source), fmt.Sprintf(call, 1), fmt.Sprintf(call, 5000))
	if err != nil || patched == string(source) {
		t.Fatalf("%s cannot be patched: %v", file, err)
	}
	if err := os.WriteFile(file, []byte(patched), 0o644); err != nil {
		t.Fatal(err)
	}
}

// subscribeLast removes a race from a test that subscribes before it enables its notifications. An assignment
// that arrives in between is never signaled, and with KIP-848 the first heartbeat brings one.
func subscribeLast(t *testing.T, file string) {
	t.Helper()
	const subscribe, loop = "        test_consumer_subscribe(rk_c, topic);\n", "        while (recvd < msgcnt) {\n"
	data, err := os.ReadFile(file)
	text := string(data)
	if err != nil || strings.Count(text, subscribe) != 1 || strings.Count(text, loop) != 1 {
		t.Fatalf("%s cannot be patched: %v", file, err)
	}
	err = os.WriteFile(file, []byte(strings.NewReplacer(subscribe, "", loop, subscribe+loop).Replace(text)), 0o644)
	if err != nil {
		t.Fatal(err)
	}
}
