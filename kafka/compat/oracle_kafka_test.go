package compat

import (
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/loopback"
)

// kafkaProperties configure one broker that is its own controller, with what
// Chronik has as defaults.
const kafkaProperties = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=%[2]s
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
advertised.listeners=PLAINTEXT://%[1]s
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
log.dirs=%[3]s
offsets.topic.replication.factor=1
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
transaction.abort.timed.out.transaction.cleanup.interval.ms=50
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
share.coordinator.state.topic.num.partitions=1
group.share.assignment.interval.ms=0
group.initial.rebalance.delay.ms=0
group.consumer.min.assignment.interval.ms=0
group.consumer.assignment.interval.ms=0
group.consumer.migration.policy=disabled
auto.create.topics.enable=false
log.message.timestamp.after.max.ms=3600000
`

// startKafka starts a real Apache Kafka from jars, with further properties, and
// returns its address.
func startKafka(t *testing.T, lib string, properties ...string) string {
	t.Helper()
	dir := t.TempDir()
	addrs, err := loopback.Usual().Addresses(2)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "server.properties")
	text := fmt.Sprintf(kafkaProperties, addrs[0], addrs[1], filepath.Join(dir, "logs")) + strings.Join(properties, "\n") + "\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	java := java(lib, "512m")
	id := base64.RawURLEncoding.EncodeToString([]byte("apache-kafka-ref")) // any 16 bytes
	command{}.must(t, "java", append(java, "kafka.tools.StorageTool", "format", "--standalone", "-t", id, "-c", file)...)

	broker := launch(t, dir, append(java, "kafka.Kafka", file)...)
	addr := addrs[0]
	for range 600 {
		select {
		case <-broker.ended:
			t.Fatalf("Kafka ended:\n%s", tail(broker.said()))
		default:
		}
		if nc, err := net.Dial("tcp", addr); err == nil {
			_ = nc.Close()
			return addr
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("Kafka does not come up within a minute")
	return ""
}
