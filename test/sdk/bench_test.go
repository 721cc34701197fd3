package sdk

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/chaos"
)

const (
	kafkaDrivers = "../../kafka/compat/drivers"
	// Without this package, kafka-python computes checksums in Python and is several times slower.
	crc32c = "crc32c==2.7.1"

	textValue = "0123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789"
	jsonValue = `{"id":1234567,"customer":"c-4711","item":"blue widget, 12 mm","quantity":3,"price":19.9,"paid":true}`

	benchSettings = `One node, one partition, 100 B values without keys, acks=all, no compression. Producers are idempotent.
Both readers read the records that the Kafka client wrote, and take the length of each text or parse each JSON document.
Chronik's clients use their defaults.
kafka-python: with crc32c, linger_ms=5, batch_size=64 KiB; no group, max_poll_records=10000, check_crcs=False.
KafkaJS: 1,000 records per send; eachBatch without commits.`
)

// BenchmarkClients prints a table of the clients' records per second, next to those of Kafka clients.
func BenchmarkClients(b *testing.B) {
	rounds, divisor := 5, 1
	if os.Getenv("BENCH_SHORT") != "" {
		rounds, divisor = 1, 5
	}
	bin, err := chronikBinary.Path()
	check(b, err)
	cluster, err := chaos.NewDirectCluster(bin, b.TempDir(), 1)
	check(b, err)
	b.Cleanup(cluster.Close)
	check(b, cluster.Start(b.Context()))
	addresses := map[string]string{"chronik": cluster.URLs()[0], "kafka": cluster.KafkaAddrs()[0]}
	admin, err := client.New(addresses["chronik"])
	check(b, err)

	table := "| Client | Workload | Records/s | Kafka client | Records/s | Ratio |\n|-|-|-:|-|-:|-:|\n"
	py, ts := withKafkaPython(b, python(b, "bench.py")), withKafkaJS(b, typescript(b, "bench.mjs"))
	for _, language := range []struct {
		name, peer  string
		driver      driver
		count       int
		kind, value string
	}{
		{"Python", "kafka-python", py, 100_000 / divisor, "text", textValue},
		{"Python", "kafka-python", py, 100_000 / divisor, "JSON", jsonValue},
		{"TypeScript", "KafkaJS", ts, 400_000 / divisor, "text", textValue},
		{"TypeScript", "KafkaJS", ts, 400_000 / divisor, "JSON", jsonValue},
	} {
		rates := map[string][]float64{}
		libraries := []string{"chronik", "kafka"}
		for round := range rounds {
			topic := func(library string) string {
				return fmt.Sprint(language.name, "-", language.kind, "-", library, "-", round)
			}
			measure := func(library, workload, topic string) {
				ctx, cancel := context.WithTimeout(b.Context(), stepTimeout)
				defer cancel()
				cmd := language.driver.command(ctx, nil, library, workload, addresses[library], topic, strconv.Itoa(language.count), language.value)
				rate, err := strconv.ParseFloat(outputOf(b, cmd), 64)
				check(b, err)
				rates[library+workload] = append(rates[library+workload], rate)
			}
			for _, library := range libraries {
				_, err := admin.CreateTopic(b.Context(), client.TopicSpec{Name: topic(library), Partitions: 1})
				check(b, err)
				measure(library, "produce", topic(library))
				if _, end, err := admin.Offsets(b.Context(), topic(library), 0); err != nil || end != int64(language.count) {
					b.Fatalf("%s has %d of %d records: %v", topic(library), end, language.count, err)
				}
			}
			for _, library := range libraries {
				measure(library, "read", topic("kafka"))
			}
			slices.Reverse(libraries)
		}
		for _, workload := range []string{"produce", "read"} {
			ours, theirs := rates["chronik"+workload], rates["kafka"+workload]
			table += fmt.Sprintf("| %s | %s | %s | %s | %s | %.2f |\n",
				language.name, workload+" "+language.kind, summary(ours), language.peer, summary(theirs), median(ours)/median(theirs))
		}
	}
	fmt.Printf("\n%s\nMedians of %d interleaved rounds, with the lowest and the highest.\n%s\n\n", table, rounds, benchSettings)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func summary(rates []float64) string {
	return fmt.Sprintf("%.0fk (%.0f to %.0f)", median(rates)/1000, slices.Min(rates)/1000, slices.Max(rates)/1000)
}

// withKafkaPython adds the version of kafka-python that kafka/compat tests.
func withKafkaPython(b *testing.B, d driver) driver {
	dir := b.TempDir()
	output(b, d.argv[0], "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--target", dir,
		"--constraint", kafkaDrivers+"/python/requirements.txt", "kafka-python", crc32c)
	d.env = append(d.env, "PYTHONPATH="+absolute(b, pythonDir+"/src")+string(filepath.ListSeparator)+dir)
	return d
}

// withKafkaJS adds the version of KafkaJS that kafka/compat tests.
func withKafkaJS(b *testing.B, d driver) driver {
	install := exec.CommandContext(b.Context(), "npm", "ci", "--omit=dev", "--silent", "--no-audit", "--no-fund")
	install.Dir = b.TempDir()
	for _, name := range []string{"package.json", "package-lock.json"} {
		copyFile(b, kafkaDrivers+"/kafkajs/"+name, install.Dir)
	}
	outputOf(b, install)
	d.env = []string{"NODE_PATH=" + filepath.Join(install.Dir, "node_modules")}
	return d
}
