package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// Names of the contenders, besides chronikName, defaultName and flushName.
const (
	beforeName = "before"
	natsName   = "nats always"
)

// cloudBench is a run under the cloud profile.
type cloudBench struct {
	*bench
	bandwidth               int64 // of a node's disk, in bytes per second
	peers                   bool
	natsPath, jarsPath, pom string
	tailRounds              int
	builds                  []build
	began                   time.Time
	started                 int                  // clusters so far, for their names
	costs                   map[string][]runCost // by metric, for each round
	order                   []string             // of the keys of costs
}

// build is a binary of Chronik.
type build struct{ name, binary string }

// cloudRow is a workload that each Chronik build and some peers run in turn.
type cloudRow struct {
	name    string
	peers   []string
	measure func(ctx context.Context, metric string, s *cloudCluster) error
	goals   []goal // In their metrics, "chronik" stands for each build.
}

// cloudCluster is a contender: three servers under a profile.
type cloudCluster struct {
	name    string
	profile *profile // nil on the machine's own disk and links
	nodes   []*process
	trio    *trio // of Chronik only
	nats    *natsTrio
	kafka   *kafkaServer
	dirs    []string
	hasJobs bool
}

func (s *cloudCluster) close() {
	if s.nats != nil && s.nats.conn != nil {
		s.nats.conn.Close()
	}
	for _, p := range s.nodes {
		p.kill()
	}
	if s.profile != nil {
		s.profile.close()
	}
	for _, dir := range s.dirs {
		os.RemoveAll(dir)
	}
}

func (c *cloudBench) run(ctx context.Context, before string, rounds int, length time.Duration) error {
	if c.bandwidth <= 0 {
		return errors.New("-bandwidth must be above 0")
	}
	c.builds = []build{{chronikName, c.chronik}}
	if before != "" {
		binary, err := filepath.Abs(before)
		if err != nil {
			return err
		}
		c.builds = append(c.builds, build{beforeName, binary})
	}
	c.rounds, c.tailRounds, c.length = cmp.Or(rounds, 3), cmp.Or(rounds, 2), cmp.Or(length, 4*time.Second)
	if c.short {
		c.rounds, c.tailRounds, c.length = cmp.Or(rounds, 2), cmp.Or(rounds, 1), cmp.Or(length, 2*time.Second)
	}
	if c.only == "" { // Each tail row needs a new cluster in each round, which takes long.
		c.tailRounds = cmp.Or(rounds, 1)
	}
	phases := [][]cloudRow{c.natsRows(), c.kafkaRows(), c.batchRows(), c.catchUpRows()}
	if err := c.checkNames(slices.Concat(phases...)); err != nil {
		return err
	}
	c.began, c.costs, c.goals = time.Now(), make(map[string][]runCost), c.profileGoals()
	c.say("the cloud profile, %d rounds of %v in %s", c.rounds, c.length, c.dir)
	defer c.printCloud(os.Stdout) // What was measured before a failure is printed too.
	if err := c.writeBodies(); err != nil {
		return err
	}
	if err := c.runPhases(ctx, phases); err != nil {
		return err
	}
	if err := c.runTails(ctx); err != nil || len(c.series["profile round trip p50"]) > 0 {
		return err
	}
	return c.probe(ctx)
}

func (c *cloudBench) checkNames(rows []cloudRow) error {
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	for _, r := range tailRows() {
		names = append(names, r.name)
	}
	names = append(names, "profile")
	for name := range strings.SplitSeq(c.only, ",") {
		if name != "" && !slices.ContainsFunc(names, func(n string) bool { return n == name || strings.HasPrefix(n, name+"/") }) {
			return fmt.Errorf("unknown row %q: use %s, or the part before a slash", name, strings.Join(names, ", "))
		}
	}
	return nil
}

