// Package verifier reads a cluster's backup back with the code that restores it.
//
// A pass reads every retained point and remote range, the newest point first. Between its steps, the verifier reads what new
// points have added. Both only collect suspects (scan.go), because an object may just have expired. An inspection reads the
// suspects again, has them uploaded again if it can, and records the rest as damage (inspect.go).
package verifier

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

const (
	// windowPoints limits the points whose references a scan holds in memory.
	windowPoints = 128
	// inspectionPause times its duration follows an inspection, so that lasting damage does not starve the passes.
	inspectionPause = 10
)

// Cluster is the controller's access to its cluster.
type Cluster interface {
	Schedule() Schedule
	// Retained returns the number of the oldest retained point, and the newest point, which is zero if there is none.
	Retained() (first int64, newest restorepoint.ID)
	Owns(*restorepoint.Point) bool
	// RemoteDirs returns the directories that have a RemoteRef.
	RemoteDirs() []string
	// RemoteRef returns the part of a directory that serves tiered storage.
	RemoteRef(dir string) logobject.Ref
	// TopicName returns "" if the topic of a directory was deleted.
	TopicName(dir string) string
	// Check returns nil if the store responds, and is the cluster's.
	Check(context.Context) error
	// Repair asks the partition's leader to upload a part again.
	Repair(ctx context.Context, dir string, r restorepoint.Repair) (restorepoint.RepairResult, error)
	// ReplacePoint asks for a new point, because the newest one is damaged.
	ReplacePoint()
	State() State
	Update(ctx context.Context, change func(*State)) error
	Now() time.Time
}

// Schedule says when to work.
type Schedule struct {
	Ready bool
	// Pass is the time between the starts of two passes. With 0, they run only on request.
	Pass time.Duration
	// Round is the time between two readings of the new points and the known damage.
	Round time.Duration
	// Step is the time between two looks for work, and between two records of progress.
	Step time.Duration
}

// Verifier serves one term of a controller.
type Verifier struct {
	// SkipsObjects reads no log object, to check that the model test notices.
	SkipsObjects bool

	cluster Cluster
	store   *objstore.Store
	logger  *slog.Logger
	wake    chan struct{}

	// Only Run uses these:
	indexes *logstore.Indexes   // each pass and inspection reads them again
	damage  map[string][]damage // by directory; those of the points themselves are under pointsDir
	// unknown is the unlisted damage of an earlier controller. It stands until a whole pass has run in this term.
	unknown   Unlisted
	beganPass bool
	// unread are the points whose logs a scan could not find. If one of them is readable again, what was read is incomplete.
	unread     map[int64]bool
	incomplete bool
	points     []restorepoint.ID // as last listed

	passAt, roundDue, stepDue, inspectionDue, replaceAt time.Time

	mu       sync.Mutex
	suspects suspects
	hurried  bool
	progress Progress
}

// Progress is what the State does not have.
type Progress struct {
	Err        error // of the last attempt
	Inspecting error // new damage that is being repaired
}

// New returns a Verifier that reads through store, which sets its pace.
func New(cluster Cluster, store *objstore.Store, logger *slog.Logger) *Verifier {
	return &Verifier{cluster: cluster, store: store, logger: logger, wake: make(chan struct{}, 1), suspects: suspects{}, indexes: logstore.NewIndexes()}
}

func (v *Verifier) locked(f func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f()
}

// Progress makes no request.
func (v *Verifier) Progress() (p Progress) {
	v.locked(func() { p = v.progress })
	return p
}

// Hurry makes the next step read the new points and the known damage.
func (v *Verifier) Hurry() { v.locked(func() { v.hurried = true }) }

// Wake is Hurry without the wait for the next step.
func (v *Verifier) Wake() {
	v.locked(func() { v.hurried, v.progress.Err = true, nil })
	wake.Signal(v.wake)
}

