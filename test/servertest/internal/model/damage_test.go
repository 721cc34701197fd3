package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
)

// verifyDamageIsFound damages and removes random objects, so it comes last. After the next pass, the newest point
// must be restorable unless the status reports a problem and does not call that point verified.
func (r *run) verifyDamageIsFound() {
	if r.bucket == nil {
		return
	}
	if v := r.verificationPass().Verification; v.Damaged > 0 {
		r.violate("damage in an intact bucket: %v", v.Damage)
	}
	objects, rng := r.bucket.Objects(), r.plan.random("damage")
	var before *server.RestorePoint
	r.await("a restore point has all objects", func() (err error) { before, err = r.requestPoint(1); return err })
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if data := objects[key]; (strings.Contains(key, "/logs/") || strings.Contains(key, "/point")) && rng.IntN(len(objects)) < 6 {
			data[rng.IntN(len(data))] ^= 1
			r.bucket.Set(key, [][]byte{data, data, data[:len(data)/2], nil}[rng.IntN(4)])
		}
	}
	status := r.verificationPass()
	newest, v := status.Newest, status.Verification
	r.note("the verification has repaired %d objects, and reports %v", v.Repaired, v.Damage)
	if status.OK && v.Damaged > 0 {
		r.violate("unreported damage: the status is ok despite %v", v.Damage)
	}
	dir, retained := r.copyBucket(newest)
	if retained && (v.PointTime.Equal(newest.Time) || status.OK && newest.Number == before.Number) {
		if _, err := backup.Verify(r.ctx, dir, backup.Options{}); err != nil {
			r.violate("unreported damage: %v", err)
		}
	}
}

func (r *run) verificationPass() (status server.StorageStatus) {
	var requested server.RequestedPass
	r.await("a verification begins", func() error { return r.cluster.send(r.ctx, 1, "POST /v1/storage/verify", "").decode(&requested) })
	r.await("the verification ends", func() error {
		status = server.StorageStatus{}
		err := r.cluster.send(r.ctx, 1, "GET /v1/storage", "").decode(&status)
		if err == nil && status.Verification.CompletedPass < requested.Pass {
			err = fmt.Errorf("%+v", status.Verification)
		}
		return err
	})
	return status
}