// runPhases runs the selected rows. The clusters of Chronik serve all phases.
func (c *cloudBench) runPhases(ctx context.Context, phases [][]cloudRow) error {
	var ours []*cloudCluster
	defer func() { closeClusters(ours) }()
	for _, rows := range phases {
		rows = slices.DeleteFunc(rows, func(r cloudRow) bool { return !c.wanted(r.name) })
		if len(rows) == 0 {
			continue
		}
		for _, build := range c.builds[len(ours):] {
			s, err := c.startBuild(ctx, build, true, defaultJournalBytes)
			if err != nil {
				return fmt.Errorf("%s: %w", build.name, err)
			}
			ours = append(ours, s)
		}
		if err := c.runRows(ctx, rows, ours); err != nil {
			return err
		}
	}
	return nil
}

func closeClusters(clusters []*cloudCluster) {
	for _, s := range clusters {
		s.close()
	}
}

// runRows starts the peers that the rows need, and runs the rounds.
func (c *cloudBench) runRows(ctx context.Context, rows []cloudRow, ours []*cloudCluster) error {
	clusters := slices.Clone(ours)
	defer func() { closeClusters(clusters[len(ours):]) }()
	for _, r := range rows {
		c.addGoals(r.name, r.goals...)
		for _, name := range r.peers {
			if !c.peers || slices.ContainsFunc(clusters, func(s *cloudCluster) bool { return s.name == name }) {
				continue
			}
			s, err := c.startPeer(ctx, name)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			clusters = append(clusters, s)
		}
	}
	return c.inRounds(c.began, func() error {
		for _, r := range rows {
			for _, s := range clusters {
				if s.trio == nil && !slices.Contains(r.peers, s.name) {
					continue
				}
				if err := r.measure(ctx, r.name+" "+s.name, s); err != nil {
					return fmt.Errorf("%s, %s: %w", r.name, s.name, err)
				}
			}
		}
		return nil
	})
}

// addGoals adds a row's goals for each build, and compares the builds.
func (c *cloudBench) addGoals(row string, goals ...goal) {
	for _, g := range goals {
		g.id = row
		c.goals = append(c.goals, g)
		old := g
		old.what, old.want = "… the same of the build before", 0
		old.over, old.under = strings.Replace(g.over, chronikName, beforeName, 1), strings.Replace(g.under, chronikName, beforeName, 1)
		g.what, g.under, g.want, g.factor = "… this build over the build before", old.over, 0, 0
		c.goals = append(c.goals, old, g)
	}
}

// startBuild starts Chronik, under the profile or on the machine's own disk and links.
func (c *cloudBench) startBuild(ctx context.Context, build build, profiled bool, journalBytes int64, flags ...string) (s *cloudCluster, err error) {
	c.started++
	flags = append(flags, fmt.Sprint("--journal-bytes=", journalBytes))
	name := fmt.Sprintf("%s%d-", build.name, c.started)
	s = &cloudCluster{name: build.name}
	if profiled {
		if s.profile, err = c.newProfile(name); err != nil {
			return nil, err
		}
	}
	if s.trio, err = c.startTrioUnder(ctx, s.profile, build.binary, name, flags...); err != nil {
		return nil, err
	}
	s.nodes = s.trio.nodes
	s.kafka = &kafkaServer{name: build.name, seeds: s.trio.kafka, nodes: s.nodes}
	for _, p := range s.nodes {
		c.say("%s: process %d, http://%s", p.name, p.PID(), p.address)
		s.dirs = append(s.dirs, c.file("data-"+p.name))
	}
	// Until the journal reuses its files, it also fills new ones with zeros, which would take much of a short
	// run's bandwidth. Few clients keep the cycles small enough for the journal. The topic stays, because its
	// deletion would disturb the first run.
	leader, err := s.trio.createWith(ctx, "aging", nil)
	if err != nil {
		return nil, err
	}
	return s, c.fillExactly(leader, "aging", journalBytes*7/2, 4)
}

// defaultJournalBytes is the default of --journal-bytes.
const defaultJournalBytes = 64 << 20

