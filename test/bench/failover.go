package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The failover matrix shows what applications see while one node of three fails. Each fault of each system is a trial,
// which has its own process, cluster and network namespace, and runs all clients at once.

const (
	faultKill        = "kill"
	faultFreeze      = "freeze"
	faultUnreachable = "unreachable"
	faultCut         = "cut"
	faultDisk        = "disk"
	faultRestart     = "restart"

	systemChronik = "chronik"
	systemKafka   = "kafka"
)

func allFaults() []string {
	return []string{faultKill, faultFreeze, faultUnreachable, faultCut, faultDisk, faultRestart}
}

// trialPlan is the input of a trial's process.
type trialPlan struct {
	System, Fault       string
	Controller          bool          // The affected node is the controller.
	Length              time.Duration // Zero ends the fault when the clients have recovered.
	Dir, Root, Programs string        // These are the trial's own directory, the repository and the built applications.
	Chronik, Java, Jars string
}

// outcome is what one row's client saw in one trial.
type outcome struct {
	Row, System, Fault                      string
	Class                                   clientClass
	Gap                                     time.Duration
	Stalled                                 bool // The client had not recovered when the observation ended.
	Lost, Repeated, Reordered, Errors, Slow int
	LastLost                                time.Duration // The last lost record was acknowledged this long after the fault.
}

func (o outcome) String() string {
	text := fmt.Sprintf("%.1f", o.Gap.Seconds())
	if o.Stalled {
		text = ">" + text
	}
	for i, count := range []int{o.Lost, o.Repeated, o.Reordered, o.Errors, o.Slow} {
		if count > 0 {
			text += fmt.Sprintf(" %c%d", "LDRES"[i], count)
		}
		if count > 0 && i == 0 {
			text += fmt.Sprintf(" (%.1f)", o.LastLost.Seconds())
		}
	}
	return text
}

// failoverTarget is a limit for Chronik's cells. Nil selects all classes or faults.
type failoverTarget struct {
	text    string
	classes []clientClass
	faults  []string
	met     func(outcome) bool
}

func failoverTargets() []failoverTarget {
	within := func(limit time.Duration) func(outcome) bool {
		return func(o outcome) bool { return o.Gap <= limit && !o.Stalled }
	}
	flawless := func(o outcome) bool { return o.Errors+o.Repeated+o.Reordered == 0 }
	// A worker starts 20 jobs per second, and the affected node leads a third of the partitions.
	const youngJobs = 20
	type classes = []clientClass
	return []failoverTarget{
		{"Java and librdkafka pause for at most 6 s in a cut or with a hung disk", classes{classKafka}, []string{faultCut, faultDisk}, within(6 * time.Second)},
		{"`acks=1` loses only the records of the first 3 s of a cut", classes{classAcksOne}, []string{faultCut}, func(o outcome) bool { return o.LastLost <= 3*time.Second }},
		{"`acks=1` loses no record after a freeze", classes{classAcksOne}, []string{faultFreeze}, func(o outcome) bool { return o.Lost == 0 }},
		{"Chronik's clients pause for at most 5 s", classes{classOwn, classWorker}, nil, within(5 * time.Second)},
		{"Chronik's clients return no error, and neither repeat nor reorder a record", classes{classOwn}, nil, flawless},
		{"A worker repeats no more jobs than the failed node starts in 3 s", classes{classWorker}, nil, func(o outcome) bool { return o.Repeated <= youngJobs }},
		{"Streams through HAProxy pause for at most 10 s", classes{classHAProxyStream}, nil, within(10 * time.Second)},
		{"Streams through nginx pause for at most 25 s", classes{classNginxStream}, nil, within(25 * time.Second)},
		{"No job starts twice in a rolling restart", classes{classWorker}, []string{faultRestart}, func(o outcome) bool { return o.Repeated == 0 }},
		{"No write through a proxy fails in a rolling restart", classes{classProxyWrite}, []string{faultRestart}, func(o outcome) bool { return o.Errors == 0 }},
		{"Tuned Java and librdkafka pause for at most 10 s", classes{classTunedProducer, classTunedGroup}, nil, within(10 * time.Second)},
		{"Tuned producers get no error, and neither repeat nor reorder a record", classes{classTunedProducer}, nil, flawless},
		{"Only `acks=1` loses records", nil, nil, func(o outcome) bool { return o.Lost == 0 || o.Class == classAcksOne }},
	}
}

