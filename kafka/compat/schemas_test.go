package compat

import (
	"crypto/tls"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	schemasDir   = "testdata/schemas"
	orderMessage = "shop.Checkout.Order"
	// guidSuffix ends the key of a record whose schema is identified by a header.
	guidSuffix = "+guid"
)

// schemaJob is the input of a client. drivers/README.md describes it.
type schemaJob struct {
	Client      string        `json:"client"`
	URL         string        `json:"url"`
	Broker      string        `json:"broker"`
	CA          string        `json:"ca"`
	User        string        `json:"user"`
	Password    string        `json:"password"`
	Descriptors []byte        `json:"descriptors"`
	Topics      []schemaTopic `json:"topics"`
	Records     int           `json:"records"` // in all of Topics
}

type schemaTopic struct {
	Name       string                 `json:"name"`
	Type       string                 `json:"type"`
	Schema     string                 `json:"schema"`
	Reference  client.SchemaReference `json:"reference"`
	Referenced string                 `json:"referenced"` // the schema of Reference

	document string // the order over HTTP
}

// schemaClient writes the same order as all others. read compares each record with it, and returns "TOPIC KEY" for each.
type schemaClient struct {
	name                    string
	write                   func(*testing.T, schemaJob)
	read                    func(*testing.T, schemaJob) []string
	noProtobuf              bool
	noGUIDWrite, noGUIDRead bool
}

func schemaTopics(t *testing.T) []schemaTopic {
	topic := func(schemaType, extension, referenceName, fields string) schemaTopic {
		text := func(name string) string {
			content, err := os.ReadFile(filepath.Join(schemasDir, name+extension))
			noError(t, err)
			return string(content)
		}
		return schemaTopic{
			Name: "orders-" + strings.ToLower(schemaType), Type: schemaType, Schema: text("shop/order"), Referenced: text("shop/customer"),
			Reference: client.SchemaReference{Name: referenceName, Subject: "shop/customer" + extension, Version: 1},
			document:  `{` + fields + `,"placed":"2026-01-31T12:00:00.123Z","customer":{"name":"Zoë"},"note":"gift"}`,
		}
	}
	return []schemaTopic{
		topic("AVRO", ".avsc", "shop.Customer", `"id":9007199254740993,"total":12345678901234567890.12`),
		topic("PROTOBUF", ".proto", "shop/customer.proto", `"id":9007199254740993,"total":{"currency_code":"EUR","units":19,"nanos":990000000}`),
		// The JavaScript libraries use JSON.parse, which rounds larger numbers.
		topic("JSON", ".json", "customer.json", `"id":9007199254740991,"total":19.99`),
	}
}