func (c *cloudBench) startPeer(ctx context.Context, name string) (s *cloudCluster, err error) {
	s = &cloudCluster{name: name}
	file := strings.NewReplacer(" ", "-", "=", "").Replace(name)
	if s.profile, err = c.newProfile(file); err != nil {
		return nil, err
	}
	if name == natsName {
		if err := c.buildNats(c.natsPath); err != nil {
			return nil, err
		}
		if s.nats, err = c.startNatsTrio(ctx, s.profile, "always", "always"); err != nil {
			return nil, err
		}
		s.nodes, s.dirs = s.nats.nodes, s.profile.dirs[:]
		return s, nil
	}
	if err := c.fetchJars(ctx, c.jarsPath, c.pom); err != nil {
		return nil, err
	}
	more := map[string]string{flushName: "log.flush.interval.messages=1\n"}[name]
	if s.kafka, err = c.startKafkaUnder(ctx, s.profile, file, clusterSize, more); err != nil {
		return nil, err
	}
	s.nodes, s.dirs = s.kafka.nodes, s.profile.dirs[:]
	if err := c.warmKafka(ctx, s); err != nil {
		return nil, err
	}
	var controllers int64
	for i := range clusterSize {
		controllers += s.profile.links[i].Bytes.Load()
	}
	if controllers == 0 {
		return nil, errors.New("the controllers' traffic does not pass the relay")
	}
	return s, nil
}

// usage is what a cluster has used so far.
type usage struct {
	at                                   time.Time
	disk                                 [clusterSize]int64 // bytes
	syncs, relayed                       int64
	machine, servers, relay, supervisors float64 // CPU seconds
}

func (s *cloudCluster) usage(ctx context.Context) (u usage, err error) {
	for i, node := range s.nodes {
		var owed float64
		if s.trio != nil {
			// Records that are only in the journal have their second write ahead.
			if owed, err = nodeMetric(ctx, node, "chronik_store_backlog_bytes"); err != nil {
				return u, err
			}
		}
		if u.disk[i], err = writtenBytes(node.PID()); err != nil {
			return u, err
		}
		u.disk[i] += int64(owed)
		u.servers += processCPU(node.PID())
	}
	if p := s.profile; p != nil {
		for i := range p.disks {
			u.syncs += p.disks[i].syncs.Load()
		}
		for i := range p.links {
			u.relayed += p.links[i].Bytes.Load()
		}
		u.relay, u.supervisors = p.cpu()
	}
	u.at, u.machine = time.Now(), busyCPU()
	return u, nil
}

// work is what a load got acknowledged.
type work struct {
	count, size float64 // of requests or records, and the payload bytes of each
	seconds     float64
	replicated  bool // whether the payload must have crossed the links to two followers
}

// runCost has the columns of printCloud's table.
type runCost [9]float64

const machineColumn = 5

// metered runs a load on idle disks with their bandwidth limit.
func (c *cloudBench) metered(ctx context.Context, metric string, s *cloudCluster, load func() (work, error)) error {
	if err := s.rest(ctx); err != nil {
		return err
	}
	if s.profile != nil {
		defer s.profile.bandwidth.Store(0)
		if err := s.profile.limit(s.nodes, c.bandwidth); err != nil {
			return err
		}
	}
	return c.meter(ctx, metric, s, load)
}

// rest waits for writes that earlier work has left running, such as the zeros of a new journal file.
func (s *cloudCluster) rest(ctx context.Context) error {
	last := int64(math.MinInt64)
	return await(ctx, "idle disks", func(context.Context) (bool, error) {
		var total int64
		for _, node := range s.nodes {
			written, err := writtenBytes(node.PID())
			if err != nil {
				return false, err
			}
			total += written
		}
		if total < last+128<<10 {
			return true, nil
		}
		last = total
		time.Sleep(250 * time.Millisecond)
		return false, nil
	})
}