func failoverMain(ctx context.Context, args []string) error {
	var plan trialPlan
	flags := flag.NewFlagSet("bench failover", flag.ContinueOnError)
	chronik := flags.String("chronik", "../../bin/chronik", "the binary to measure")
	systemList := flags.String("systems", "", "comma-separated systems: chronik, kafka; empty is both")
	faultList := flags.String("faults", "", "comma-separated faults: "+strings.Join(allFaults(), ", ")+"; empty is all")
	keep := flags.Bool("keep", false, "keep the logs even if all targets are met")
	flags.BoolVar(&plan.Controller, "controller", false, "make the controller the affected node")
	flags.DurationVar(&plan.Length, "length", 0, "the length of a fault; 0 ends it when all clients have recovered, after 15 to 35 s")
	if err := flags.Parse(args); err != nil {
		return err
	}
	systems, errSystems := choose(*systemList, []string{systemChronik, systemKafka})
	faults, errFaults := choose(*faultList, allFaults())
	root, errRoot := filepath.Abs("../..")
	if err := errors.Join(errSystems, errFaults, errRoot); err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("the failover matrix creates network namespaces: run it as root")
	}
	b, err := newBench(*chronik)
	if err != nil {
		return err
	}
	defer b.close()
	if err := b.fetchJars(ctx, root+"/bin/kafka", root+"/kafka/compat/testdata/pom.xml"); err != nil {
		return err
	}
	plan.Root, plan.Programs, plan.Chronik, plan.Java, plan.Jars = root, b.file("programs"), b.chronik, b.java, b.jars
	if out, err := exec.CommandContext(ctx, root+"/test/failover/build", plan.Programs, b.jars).CombinedOutput(); err != nil {
		return fmt.Errorf("build the applications: %w: %s", err, out)
	}
	var all []outcome
	var failures error
	for _, fault := range faults {
		for _, system := range systems {
			began := time.Now()
			plan.System, plan.Fault, plan.Dir = system, fault, b.file(system+"-"+fault)
			outcomes, err := spawnTrial(ctx, plan)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			all, failures = append(all, outcomes...), errors.Join(failures, err)
			b.say("%s, %s: %.0f s", system, fault, time.Since(began).Seconds())
		}
	}
	printMatrix(os.Stdout, all, systems, faults)
	if slices.Contains(systems, systemChronik) {
		failures = errors.Join(failures, printTargets(os.Stdout, all))
	}
	b.keep = *keep || failures != nil
	if b.keep {
		b.say("the logs are in %s", b.dir)
	}
	return failures
}

// choose returns the names in a comma-separated list, or all known names if it is empty.
func choose(list string, known []string) ([]string, error) {
	names := strings.Split(cmp.Or(list, strings.Join(known, ",")), ",")
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown name %q: use %s", name, strings.Join(known, ", "))
		}
	}
	return names, nil
}

// spawnTrial runs a trial in a new network namespace, which disappears with it.
func spawnTrial(ctx context.Context, plan trialPlan) (outcomes []outcome, err error) {
	self, errSelf := os.Executable()
	input, errInput := json.Marshal(plan)
	if err := errors.Join(errSelf, errInput, os.Mkdir(plan.Dir, 0o700)); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "trial", string(input))
	cmd.Env, cmd.Stderr = append(os.Environ(), "no_proxy=*", "NO_PROXY=*"), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s, %s: %w", plan.System, plan.Fault, err)
	}
	err = json.Unmarshal(output, &outcomes)
	return outcomes, err
}

func printMatrix(w io.Writer, all []outcome, systems, faults []string) {
	fmt.Fprintf(w, "Longest gap on any partition in seconds: %s. L: records lost (seconds from the fault to the last such acknowledgement).\n"+
		"D: stored or processed twice. R: stored out of order. E: errors returned. S: requests over 10 s. >: not recovered.\n\n"+
		"| Client | %s |\n|-|%s\n", strings.Join(systems, " / "), strings.Join(faults, " | "), strings.Repeat("-|", len(faults)))
	var rows []string
	cells := map[[2]string][]string{}
	for _, o := range all {
		if !slices.Contains(rows, o.Row) {
			rows = append(rows, o.Row)
		}
		cell := [2]string{o.Row, o.Fault}
		cells[cell] = append(cells[cell], o.String())
	}
	for _, row := range rows {
		fmt.Fprintf(w, "| %s |", row)
		for _, fault := range faults {
			fmt.Fprintf(w, " %s |", strings.Join(cells[[2]string{row, fault}], " / "))
		}
		fmt.Fprintln(w)
	}
}

// printTargets returns an error if Chronik misses a target.
func printTargets(w io.Writer, all []outcome) (err error) {
	fmt.Fprint(w, "\n| Target | Result |\n|-|-|\n")
	for _, target := range failoverTargets() {
		result := "not measured"
		var missed []string
		for _, o := range all {
			if o.System != systemChronik || target.classes != nil && !slices.Contains(target.classes, o.Class) ||
				target.faults != nil && !slices.Contains(target.faults, o.Fault) {
				continue
			}
			result = "met"
			if !target.met(o) {
				missed = append(missed, fmt.Sprintf("%s, %s: %v", o.Row, o.Fault, o))
			}
		}
		if missed != nil {
			result, err = "**missed** by "+strings.Join(missed, "; "), errors.New("a target is missed")
		}
		fmt.Fprintf(w, "| %s | %s |\n", target.text, result)
	}
	return err
}
