package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// role is a client in one of the applications of test/failover, whose main.go describes the kinds.
type role struct {
	row, kind      string
	class          clientClass
	settings       []string
	coordinatorHit bool
}

// tunedSettings returns the lines of the block in the Kafka guide that starts with the comment "# title".
func tunedSettings(root, title string) ([]string, error) {
	const guide = "docs/guides/KAFKA.md"
	page, err := os.ReadFile(filepath.Join(root, guide))
	block := regexp.MustCompile(`(?m)^# ` + title + `\n((?:[a-z.]+=\w+\n)+)(?:\n|` + "```)").FindSubmatch(page)
	if block == nil {
		return nil, errors.Join(fmt.Errorf("%s has no settings for the %s", guide, title), err)
	}
	return strings.Fields(string(block[1])), nil
}

func kafkaRoles(root, library string) ([]role, error) {
	producer, errProducer := tunedSettings(root, library+" producer")
	consumer, errConsumer := tunedSettings(root, library+" consumer")
	return []role{
		{library + " producer", "writer", classKafka, nil, false},
		{library + " group", "group", classKafka, nil, false},
		{library + " group, coordinator hit", "group", classKafka, nil, true},
		{"Tuned " + library + " producer", "writer", classTunedProducer, producer, false},
		{"Tuned " + library + " group", "group", classTunedGroup, consumer, false},
		{"Tuned " + library + " group, coordinator hit", "group", classTunedGroup, consumer, true},
	}, errors.Join(errProducer, errConsumer)
}

func ownRoles(language string) []role {
	return []role{
		{language + " writer", "writer", classOwn, nil, false},
		{language + " follower", "follower", classOwn, nil, false},
		{language + " group", "group", classOwn, nil, false},
		{language + " group, coordinator hit", "group", classOwn, nil, true},
		{language + " worker", "worker", classWorker, nil, false},
	}
}

func (t *trial) addClient(row string, class clientClass, reads bool) *observed {
	id := strings.ToLower(strings.NewReplacer(",", "", " ", "-").Replace(row))
	c := &observed{row: row, id: id, class: class, reads: reads}
	t.clients = append(t.clients, c)
	return c
}

// startClients starts all clients, which run until ctx ends. The first one is the probe.
func (t *trial) startClients(ctx context.Context) error {
	java, errJava := kafkaRoles(t.Root, "Java")
	librdkafka, errLibrdkafka := kafkaRoles(t.Root, "librdkafka")
	if err := errors.Join(errJava, errLibrdkafka); err != nil {
		return err
	}
	err := errors.Join(t.startProbe(ctx), t.startApplication(ctx, "java", java),
		t.startApplication(ctx, "kafka-python", append(librdkafka, role{row: "aiokafka producer", kind: "aiokafka", class: classAcksOne})))
	if t.System != systemChronik {
		return err
	}
	for _, language := range []string{"Python", "TypeScript", "Go"} {
		err = errors.Join(err, t.startApplication(ctx, strings.ToLower(language), ownRoles(language)))
	}
	return errors.Join(err, t.startNginx(ctx), t.startHAProxy(ctx))
}

// startProbe writes to each partition with acks=all, and tries the next node as soon as one fails or is slow.
// So it shows when the cluster accepts writes. Each attempt has a new number.
func (t *trial) startProbe(ctx context.Context) error {
	const period = trialPartitions * writeInterval
	probe := t.addClient("Probe that tries every node", classProbe, false)
	for partition := range trialPartitions {
		// Newer versions of Produce need the topic's ID.
		client, err := t.cluster.client(kgo.MaxVersions(kversion.V3_0_0()), kgo.RequiredAcks(kgo.AllISRAcks()))
		if err != nil {
			return err
		}
		t.running.Go(func() {
			defer client.Close()
			time.Sleep(time.Duration(partition) * writeInterval)
			for n, node := partition, 0; ctx.Err() == nil; n += trialPartitions {
				request := kmsg.NewPtrProduceRequest()
				request.Topics = []kmsg.ProduceRequestTopic{{Topic: topicRead, Partitions: []kmsg.ProduceRequestTopicPartition{
					{Partition: int32(partition), Records: recordBatch(1, []byte(strconv.Itoa(n)))},
				}}}
				attempt, cancel := context.WithTimeout(ctx, period)
				response, err := request.RequestWith(attempt, client.SeedBrokers()[node])
				if err == nil && response.Topics[0].Partitions[0].ErrorCode == 0 {
					probe.succeed(n)
					<-attempt.Done()
				} else {
					node = (node + 1) % clusterSize
					time.Sleep(writeInterval)
				}
				cancel()
			}
		})
	}
	return nil
}

