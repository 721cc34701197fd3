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
auto.create.topics.enable=false
log.message.timestamp.after.max.ms=3600000
`

// startKafka starts a real Apache Kafka from jars, with further properties, and
// returns its address.
func startKafka(t *testing.T, lib string, properties ...string) string {
	t.Helper()
	k := newKafka(t, lib)
	k.format(properties...)
	k.start()
	return k.addr
}

// kafkaBroker is an Apache Kafka process that keeps its addresses and logs when it restarts.
type kafkaBroker struct {
	*javaProgram
	t                    *testing.T // ends the process
	lib, dir             string
	addr, controllerAddr string
	host                 *loopback.Host
}

func newKafka(t *testing.T, lib string) *kafkaBroker {
	t.Helper()
	host := loopback.Usual()
	addrs, err := host.Addresses(2)
	noError(t, err)
	return &kafkaBroker{t: t, lib: lib, dir: t.TempDir(), addr: addrs[0], controllerAddr: addrs[1], host: host}
}

func (k *kafkaBroker) format(properties ...string) {
	k.t.Helper()
	text := fmt.Sprintf(kafkaProperties, k.addr, k.controllerAddr, filepath.Join(k.dir, "logs")) + strings.Join(properties, "\n") + "\n"
	noError(k.t, os.WriteFile(filepath.Join(k.dir, "server.properties"), []byte(text), 0o644))
	id := base64.RawURLEncoding.EncodeToString([]byte("apache-kafka-ref")) // any 16 bytes
	command{dir: k.dir, limit: 3 * time.Minute}.must(k.t, "java",
		append(javaTool(k.lib, "512m"), "kafka.tools.StorageTool", "format", "--standalone", "-t", id, "-c", "server.properties")...)
}

func (k *kafkaBroker) start() {
	k.t.Helper()
	k.javaProgram = launch(k.t, k.dir, append(java(k.lib, "512m"), "kafka.Kafka", "server.properties")...)
	eventually(k.t, func() error {
		select {
		case <-k.ended:
			k.t.Fatalf("Kafka ended:\n%s", tail(k.said()))
		default:
		}
		conn, err := net.Dial("tcp", k.addr)
		if err != nil {
			return fmt.Errorf("Kafka does not start: %w", err)
		}
		return conn.Close()
	})
}