// meter records the rates of a load and what it used.
func (c *cloudBench) meter(ctx context.Context, metric string, s *cloudCluster, load func() (work, error)) error {
	from, err := s.usage(ctx)
	if err != nil {
		return err
	}
	w, err := load()
	if err != nil {
		return err
	}
	to, err := s.usage(ctx)
	if err != nil {
		return err
	}
	var busiest int64
	for i := range to.disk {
		busiest = max(busiest, to.disk[i]-from.disk[i])
	}
	payload, seconds, relayed := w.count*w.size, to.at.Sub(from.at).Seconds(), float64(to.relayed-from.relayed)
	if s.profile != nil && w.replicated && relayed < 0.95*(clusterSize-1)*payload {
		return fmt.Errorf("only %.0f bytes passed the relay for a payload of %.0f", relayed, payload)
	}
	c.add(metric+" /s", w.count/w.seconds)
	if s.profile != nil {
		c.add(metric+" sustained bytes/s", payload/sustainedSeconds(w.seconds, busiest, s.profile.bandwidth.Load()))
	}
	if c.costs[metric] == nil {
		c.order = append(c.order, metric)
	}
	percent := 100 / seconds / float64(runtime.NumCPU())
	c.costs[metric] = append(c.costs[metric], runCost{
		w.count / w.seconds, payload / w.seconds / 1e6, float64(busiest) / payload, float64(to.syncs-from.syncs) / clusterSize / seconds, relayed / payload,
		(to.machine - from.machine) * percent, (to.servers - from.servers) * percent,
		(to.relay - from.relay) * percent, (to.supervisors - from.supervisors) * percent,
	})
	return nil
}

func (c *cloudBench) printCloud(w io.Writer) {
	fmt.Fprintf(w, "Cloud profile: %v round trips between nodes, %v per sync, %s MB/s per disk. Rounds of tail rows: %d.\n", cloudRoundTrip, cloudSync,
		short(float64(c.bandwidth)/1e6), c.tailRounds)
	c.print(w, time.Since(c.began))
	fmt.Fprint(w, "\nMedians of each run. Disk bytes are those of the busiest node, and CPU is in % of all cores.\n\n"+
		"| run | per s | MB/s | disk bytes per payload byte | syncs/s per node | link bytes per payload byte "+
		"| CPU: machine | servers | relay | supervisors | |\n|-|-|-|-|-|-|-|-|-|-|-|\n")
	for _, metric := range c.order {
		var medians runCost
		fmt.Fprintf(w, "| %s |", metric)
		for column := range len(runCost{}) {
			var values []float64
			for _, cost := range c.costs[metric] {
				values = append(values, cost[column])
			}
			medians[column] = median(values)
			fmt.Fprintf(w, " %s |", short(medians[column]))
		}
		if medians[machineColumn] >= 85 {
			fmt.Fprint(w, " CPU saturated")
		}
		fmt.Fprintln(w, " |")
	}
}

func (c *cloudBench) profileGoals() []goal {
	const perSync, perRoundTrip = 1 / float64(cloudSync), 1 / float64(cloudRoundTrip)
	latency := func(what, metric string, factor float64) goal {
		return goal{id: "profile", what: what, over: "profile " + metric, scale: 1e-3, unit: "µs", factor: factor}
	}
	return []goal{
		latency("round trip through the relay, over nominal: p50", "round trip p50", perRoundTrip),
		latency("… p99", "round trip p99", perRoundTrip),
		latency("4 KiB append+fdatasync, over nominal: p50", "sync p50", perSync),
		latency("… p99", "sync p99", perSync),
		latency("4 KiB O_DIRECT overwrite+fdatasync, over nominal: p50", "direct sync p50", perSync),
		latency("… p99", "direct sync p99", perSync),
		{id: "profile", what: "1 MiB append+fdatasync, over the cap", over: "profile bytes/s", scale: 1e-6, unit: "MB/s", factor: 1 / float64(c.bandwidth)},
	}
}

// probe records the profile's own figures.
func (c *cloudBench) probe(ctx context.Context) error {
	roundTrip, disk, err := c.probeProfile(ctx, c.bandwidth)
	if err != nil {
		return fmt.Errorf("probe the profile: %w", err)
	}
	for name, q := range map[string][2]float64{"round trip": roundTrip, "sync": disk.Sync, "direct sync": disk.Direct} {
		c.add("profile "+name+" p50", q[0])
		c.add("profile "+name+" p99", q[1])
	}
	c.add("profile bytes/s", disk.Bytes)
	c.add("profile round trip and sync p50", roundTrip[0]+disk.Sync[0])
	return nil
}
