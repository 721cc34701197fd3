package model

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/s3test"
)

const (
	// waitTimeout ends a wait for something that must happen. It does not test speed.
	waitTimeout = 40 * time.Second
	// slowWait is a wait that the timeline explains.
	slowWait = 3 * time.Second
	// maxViolations are reported; later ones usually have the same cause.
	maxViolations = 5
)

// run is one seed on a fresh cluster.
type run struct {
	t        *testing.T
	plan     plan
	logDir   string
	clock    clock
	cluster  *cluster
	history  *history
	jobs     *jobModel
	tasks    *taskModel
	readers  *readers
	group    *groupModel
	missed   *missedModel
	owners   ownerModel
	backups  []savedBackup // written by the backup operation, read after it has stopped
	points   []savedBackup // likewise, by the restore-point operation
	copies   []*topicCopy  // likewise, by the topic-restore operation
	standby  *standby      // nil without the mirror or standby operation
	failback *standby      // the run's cluster as the standby's standby; nil without the standby operation
	bucket   *bucket
	tiering  tieringModel
	stores   []*s3test.Server // their objects are not the nodes' memory

	growth    growthModel
	rate      rateModel
	schedules scheduleModel
	orders    orderModel
	leases    leaseModel
	chats     chatModel
	answers   answerModel
	running   runningModel
	results   resultModel

	comparedReads, damagedIndexes atomic.Int32 // for the timeline

	eventPartitions atomic.Int32 // known to exist
	// replicaCounts has the number of replicas of each partition of resized. It is negative
	// from before a move to that number is requested until all nodes show its end.
	replicaCounts    [resizedPartitions]atomic.Int32
	retentionChanges atomic.Int32 // odd while the table has a short delete.retention.ms
	paused           atomic.Int32 // nodes
	damagedDisks     atomic.Int32 // so far; counted after a node is down and before its disk changes

	// ctx ends with the first violation. active also ends when operations are to stop.
	ctx, active  context.Context
	cancel, stop context.CancelFunc
	workers      sync.WaitGroup
	violations   atomic.Int32

	// redundancy is held while fewer than three copies may exist: by a reassignment or a
	// disk fault, never both.
	redundancy sync.Mutex
	// placement keeps partitions from being added during a reassignment: as in Kafka, they
	// get as many replicas as the first partition has at that moment.
	placement sync.Mutex
}

func newRun(t *testing.T, p plan) *run {
	r := &run{t: t, plan: p, jobs: newJobModel(), tasks: newTaskModel(), readers: newReaders(), group: &groupModel{}, missed: newMissedModel()}
	for i := range r.replicaCounts {
		r.replicaCounts[i].Store(3)
	}
	r.orders.conditions, r.leases.expiries = map[int]keyCondition{}, map[string]period{}
	r.history = newHistory(&r.clock, p.fewIdempotencyKeys)
	r.eventPartitions.Store(initialEventPartitions)
	r.schedules.clock.jump(-scheduleClockLag)
	r.ctx, r.cancel = context.WithCancel(t.Context())
	r.active, r.stop = context.WithCancel(r.ctx)
	var err error
	if r.logDir, err = os.MkdirTemp("", fmt.Sprintf("chronik-model-%d-", p.seed)); err != nil {
		t.Fatal(err)
	}
	// Logged first, because a panic skips the cleanup.
	t.Logf("%v\nnode logs and history, kept after a failure: %s", p, r.logDir)
	t.Cleanup(r.saveEvidence)
	return r
}