// Run works until ctx is done.
func (v *Verifier) Run(ctx context.Context) {
	if st := v.cluster.State(); st.Requested > st.Completed {
		v.Wake()
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.wake:
		case <-time.After(v.cluster.Schedule().Step):
		}
		err := v.work(ctx)
		if errors.Is(err, errRestart) || ctx.Err() != nil {
			continue
		}
		if err != nil {
			v.logger.Warn("verification of the backup failed", "error", err)
		}
		v.locked(func() { v.progress.Err = err })
	}
}

var errRestart = errors.New("another pass was requested")

func (v *Verifier) work(ctx context.Context) error {
	schedule, st := v.cluster.Schedule(), v.cluster.State()
	if !schedule.Ready {
		return nil
	}
	if v.damage == nil {
		v.resume(st)
	}
	_, newest := v.cluster.Retained()
	firstPoint := st.Read.Last == 0 && newest.Number > 0
	elapsed := max(time.Since(v.passAt), v.cluster.Now().Sub(st.Pass.StartedAt)) > schedule.Pass // a clock may have been ahead
	due := schedule.Pass > 0 && !st.Running() && (firstPoint || v.unknown.Count > 0 && st.Unlisted.Count > 0 || elapsed)
	if due || st.Requested > st.Pass.Number {
		if err := v.beginPass(ctx); err != nil {
			return err
		}
		v.passAt = time.Now()
	} else if !st.Running() {
		return v.between(ctx, nil)
	}
	return v.runPass(ctx)
}

// resume takes over the findings of the previous controller.
func (v *Verifier) resume(st State) {
	v.damage, v.unknown, v.unread, v.passAt = byDirectory(st.Damage), st.unlistedAhead(), map[int64]bool{}, time.Now()
	for _, d := range v.damage[pointsDir] {
		for n := d.Points.First; n <= d.Points.Last; n++ {
			v.unread[n] = true
		}
	}
}

func (v *Verifier) beginPass(ctx context.Context) error {
	err := v.cluster.Update(ctx, func(st *State) {
		_, newest := v.cluster.Retained()
		st.Pass = Pass{Number: st.Request(), StartedAt: v.cluster.Now(), Newest: newest.Number}
		st.CompletedAt = cmp.Or(st.CompletedAt, st.Pass.StartedAt)
		st.Read.Last = cmp.Or(st.Read.Last, newest.Number)
	})
	v.indexes.Expire(time.Now())
	v.beganPass, v.replaceAt = v.beganPass || err == nil, time.Time{}
	return err
}

func (v *Verifier) runPass(ctx context.Context) error {
	for pass := v.cluster.State().Pass; ; {
		if err := v.listPoints(ctx); err != nil {
			return err
		}
		s := scan{position: &pass, pause: func() error { return v.between(ctx, &pass) }}
		if pass.Oldest == 0 {
			_, rest := splitAt(v.points, pass.Newest) // if that point has expired, the next one replaces it
			s.points, s.remote = rest[:min(len(rest), 1)], true
		} else {
			older, read := splitAt(v.points, pass.Oldest)
			if len(older) == 0 {
				return v.endPass(ctx, pass)
			}
			s.points, s.known = older[max(len(older)-windowPoints, 0):], read[:min(len(read), 1)]
			if len(read) > 0 && read[0].Number > pass.Newest {
				s.known = nil
			}
		}
		if err := v.scan(ctx, s); err != nil {
			return err
		}
		pass.Dir, pass.Offset, pass.Oldest = "", 0, max(pass.Newest, 1)
		if !s.remote {
			pass.Oldest = s.points[0].Number
		}
		if err := v.save(ctx, func(st *State) { st.advance(pass) }); err != nil {
			return err
		}
	}
}

func (v *Verifier) endPass(ctx context.Context, pass Pass) error {
	v.suspectKnown()
	if v.beganPass {
		v.unknown = Unlisted{}
	}
	err := v.save(ctx, func(st *State) {
		st.Completed, st.CompletedAt, st.Read.Last = pass.Number, v.cluster.Now(), max(st.Read.Last, pass.Newest)
	})
	if st := v.cluster.State(); err == nil {
		v.logger.Info("verification of the backup ended", "pass", pass.Number, "damaged", st.Damaged(), "took", st.CompletedAt.Sub(pass.StartedAt).String())
	}
	return err
}