// groupName returns a name whose coordinator is the victim, or is another node.
func (t *trial) groupName(ctx context.Context, prefix string, onVictim bool) (name string, err error) {
	tried := 0
	err = await(ctx, "a name for "+prefix, func(ctx context.Context) (bool, error) {
		tried++
		name = fmt.Sprint(prefix, "-", tried)
		request := kmsg.NewPtrFindCoordinatorRequest()
		request.CoordinatorKey = name
		response, err := request.RequestWith(ctx, t.admin)
		return err == nil && response.ErrorCode == 0 && (int(response.NodeID) == t.victim) == onVictim, err
	})
	return name, err
}

func (t *trial) startApplication(ctx context.Context, program string, roles []role) (err error) {
	var args, urls, brokers []string
	clients := map[string]*observed{}
	for _, r := range roles {
		c := t.addClient(r.row, r.class, r.kind != "writer" && r.kind != "aiokafka")
		if r.kind == "group" {
			if c.id, err = t.groupName(ctx, c.id, r.coordinatorHit); err != nil {
				return err
			}
		}
		clients[c.id], args = c, append(args, strings.Join(append([]string{r.kind, c.id}, r.settings...), ":"))
	}
	for _, node := range t.victimFirst() {
		urls, brokers = append(urls, "http://"+httpAddress(node)), append(brokers, t.cluster.seeds[node-1])
	}
	log, err := os.Create(t.bench.file(program + ".log"))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(t.Programs, program), args...)
	cmd.Env = append(os.Environ(), "CHRONIK_SERVER="+strings.Join(urls, ","), "KAFKA_SERVERS="+strings.Join(brokers, ","))
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return errors.Join(err, log.Close())
	}
	t.running.Go(func() {
		defer log.Close()
		for lines := bufio.NewScanner(output); lines.Scan(); {
			id, rest, _ := strings.Cut(lines.Text(), " ")
			n, err := strconv.Atoi(rest)
			c := clients[id]
			if c != nil && err == nil {
				c.succeed(n)
				continue
			}
			if c != nil {
				c.note(&c.errors)
			}
			fmt.Fprintln(log, time.Now().Format("15:04:05.000"), lines.Text())
		}
		_ = cmd.Wait() // The end of the trial kills it. If it ends earlier, its clients count as stalled.
	})
	return nil
}

// proxyConfig returns a file of deploy/proxy with a server line for each node, and with the replacements.
func proxyConfig(root, name string, replacements ...string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, "deploy/proxy", name))
	if err != nil {
		return "", err
	}
	config := regexp.MustCompile(`(?m)^ *server .*127\.0\.0\.1:8080.*\n`).ReplaceAllStringFunc(string(text), func(line string) (lines string) {
		for node := 1; node <= clusterSize; node++ {
			lines += strings.NewReplacer("node1", fmt.Sprint("node", node), "127.0.0.1:8080", httpAddress(node)).Replace(line)
		}
		return lines
	})
	return strings.NewReplacer(replacements...).Replace(config), nil
}

