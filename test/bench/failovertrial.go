package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The applications in test/failover have the same topics, partition count and interval.
	topicRead       = "read"
	topicWritten    = "written"
	trialPartitions = 6
	writeInterval   = 50 * time.Millisecond

	shortestFault = 15 * time.Second // It outlasts Apache Kafka's broker session of 9 s.
	longestFault  = 35 * time.Second // It outlasts the request timeout of 30 s that most clients have.
	longestAfter  = 40 * time.Second
	// settleTime passes before a fault, after it, and between the restarts of two nodes. It is the length of a job.
	settleTime = 5 * time.Second
)

// trial is one fault of one cluster. The clients run in the namespace of this process, at host 0.
// A bridge connects it to hosts 1 to 3, each of which is the namespace of the node with that ID.
type trial struct {
	trialPlan
	bench   *bench
	hosts   [clusterSize + 1]string // Each is the ID of a process in the host's namespace.
	members []member
	cluster kafkaServer
	admin   *kgo.Client
	disks   *profile // It is nil unless a disk will hang.
	victim  int      // It is the ID of the affected node.
	clients []*observed
	running sync.WaitGroup
}

func hostIP(host int) string      { return fmt.Sprint("198.18.0.", 10+host) }
func hostMAC(host int) string     { return fmt.Sprint("02:00:00:00:00:", 10+host) }
func httpAddress(node int) string { return hostIP(node) + ":8080" }

func trialMain(ctx context.Context, args []string) error {
	t := new(trial)
	if addresses, err := net.InterfaceAddrs(); err != nil || len(addresses) > 0 || len(args) != 1 {
		return errors.New(`a trial needs a plan and an empty network namespace: run "bench failover"`)
	}
	if err := json.Unmarshal([]byte(args[0]), &t.trialPlan); err != nil {
		return err
	}
	t.bench = &bench{dir: t.Dir, java: t.Java, jars: t.Jars, keep: true}
	defer t.bench.close()
	if err := t.connectHosts(); err != nil {
		return err
	}
	if err := t.startCluster(ctx); err != nil {
		return err
	}
	defer t.admin.Close()
	began, ended, err := t.observe(ctx)
	if err != nil {
		return err
	}
	stored, err := t.readTopics(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(t.outcomes(stored, began, ended))
}

// ip runs commands of ip(8), one per line, on a host.
func (t *trial) ip(host int, format string, args ...any) error {
	cmd := exec.Command("nsenter", "--net", "--target", t.hosts[host], "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(format+"\n", args...))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip on host %d: %w: %s", host, err, out)
	}
	return nil
}

func (t *trial) connectHosts() error {
	const configure = "link set dev eth0 address %s up\naddress add %s/24 dev eth0\nlink set dev lo up"
	t.hosts[0] = strconv.Itoa(os.Getpid())
	err := t.ip(0, "link add name eth0 type bridge\n"+configure, hostMAC(0), hostIP(0))
	for host := 1; host <= clusterSize && err == nil; host++ {
		holder := exec.Command("sleep", "infinity") // It keeps the namespace while the node is down.
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		if err := holder.Start(); err != nil {
			return err
		}
		t.hosts[host] = strconv.Itoa(holder.Process.Pid)
		err = errors.Join(
			t.ip(0, "link add name port%d up master eth0 type veth peer name eth0 netns %s", host, t.hosts[host]),
			t.ip(host, configure, hostMAC(host), hostIP(host)))
	}
	return err
}

// setLinks passes or drops the packets between the victim and the hosts from the first one on. To drop them, it gives
// both sides a hardware address that no host has, so that neither gets an error.
func (t *trial) setLinks(first int, pass bool) (err error) {
	direct := func(from, to int) error {
		address := hostMAC(clusterSize + 1)
		if pass {
			address = hostMAC(to)
		}
		return t.ip(from, "neighbor replace %s lladdr %s dev eth0", hostIP(to), address)
	}
	for host := first; host <= clusterSize; host++ {
		if host != t.victim {
			err = errors.Join(err, direct(host, t.victim), direct(t.victim, host))
		}
	}
	return err
}