// For each schema type, every client reads what every client wrote, through another node of a secured cluster.
func TestSchemaRegistryClients(t *testing.T) {
	wanted(t)
	need(t, "curl", "curl")
	interpreter := pythonWith(t, "schemas-python", "drivers/python/schemas-requirements.txt")
	python := schemaDriver{interpreter, "-B", "drivers/python/schemas_driver.py"}
	javaScript := schemaDriver(nodeDriver(t, "schemas-js"))
	t.Parallel()
	clients := []schemaClient{
		{name: "python", write: python.write, read: python.read}, // first, so that a default serializer creates the subjects
		{name: "javascript", write: javaScript.write, read: javaScript.read},
		// It omits Protobuf's message indexes, so that no other client can read such records.
		{name: "kafkajs", write: javaScript.write, read: javaScript.read, noProtobuf: true, noGUIDWrite: true, noGUIDRead: true},
		{name: "franz-go", write: franzWriteOrders, read: franzReadOrders},
		{name: "curl", write: curlWriteOrders, read: curlReadOrders, noGUIDWrite: true},
	}
	// The registry returns a schema as it was first registered, so the clients must read both forms.
	t.Run("registered by a serializer", func(t *testing.T) {
		cluster := startSchemaCluster(t, clients)
		cluster.allow(t, "producer", "Write", "Topic", "shop/customer.avsc", "shop/customer.proto", "shop/customer.json")
		exchangeOrders(t, cluster, clients)
	})
	t.Run("registered from files", func(t *testing.T) { // the users have ACLs only for their topics
		cluster := startSchemaCluster(t, clients)
		for _, topic := range schemaTopics(t) {
			register := func(subject, text string, references ...client.SchemaReference) {
				schema := client.Schema{Type: topic.Type, Text: "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), References: references}
				_, err := cluster.admin.Registry().Register(t.Context(), client.SchemaVersion{Subject: subject, Schema: schema}, false)
				noError(t, err)
			}
			register(topic.Reference.Subject, topic.Referenced)
			register(topic.Name+"-value", topic.Schema, topic.Reference)
		}
		exchangeOrders(t, cluster, clients)
	})
}

// exchangeOrders has every client write its orders, and then read all of them.
func exchangeOrders(t *testing.T, cluster *schemaCluster, clients []schemaClient) {
	keys := map[string][]string{} // by topic
	for i, c := range clients {
		job := cluster.job(t, c, "producer", i)
		c.write(t, job)
		for _, topic := range job.Topics {
			if keys[topic.Name] = append(keys[topic.Name], c.name); !c.noGUIDWrite {
				keys[topic.Name] = append(keys[topic.Name], c.name+guidSuffix)
			}
		}
	}
	noError(t, cluster.admin.Registry().Schemas(t.Context(), client.SchemaFilter{}, func(v client.SchemaVersion) error {
		if v.Version != 1 {
			t.Errorf("a client's spelling of the same schema became version %d of %s:\n%s", v.Version, v.Subject, v.Text)
		}
		return nil
	}))

	for i, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			job := cluster.job(t, c, "consumer", i+1)
			var want []string
			for _, topic := range job.Topics {
				for _, key := range keys[topic.Name] {
					if job.Records++; !c.noGUIDRead || !strings.HasSuffix(key, guidSuffix) {
						want = append(want, topic.Name+" "+key)
					}
				}
			}
			if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(c.read(t, job)))); diff != "" {
				t.Errorf("records read (-want +got):\n%s", diff)
			}
		})
	}
}

type schemaCluster struct {
	nodes     []*servertest.Node
	ca        string
	admin     *client.Client
	passwords map[string]string
}

// startSchemaCluster creates topics that require a registered schema, a producer and a consumer.
func startSchemaCluster(t *testing.T, clients []schemaClient) *schemaCluster {
	file := filepath.Join(t.TempDir(), "chronik.secret")
	noError(t, secret.New(file, time.Now()))
	// The clients compete with the nodes for processors.
	noFailover := servertest.WithTuning(node.Tuning{Controller: func(r *controller.Rules) { r.SessionMs = 30_000 }})
	c := &schemaCluster{ca: filepath.Join(filepath.Dir(file), secret.CAName), passwords: map[string]string{}}
	c.nodes = servertest.StartCluster(t, 3, servertest.Unchecked(), servertest.WithEnforced(), noFailover,
		servertest.WithConfig(func(c *config.Config) { c.SecretFile, c.GroupInitialDelay = file, 0 })).Nodes
	for _, n := range c.nodes {
		wait.Until(t, "the agreed version", n.Broker.Upgraded)
	}

	header := c.nodes[0].Administrator()
	credentials := func(*tls.ConnectionState) (string, error) { return header, nil }
	var err error
	c.admin, err = client.Connect(c.nodes[0].URL, client.Options{Credentials: credentials})
	noError(t, err)
	t.Cleanup(c.admin.Close)
	for _, user := range []string{"producer", "consumer"} {
		c.passwords[user], err = c.admin.CreateUser(t.Context(), user, client.UserSpec{})
		noError(t, err)
	}
	for _, topic := range schemaTopics(t) {
		spec := map[string]any{"partitions": 3, "configs": map[string]string{"confluent.value.schema.validation": "true"}}
		noError(t, c.admin.Call(t.Context(), "PUT", client.Path("topics", topic.Name), spec, nil))
		c.allow(t, "producer", "Write", "Topic", topic.Name)
		c.allow(t, "consumer", "Read", "Topic", topic.Name)
	}
	for _, reader := range clients {
		c.allow(t, "consumer", "Read", "Group", reader.name)
	}
	return c
}