func (r *run) execute() {
	r.cluster = startCluster(r, "node", r.withBucket(), r.withGrowthEndpoint(), r.withFailback())
	defer r.workers.Wait()
	defer r.cancel()
	r.createTopics()
	if r.usesQueue() {
		r.createQueue()
	}
	if r.uses("job-control") {
		r.createTaskQueue()
	}
	if r.uses("rate-limit") {
		r.createLimitedQueue()
	}
	if r.uses("schedule") {
		r.createSchedules()
	}
	if r.uses("growth") {
		r.startGrowthReaders()
	}
	r.startOvertaken()
	baseline := r.measureUsage()

	if r.uses("mirror") || r.uses("standby") {
		r.standby = startStandby(r)
		defer r.standby.close()
	}

	r.note("operations start")
	r.startOperations()
	for i, name := range r.plan.schedule {
		rng := r.plan.random(fmt.Sprint("fault ", i))
		r.wait(millis(rng, 200, 600))
		r.note("fault %s", name)
		end := r.running.beginFault(name)
		faults()[name](r, rng)
		end()
	}
	if r.standby != nil {
		r.standby.operator.Wait()
		r.wait(0)
	} else if len(r.plan.schedule) == 0 {
		r.wait(5 * time.Second)
	}
	r.note("faults have stopped")
	r.verifyAvailability()
	r.stop()
	r.workers.Wait()
	r.note("operations have stopped: %s", r.history.summary())
	r.note("%d key reads were compared with scans, and %d index files damaged", r.comparedReads.Load(), r.damagedIndexes.Load())
	r.verifyRateLimit()
	r.verifyGrowth()
	r.verifyMissed()

	r.clock.jump(transactionTimeout + time.Second) // abandoned transactions expire while leaders move
	r.verifyTiering()
	r.verifyReplicas()
	r.verifyPurge()
	r.verifyGroup()
	r.verifyQueue("after the faults", r.cluster.client, r.jobs)
	r.verifyTasks("after the faults", r.cluster.client, r.tasks)
	r.verifySchedules("after the faults", r.cluster.client)
	r.verifyCopies()
	r.verifyMirror()
	r.verifyUsage(baseline)
	r.verifyRewinds()
	r.verifyBackups("backup", r.backups)
	r.verifyPoints()
	r.verifyDamagedRestore()
	r.verifyFlips()
	r.verifyUndoneDeletion()
	r.verifyDamageIsFound()
}

func (r *run) uses(operation string) bool {
	return slices.Contains(split(r.plan.operations), operation)
}

// note adds a line to the timeline of the run, in the time format of the nodes' logs.
func (r *run) note(format string, args ...any) {
	fmt.Fprintf(r.t.Output(), "%s %s\n", timestamp(time.Now()), fmt.Sprintf(format, args...))
}

func timestamp(t time.Time) string { return t.Format("15:04:05.000") }

// violate fails the run. Any goroutine may call it.
func (r *run) violate(format string, args ...any) {
	if r.violations.Add(1) <= maxViolations {
		r.note("VIOLATION "+format, args...)
	}
	r.t.Fail()
	r.cancel()
}

// report fails the run if there are violations in the state at where.
func (r *run) report(where string, found []violation) {
	for _, v := range found {
		r.violate("%s: %s", where, v)
	}
}

// wait sleeps, and ends the test after a violation. It is for the test's goroutine.
func (r *run) wait(d time.Duration) {
	if !sleep(r.ctx, d) {
		r.t.FailNow()
	}
}

// await repeats attempt until it succeeds, or ends the test. It is for the test's goroutine.
func (r *run) await(what string, attempt func() error) {
	if !r.eventually(what, attempt) {
		r.t.FailNow()
	}
}

// eventually repeats attempt until it succeeds. That it never does is a violation.
func (r *run) eventually(what string, attempt func() error) bool {
	var last error
	for began := time.Now(); r.ctx.Err() == nil; sleep(r.ctx, 30*time.Millisecond) {
		err := attempt()
		switch waited := time.Since(began); {
		case err == nil && waited > slowWait:
			r.note("  waited %v until %s; before that: %v", waited.Round(time.Second), what, last)
			return true
		case err == nil:
			return true
		case waited > waitTimeout:
			r.violate("no recovery: waited %v until %s: %v", waitTimeout, what, err)
		}
		last = err
	}
	return false
}

// sleep reports whether ctx is still alive after d.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (r *run) saveEvidence() {
	if !r.t.Failed() && os.Getenv("MODEL_KEEP") == "" {
		_ = os.RemoveAll(r.logDir)
		return
	}
	var text strings.Builder
	for _, w := range r.history.snapshot() {
		fmt.Fprintln(&text, w)
	}
	if err := os.WriteFile(filepath.Join(r.logDir, "history.txt"), []byte(text.String()), 0o600); err != nil {
		r.t.Error(err)
	}
}