// configure returns the command line of a node.
func (t *trial) configure(ctx context.Context, node int) (member, error) {
	var voters []string
	for id := 1; id <= clusterSize; id++ {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", id, hostIP(id)))
	}
	name, ip, b := fmt.Sprint("node", node), hostIP(node), t.bench
	data, file := b.file("data-"+name), b.file(name+".properties")
	m := member{name, httpAddress(node), t.Chronik, []string{
		"serve", "--node-id", strconv.Itoa(node), "--data-dir", data, "--peers", strings.Join(voters, ","),
		"--http", httpAddress(node), "--kafka", ip + ":9092", "--peer", ip + ":9093", "--insecure",
	}}
	if t.System == systemKafka {
		jvm := []string{"-Xmx400m", "-XX:TieredStopAtLevel=1"} // The optimizing compiler would take the clients' CPU time.
		m.binary, m.args = b.java, b.kafkaClass(jvm, "kafka.Kafka", file)
		text := fmt.Sprintf(kafkaProperties, node, strings.Join(voters, ","), ip+":9092", ip+":9093", data, clusterSize, 2)
		if err := b.formatKafka(ctx, file, text); err != nil {
			return m, err
		}
	}
	return t.disks.onDisk(node-1, data, m), nil
}

func (t *trial) startNode(node int) (err error) {
	m := t.members[node-1]
	t.cluster.nodes[node-1], err = t.bench.start(m.name, m.address, "nsenter", append([]string{"--net", "--target", t.hosts[node], m.binary}, m.args...)...)
	return err
}

// startCluster starts the nodes, creates the topics and chooses the victim.
func (t *trial) startCluster(ctx context.Context) (err error) {
	if t.Fault == faultDisk {
		if t.disks, err = t.bench.newProfile("disks"); err != nil {
			return err
		}
	}
	t.cluster.nodes = make([]*process, clusterSize)
	for node := 1; node <= clusterSize; node++ {
		m, err := t.configure(ctx, node)
		if err != nil {
			return err
		}
		t.members, t.cluster.seeds = append(t.members, m), append(t.cluster.seeds, hostIP(node)+":9092")
		if err := t.startNode(node); err != nil {
			return err
		}
	}
	if err := t.cluster.ready(ctx); err != nil {
		return err
	}
	if t.admin, err = t.cluster.client(); err != nil {
		return err
	}
	if err := errors.Join(t.cluster.create(ctx, topicRead, trialPartitions), t.cluster.create(ctx, topicWritten, trialPartitions)); err != nil {
		return err
	}
	t.victim, err = t.controller(ctx)
	if !t.Controller {
		t.victim = t.victim%clusterSize + 1
	}
	return err
}

func (t *trial) controller(ctx context.Context) (int, error) {
	if t.System == systemChronik {
		var state clusterState
		err := getJSON(ctx, "http://"+httpAddress(1)+"/v1/cluster", &state)
		return state.Controller, err
	}
	// Apache Kafka's metadata names a random broker as the controller.
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	response, err := request.RequestWith(ctx, t.admin)
	if err != nil || len(response.Topics) == 0 {
		return 0, errors.Join(errors.New("the controller is unknown"), err)
	}
	return int(response.Topics[0].Partitions[0].LeaderID), nil
}

// awaitInSync waits until a node is ready and reports all replicas as in sync. It returns the partitions that the node leads, by topic.
func (t *trial) awaitInSync(ctx context.Context, node int) (led map[string]int, err error) {
	if t.System == systemChronik {
		if err := t.cluster.nodes[node-1].readyHTTP(ctx, "/readyz"); err != nil {
			return nil, err
		}
	}
	err = await(ctx, "all replicas in sync", func(ctx context.Context) (bool, error) {
		time.Sleep(writeInterval)
		response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, t.admin.SeedBrokers()[node-1])
		if err != nil {
			return false, err
		}
		led = map[string]int{}
		for _, topic := range response.Topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) < len(p.Replicas) {
					return false, fmt.Errorf("%s/%d has the in-sync replicas %v", *topic.Topic, p.Partition, p.ISR)
				}
				if int(p.Leader) == node {
					led[*topic.Topic]++
				}
			}
		}
		return len(response.Topics) > 0, nil
	})
	return led, err
}

// observe runs the clients through the fault, and returns when the fault began and when the observation ended.
func (t *trial) observe(ctx context.Context) (began, ended time.Time, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer t.running.Wait()
	defer cancel()
	if err := t.startClients(ctx); err != nil {
		return began, ended, err
	}
	if behind := t.awaitClients(ctx, 0, time.Minute, time.Now().Add(time.Hour)); behind != nil {
		return began, ended, fmt.Errorf("these clients do not work before the fault: %s", strings.Join(behind, "; "))
	}
	time.Sleep(settleTime)
	led, err := t.awaitInSync(ctx, t.victim)
	if err != nil || led[topicRead] == 0 || led[topicWritten] == 0 {
		return began, ended, errors.Join(fmt.Errorf("node %d must lead a partition of each topic, and leads %v", t.victim, led), err)
	}
	began = time.Now()
	t.bench.say("%s, %s: node %d at %s", t.System, t.Fault, t.victim, began.Format("15:04:05.000"))
	if err := t.inject(ctx); err != nil {
		return began, ended, err
	}
	t.awaitClients(ctx, settleTime, longestAfter, began)
	return began, time.Now(), ctx.Err()
}