func (c *schemaCluster) allow(t *testing.T, user, operation, resourceType string, names ...string) {
	for _, name := range names {
		acl := client.ACL{Principal: "User:" + user, Operation: operation, Pattern: client.Pattern{Type: resourceType, Name: name}}
		_, err := c.admin.AddACL(t.Context(), acl)
		noError(t, err)
	}
}

func (c *schemaCluster) job(t *testing.T, of schemaClient, user string, turn int) schemaJob {
	n := c.nodes[turn%len(c.nodes)]
	return schemaJob{
		Client: of.name, URL: strings.Replace(n.URL, "http:", "https:", 1), Broker: n.Kafka, CA: c.ca, User: user, Password: c.passwords[user],
		Descriptors: descriptorSet(t, orderFile(t)),
		Topics:      slices.DeleteFunc(schemaTopics(t), func(topic schemaTopic) bool { return of.noProtobuf && topic.Type == "PROTOBUF" }),
	}
}

// schemaDriver is the command line of a client in another language.
type schemaDriver []string

func (d schemaDriver) write(t *testing.T, job schemaJob) { d.run(t, "write", job) }

func (d schemaDriver) read(t *testing.T, job schemaJob) []string { return d.run(t, "read", job) }

func (d schemaDriver) run(t *testing.T, action string, job schemaJob) []string {
	input, err := json.Marshal(job)
	noError(t, err)
	c := command{stdin: string(input), only: true, env: []string{"NODE_EXTRA_CA_CERTS=" + job.CA}}
	return strings.Split(strings.TrimSpace(c.must(t, d[0], slices.Concat(d[1:], []string{action})...)), "\n")
}

func (j schemaJob) curl(t *testing.T, topic schemaTopic, query string, args ...string) string {
	return command{only: true}.must(t, "curl", append(args, "-sS", "--fail-with-body", "--cacert", j.CA, "--user", j.User+":"+j.Password,
		j.URL+client.Path("topics", topic.Name, "records")+"?"+query)...)
}

func curlWriteOrders(t *testing.T, job schemaJob) {
	for _, topic := range job.Topics {
		query := "schema=latest&key=" + job.Client
		if topic.Type == "PROTOBUF" {
			query += "&schema_message=" + orderMessage
		}
		job.curl(t, topic, query, "--json", topic.document)
	}
}

func curlReadOrders(t *testing.T, job schemaJob) (read []string) {
	for _, topic := range job.Topics {
		var page struct{ Records []client.GroupRecord }
		noError(t, json.Unmarshal([]byte(job.curl(t, topic, "from=earliest&value=decoded&format=json")), &page))
		for _, r := range page.Records {
			if r.SchemaID == 0 || r.SchemaError != "" || !cmp.Equal(exactJSON(t, string(r.JSON)), exactJSON(t, topic.document)) {
				t.Errorf("%s %s: schema %d, error %q, got %s, want %s", topic.Name, *r.Key, r.SchemaID, r.SchemaError, r.JSON, topic.document)
			}
			read = append(read, topic.Name+" "+*r.Key)
		}
	}
	return read
}

// exactJSON parses a document without rounding its numbers.
func exactJSON(t *testing.T, document string) (value any) {
	decoder := json.NewDecoder(strings.NewReader(document))
	decoder.UseNumber()
	noError(t, decoder.Decode(&value))
	return value
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