func (t *trial) startNginx(ctx context.Context) error {
	site, err := proxyConfig(t.Root, "nginx.conf", "/var/log/nginx", t.Dir)
	if err != nil {
		return err
	}
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		site += fmt.Sprintf("%s_temp_path %s;\n", kind, t.bench.file(kind))
	}
	config := fmt.Sprintf("daemon off; master_process off; pid %s; events { worker_connections 4096; }\nhttp {\n%s}\n", t.bench.file("nginx.pid"), site)
	return t.startProxy(ctx, "nginx", "127.0.0.1:80", classNginxStream, config, "-e", "stderr", "-c")
}

func (t *trial) startHAProxy(ctx context.Context) error {
	config, err := proxyConfig(t.Root, "haproxy.cfg", "bind :80\n", "bind :81\n")
	if err != nil {
		return err
	}
	return t.startProxy(ctx, "HAProxy", "127.0.0.1:81", classHAProxyStream, config, "-db", "-f")
}

// startProxy starts a proxy and its clients. The last of the arguments is the flag for the config file.
func (t *trial) startProxy(ctx context.Context, name, address string, streams clientClass, config string, args ...string) error {
	program := strings.ToLower(name)
	file := t.bench.file(program + ".conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	proxy, err := t.bench.start(program, address, program, append(args, file)...)
	if err != nil {
		return err
	}
	if err := proxy.readyHTTP(ctx, "/readyz"); err != nil {
		return err
	}
	writer := t.addClient(name+" writes", classProxyWrite, false)
	// Even if the proxy chooses nodes at random, the victim gets one of twelve streams in 99% of the trials.
	for range 12 {
		c := t.addClient(name+" streams", streams, true)
		t.running.Go(func() {
			followEvents(ctx, c, "http://"+address+"/v1/topics/"+topicRead+"/records?format=messages&from=earliest")
		})
	}
	t.running.Go(func() {
		for round := 0; ctx.Err() == nil; round++ {
			// In a fixed order, a partition's writes would all go to the same node.
			for _, partition := range rand.Perm(trialPartitions) {
				t.running.Go(func() { writeOnce(ctx, writer, proxy, round*trialPartitions+partition) })
				time.Sleep(writeInterval)
			}
		}
	})
	return nil
}

// writeOnce adds an error to the log of the proxy.
func writeOnce(ctx context.Context, c *observed, proxy *process, n int) {
	defer time.AfterFunc(10*time.Second, func() { c.note(&c.slow) }).Stop()
	url := fmt.Sprintf("http://%s/v1/topics/%s/partitions/%d/records", proxy.address, topicWritten, n%trialPartitions)
	if _, err := send(ctx, http.MethodPost, url, "text/plain", fmt.Append(nil, c.id, " ", n)); err != nil {
		c.note(&c.errors)
		fmt.Fprintln(proxy.Log, time.Now().Format("15:04:05.000"), c.id, "error", err)
		return
	}
	c.succeed(n)
}

// followEvents reads server-sent events like a browser's EventSource, which has no timeout and reconnects after a delay.
// An error status would end an EventSource. Here it counts as an error, and the stream is opened again.
func followEvents(ctx context.Context, c *observed, url string) {
	lastID, delay := "", 3*time.Second
	read := func() {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil) // The URL is valid.
		request.Header.Set("Accept", "text/event-stream")
		if lastID != "" {
			request.Header.Set("Last-Event-ID", lastID)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			c.note(&c.errors)
			return
		}
		event := map[string]string{"id": lastID}
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if field, value, _ := strings.Cut(lines.Text(), ":"); lines.Text() != "" {
				event[field] = strings.TrimSpace(value)
				continue
			}
			if ms, err := strconv.Atoi(event["retry"]); err == nil {
				delay = time.Duration(ms) * time.Millisecond
			}
			if n, ok := eventNumber(event["data"]); ok && event["event"] == "" {
				c.succeed(n)
			}
			lastID = event["id"]
			event = map[string]string{"id": lastID}
		}
	}
	for ctx.Err() == nil {
		read()
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
}

// eventNumber returns the value of the record in an event.
func eventNumber(data string) (int, bool) {
	var record struct {
		Value int `json:"value,string"`
	}
	err := json.Unmarshal([]byte(data), &record)
	return record.Value, err == nil
}