// inject causes the fault and ends it.
func (t *trial) inject(ctx context.Context) error {
	victim := t.cluster.nodes[t.victim-1]
	last := func() error {
		if t.Length > 0 {
			t.awaitClients(ctx, t.Length, t.Length, time.Now())
		} else {
			t.awaitClients(ctx, shortestFault, longestFault, time.Now().Add(time.Hour))
		}
		return ctx.Err()
	}
	switch t.Fault {
	case faultKill:
		victim.kill()
		return errors.Join(last(), t.startNode(t.victim))
	case faultFreeze:
		return errors.Join(victim.Cmd.Process.Signal(syscall.SIGSTOP), last(), victim.Cmd.Process.Signal(syscall.SIGCONT))
	case faultUnreachable:
		return errors.Join(t.setLinks(0, false), last(), t.setLinks(0, true))
	case faultCut:
		return errors.Join(t.setLinks(1, false), last(), t.setLinks(1, true))
	case faultDisk:
		hung := &t.disks.disks[t.victim-1].hung
		hung.Store(true)
		defer hung.Store(false)
		return last()
	}
	for i, node := range t.victimFirst() {
		if i > 0 {
			time.Sleep(settleTime)
		}
		t.cluster.nodes[node-1].stop()
		if err := t.startNode(node); err != nil {
			return err
		}
		if _, err := t.awaitInSync(ctx, node); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) victimFirst() []int {
	return []int{t.victim, t.victim%clusterSize + 1, (t.victim+1)%clusterSize + 1}
}

// awaitClients waits until all clients make progress, and no reader lacks a record that was acknowledged after since.
// It returns the clients that are still behind at the limit.
func (t *trial) awaitClients(ctx context.Context, least, limit time.Duration, since time.Time) (behind []string) {
	for began := time.Now(); ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		behind = nil
		for _, c := range t.clients {
			if c.stalled(time.Now()) || c.reads && len(c.skipped(t.clients[0], since)) > 0 {
				behind = append(behind, c.row)
			}
		}
		if passed := time.Since(began); passed >= limit || passed >= least && behind == nil {
			break
		}
	}
	return behind
}

// readTopics returns the numbers that each writer has stored, in the order of each partition.
func (t *trial) readTopics(ctx context.Context) (map[string][]int, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	// An empty record marks the end of each partition.
	if err := errors.Join(t.cluster.touch(ctx, topicRead, trialPartitions), t.cluster.touch(ctx, topicWritten, trialPartitions)); err != nil {
		return nil, err
	}
	reader, err := t.cluster.client(kgo.ConsumeTopics(topicRead, topicWritten))
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	stored := map[string][]int{}
	for ends := 0; ends < 2*trialPartitions && ctx.Err() == nil; {
		for _, r := range reader.PollFetches(ctx).Records() {
			if len(r.Value) == 0 {
				ends++
				continue
			}
			fields := strings.Fields(string(r.Value))
			id := t.clients[0].id // The probe writes only the number.
			if len(fields) > 1 {
				id = fields[0]
			}
			n, err := strconv.Atoi(fields[len(fields)-1])
			if err != nil {
				return nil, err
			}
			stored[id] = append(stored[id], n)
		}
	}
	return stored, ctx.Err()
}

// outcomes has one entry for each row. Of several clients in a row, it takes the one with the longest gap and adds up the counts.
func (t *trial) outcomes(stored map[string][]int, began, ended time.Time) (all []outcome) {
	for _, c := range t.clients {
		o := c.outcome(t.clients[0], stored[c.id], began, ended)
		o.System, o.Fault = t.System, t.Fault
		i := slices.IndexFunc(all, func(other outcome) bool { return other.Row == o.Row })
		if i < 0 {
			all = append(all, o)
			continue
		}
		row := &all[i]
		row.Gap, row.LastLost, row.Stalled = max(row.Gap, o.Gap), max(row.LastLost, o.LastLost), row.Stalled || o.Stalled
		row.Lost, row.Repeated, row.Errors = row.Lost+o.Lost, row.Repeated+o.Repeated, row.Errors+o.Errors
	}
	return all
}