// between does the work that must not wait for the end of a pass. pass is nil if none runs.
func (v *Verifier) between(ctx context.Context, pass *Pass) error {
	var hurried, suspicious bool
	v.locked(func() { hurried, suspicious, v.hurried = v.hurried, len(v.suspects) > 0, false })
	if hurried {
		v.roundDue, v.stepDue = time.Time{}, time.Time{}
	}
	if now := time.Now(); now.Before(v.stepDue) && (!suspicious || now.Before(v.inspectionDue)) {
		return nil
	}
	if st := v.cluster.State(); st.Requested > st.Pass.Number {
		return errRestart
	}
	if time.Now().After(v.roundDue) {
		if err := v.runRound(ctx); err != nil {
			return err
		}
		v.roundDue = time.Now().Add(v.cluster.Schedule().Round)
	}
	if pass != nil {
		return v.save(ctx, func(st *State) { st.advance(*pass) })
	} else if suspicious {
		return v.save(ctx, func(*State) {})
	}
	return nil
}

// runRound reads what the new points have added, and the known damage. Without either, it makes no request.
func (v *Verifier) runRound(ctx context.Context) error {
	_, newest := v.cluster.Retained()
	read := v.cluster.State().Read.Last
	for first := true; ; first = false {
		if read > 0 && read < newest.Number && v.cluster.Schedule().Pass > 0 {
			if err := v.listPoints(ctx); err != nil {
				return err
			}
			known, added := splitAt(v.points, read+1)
			s := scan{points: added[:min(len(added), windowPoints)], known: known[max(len(known)-1, 0):], position: &Pass{}}
			if err := v.scan(ctx, s); err != nil {
				return err
			}
			read = newest.Number
			if n := len(s.points); n > 0 {
				read = s.points[n-1].Number
			}
		} else if st := v.cluster.State(); !first || len(v.damage)+st.Damaged() == 0 {
			return nil
		}
		v.suspectKnown() // the new points may share it
		if err := v.save(ctx, func(st *State) { st.Read.Last = read }); err != nil {
			return err
		}
	}
}

// save inspects the suspects before it records any progress, so that no controller skips them.
func (v *Verifier) save(ctx context.Context, progress func(*State)) error {
	began := time.Now()
	found, err := v.inspect(ctx)
	if err != nil {
		return err
	}
	schedule, pause := v.cluster.Schedule(), inspectionPause*time.Since(began)
	v.stepDue, v.inspectionDue = time.Now().Add(max(schedule.Step, pause)), time.Now().Add(pause)
	var advanced bool
	err = v.cluster.Update(ctx, func(st *State) {
		before := st.Pass
		if v.incomplete {
			st.Invalidate(schedule.Pass > 0)
		} else if st.Requested <= st.Pass.Number { // otherwise the store may have been replaced
			progress(st)
		}
		advanced = st.Pass != before
		if len(found.spans) > 0 {
			st.Repaired, st.Inspected, st.Unusable = st.Repaired+found.repaired, found.newest, found.unusable
		}
		first, _ := v.cluster.Retained()
		st.setDamage(v.allDamage(), v.unknown)
		st.dropSettled(first)
		st.selectVerified(v.points)
	})
	if err != nil {
		v.Hurry()
		return err
	}
	v.locked(func() {
		v.progress.Inspecting = nil
		if advanced {
			v.progress.Err = nil
		}
	})
	if st := v.cluster.State(); v.incomplete || st.Requested > st.Pass.Number {
		v.incomplete = false
		wake.Signal(v.wake)
		return errRestart
	}
	return nil
}

// splitAt returns the points below a number, and the others.
func splitAt(points []restorepoint.ID, number int64) (below, rest []restorepoint.ID) {
	i, _ := slices.BinarySearchFunc(points, number, func(id restorepoint.ID, n int64) int { return cmp.Compare(id.Number, n) })
	return points[:i], points[i:]
}
