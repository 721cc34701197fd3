package compat

import (
	"bytes"
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/servertest"
)

// Versions of the clients whose settings docs/operations/SECURITY.md has.
const (
	kafkaJS = "kafkajs@2.2.4"
	sarama  = "github.com/IBM/sarama@v1.63.0"
)

// securedNode requires authentication, and has three records in the topic orders.
type securedNode struct {
	*servertest.Node
	dir      string // has the files that the documented settings name: ca.crt and billing.password
	password string
}

func startSecured(t *testing.T) securedNode {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "chronik.secret")
	if err := secret.New(file, time.Now()); err != nil {
		t.Fatal(err)
	}
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithEnforced(),
		servertest.WithConfig(func(c *config.Config) { c.SecretFile = file }))
	login := n.Login("billing", auth.AdminRole) // it is about settings, not rights
	pair, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(login, "Basic "))
	if err != nil {
		t.Fatal(err)
	}
	_, password, _ := strings.Cut(string(pair), ":")
	if err := os.WriteFile(filepath.Join(dir, "billing.password"), []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"one", "two", "three"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/v1/topics/orders/records", strings.NewReader(value))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", login)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusCreated {
			t.Fatal(resp.Status, err)
		}
	}
	return securedNode{n, dir, password}
}

// settings returns the manual's first code block in a language. With "LANGUAGE, TEXT", it is the first one after TEXT.
func (n securedNode) settings(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/operations/SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	language, after, _ := strings.Cut(language, ", ")
	_, text, _ := bytes.Cut(page, []byte(after))
	m := regexp.MustCompile("(?s)\n```" + language + "\n(.*?)\n```\n").FindSubmatch(text)
	if m == nil {
		t.Fatalf("there is no %s", language)
	}
	return strings.NewReplacer("node1:9092", n.Kafka, "PASSWORD", n.password).Replace(string(m[1])) + "\n"
}

func (n securedNode) write(t *testing.T, name, text string) {
	t.Helper()
	file := filepath.Join(n.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// TestDocumentedSettings reads a topic of a secured node with the settings that
// docs/operations/SECURITY.md has for clients, as they are but for address and password.
// Each client has its own node, because several use the same group and would consume each other's records.
func TestDocumentedSettings(t *testing.T) {
	wanted(t)
	lib, python := jars(t), pythonWith(t, "drivers-python", pythonPins)
	reads := func(t *testing.T, out string) {
		t.Helper()
		if !regexp.MustCompile(`(?m)^one\n(.*\n)*two\n(.*\n)*three$`).MatchString(out) {
			t.Errorf("it reads %s", tail(out))
		}
	}

	t.Run("Java", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		n.write(t, "client.properties", n.settings(t, "properties"))
		reads(t, command{dir: n.dir, limit: 3 * time.Minute}.must(t, "java", append(javaTool(lib, "256m"),
			"org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", n.Kafka, "--command-config", "client.properties",
			"--topic", "orders", "--from-beginning", "--max-messages", "3", "--timeout-ms", "60000")...))
	})
	t.Run("quotas", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		n.write(t, "client.properties", n.settings(t, "properties"))
		quotas, err := os.ReadFile("../../docs/operations/QUOTAS.md")
		if err != nil {
			t.Fatal(err)
		}
		_, line, found := strings.Cut(string(quotas), "\nkafka-configs.sh ")
		line, _, _ = strings.Cut(line, "\n```")
		if !found {
			t.Fatal("there is no kafka-configs.sh")
		}
		line = strings.NewReplacer("node1:9092", n.Kafka, "\\\n", "").Replace(line)
		configs := func(args ...string) string {
			program := append(javaTool(lib, "256m"), "kafka.admin.ConfigCommand")
			return command{dir: n.dir, limit: 3 * time.Minute}.must(t, "java", append(program, args...)...)
		}
		configs(strings.Fields(line)...)
		got := configs("--bootstrap-server", n.Kafka, "--command-config", "client.properties", "--describe", "--entity-type", "users")
		if !strings.Contains(got, "consumer_byte_rate=1.048576E7") {
			t.Errorf("the quotas are %s", tail(got))
		}
	})
	t.Run("librdkafka", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		need(t, "kcat", "kcat (Debian's package of that name)")
		n.write(t, "kcat.conf", n.settings(t, "ini"))
		reads(t, command{dir: n.dir}.must(t, "kcat", "-F", "kcat.conf", "-C", "-t", "orders", "-o", "beginning", "-c", "3"))
	})
	t.Run("franz-go", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		n.write(t, "main.go", `package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	ca, _ := os.ReadFile(os.Args[1])
	password := os.Args[2]
`+n.settings(t, "go")+`
	if err != nil {
		panic(err)
	}
	for seen := 0; seen < 3; {
		client.PollFetches(context.Background()).EachRecord(func(r *kgo.Record) {
			fmt.Println(string(r.Value))
			seen++
		})
	}
	client.Close()
}
`)
		c := command{limit: 3 * time.Minute}
		reads(t, c.must(t, "go", "run", filepath.Join(n.dir, "main.go"), filepath.Join(n.dir, "ca.crt"), n.password))
	})
	t.Run("Sarama", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		n.write(t, "sarama/main.go", `package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/IBM/sarama"
)

func main() {
	ca, _ := os.ReadFile(os.Args[1])
	password := os.Args[2]
`+n.settings(t, "go, [Sarama]")+`
	if err != nil {
		panic(err)
	}
	partition, err := consumer.ConsumePartition("orders", 0, sarama.OffsetOldest)
	if err != nil {
		panic(err)
	}
	for range 3 {
		fmt.Println(string((<-partition.Messages()).Value))
	}
}
`)
		c := command{dir: filepath.Join(n.dir, "sarama"), limit: 3 * time.Minute}
		c.must(t, "go", "mod", "init", "example.com/sarama")
		c.must(t, "go", "get", sarama)
		c.must(t, "go", "mod", "tidy")
		reads(t, c.must(t, "go", "run", ".", filepath.Join(n.dir, "ca.crt"), n.password))
	})
	t.Run("kafka-python", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		n.write(t, "read.py", n.settings(t, "python")+`
for _ in range(3):
    print(next(consumer).value.decode())
consumer.close()
`)
		reads(t, command{dir: n.dir, limit: 3 * time.Minute}.must(t, python, "read.py"))
	})
	t.Run("kafkajs", func(t *testing.T) {
		t.Parallel()
		n := startSecured(t)
		need(t, "npm", "Node.js (npm)")
		n.write(t, "package.json", "{}")
		command{dir: n.dir, limit: 3 * time.Minute}.must(t, "npm", "install", "--no-audit", "--no-fund", kafkaJS)
		n.write(t, "read.js", n.settings(t, "js")+`
const consumer = kafka.consumer({ groupId: 'kafkajs' })
let seen = 0
const eachMessage = async ({ message }) => {
  console.log(message.value.toString())
  if (++seen === 3) setImmediate(() => consumer.disconnect())
}
consumer.connect()
  .then(() => consumer.subscribe({ topics: ['orders'], fromBeginning: true }))
  .then(() => consumer.run({ eachMessage }))
  .catch((err) => { console.error(err); process.exit(1) })
`)
		reads(t, command{dir: n.dir, limit: 3 * time.Minute}.must(t, "node", "read.js"))
	})
}
