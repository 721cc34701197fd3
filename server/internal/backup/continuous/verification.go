package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/backup/verifier"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// minOverdue keeps a very short interval from being missed because of one slow pass.
const minOverdue = time.Minute

// verification is the metadata entry with what is known about the content of one directory.
type verification struct {
	Directory   string    `json:"directory,omitempty"`
	StartedOver time.Time `json:"started_over,omitzero"` // when the backup last did so
	verifier.State
	// Emptied is the newest point of a store that was found without any. It does not expire with that point, because the
	// later ones may be below the mount point of a missing volume.
	Emptied   int64     `json:"emptied,omitempty"`
	EmptiedAt time.Time `json:"emptied_at,omitzero"`
}

func (v verification) of(directory string) verification {
	if v.Directory != directory {
		return verification{Directory: directory}
	}
	return v
}

// noteListed recognizes an emptied store that has its objects again.
func (v *verification) noteListed(ids []restorepoint.ID) {
	if len(ids) > 0 && ids[0].Number <= v.Emptied {
		v.Emptied, v.EmptiedAt = 0, time.Time{}
	}
}

// describe adds the known damage to a point, which may be nil.
func (v verification) describe(p *storestatus.Point) *storestatus.Point {
	if p != nil {
		p.Damage = v.DamageOf(p.Number)
	}
	return p
}

func (s *Service) verified() verification {
	return s.verification.get().of(s.state().directory(s.o.ClusterID))
}

func (c *scheduler) updateVerification(ctx context.Context, change func(*verification)) error {
	if err := c.confirm(ctx); err != nil {
		return err
	}
	return c.verification.update(ctx, func(v *verification) {
		*v = v.of(c.store.Name())
		change(v)
	})
}

// overdueBy allows one interval until the next pass begins, and one for that pass.
func (s *Service) overdueBy(v verification) time.Duration {
	interval := s.policy().VerifyInterval
	if interval == 0 || v.CompletedAt.IsZero() {
		return 0
	}
	return max(s.now().Sub(v.CompletedAt)-max(2*interval, minOverdue), 0)
}

func (v verification) checkEmptied() error {
	if v.Emptied == 0 {
		return nil
	}
	return fmt.Errorf("at %s, the store had lost all restore points up to number %d: mount its volume, or bring its objects back "+
		"and run chronik storage verify; if they are gone, run chronik storage confirm loss", v.EmptiedAt.Format(time.RFC3339), v.Emptied)
}

// checkContent returns the most important problem with what the store has.
func (s *Service) checkContent(v verification) error {
	switch {
	case len(v.Damage) > 0 && v.Damage[0].Tiered:
		return fmt.Errorf("the backup is damaged in %d place(s), including %s; bring the object back, copy the intact records with "+
			"chronik topic restore --as NAME --allow-gaps, or give up all records before offset %d with a trim, and run chronik storage verify", v.Damaged(), v.Damage[0], v.Damage[0].Records.Offsets.Last+1)
	case len(v.Damage) > 0:
		return fmt.Errorf("the backup is damaged in %d place(s), including %s", v.Damaged(), v.Damage[0])
	case v.Damaged() > 0:
		return fmt.Errorf("the backup was damaged in %d place(s), which the next pass or chronik storage verify checks again", v.Damaged())
	case s.overdueBy(v) > 0:
		return fmt.Errorf("the backup has not been read back completely since %s: raise --restore-point-verify-bandwidth "+
			"or --restore-point-verify-interval", v.CompletedAt.Format(time.RFC3339))
	}
	return nil
}

func (s *Service) describeVerification(v verification, st state) *storestatus.Verification {
	out := &storestatus.Verification{CompletedPass: v.Completed, Repaired: v.Repaired, Damaged: v.Damaged(), Damage: v.Damage}
	if v.Verified.Number >= max(st.First, 1) {
		out.PointTime, out.PointAgeMs = v.Verified.Time, new(max(s.now().Sub(v.Verified.Time), 0).Milliseconds())
	}
	if v.Completed > 0 {
		out.CompletedAt = v.CompletedAt
	}
	if v.Running() {
		out.RunningSince = v.Pass.StartedAt
	}
	return out
}

// avoidDamage precedes a point, because a leader that has restarted no longer knows that its chain is unusable.
func (c *scheduler) avoidDamage(ctx context.Context) {
	for dir, r := range c.verified().Unusable {
		_, _ = verifierCluster{c}.Repair(ctx, dir, r) // the point reports a leader that fails
	}
}

// verifierCluster implements verifier.Cluster.
type verifierCluster struct{ *scheduler }

func (c verifierCluster) Schedule() verifier.Schedule {
	p := c.policy()
	return verifier.Schedule{
		Ready: c.safeguarded() && c.bound() && !c.meta.RestoreInProgress(),
		Pass:  p.VerifyInterval, Round: p.sweepInterval(), Step: min(p.checkInterval(), cmp.Or(p.VerifyInterval, time.Hour)),
	}
}

func (c verifierCluster) Retained() (first int64, newest restorepoint.ID) {
	st := c.state()
	if st.Newest != nil {
		newest = restorepoint.ID{Number: st.Newest.Number, Time: st.Newest.Time}
	}
	return st.First, newest
}

func (c verifierCluster) RemoteDirs() []string { return slices.Collect(maps.Keys(c.remoteRefs())) }

func (c verifierCluster) RemoteRef(dir string) (ref logobject.Ref) {
	log, _ := parseLogDir(dir)
	c.meta.View(func(img *meta.Image) {
		if _, exists := img.TopicByID(log.Topic); exists {
			remote, _ := hosted.RemoteRangeIn(img, log)
			ref = remote.Ref()
		}
	})
	return ref
}

// TopicName implements verifier.Cluster.
func (s *Service) TopicName(dir string) string {
	log, _ := parseLogDir(dir)
	topic, _ := s.o.Broker.TopicByID(log.Topic) // it fails only for a deleted topic
	return topic.Name
}

func (c verifierCluster) Check(ctx context.Context) error { return c.confirmOwner(ctx) }

func (c verifierCluster) Repair(ctx context.Context, dir string, r restorepoint.Repair) (restorepoint.RepairResult, error) {
	log, _ := parseLogDir(dir)
	res, err := (&source{scheduler: c.scheduler}).send(ctx, uploader.Request{Log: log, Repair: r})
	if _, deleted := errors.AsType[*client.Problem](err); deleted {
		return "", nil
	}
	return res.Repair, err
}

func (c verifierCluster) ReplacePoint() { c.replacePoint() }

func (c verifierCluster) State() verifier.State { return c.verified().State }

func (c verifierCluster) Update(ctx context.Context, change func(*verifier.State)) error {
	return c.updateVerification(ctx, func(v *verification) {
		before := v.State
		change(&v.State)
		if v.Damaged() == 0 && (v.Repaired > before.Repaired || v.Completed > before.Completed) {
			c.forgetSweepDamage()
		}
	})
}

func (c verifierCluster) Now() time.Time { return c.now() }
