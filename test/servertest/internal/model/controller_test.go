package model

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/storage/vfs"
)

// hangController blocks the controller's metadata log until it is replaced and has missed a whole session of
// heartbeats. When it resumes, it must not fence a node in its successor's term.
func hangController(r *run, rng *rand.Rand) {
	defer r.withThreeCopies()()
	old := r.awaitController(0)
	r.note("  the metadata disk of controller %d hangs", old.Leader)
	rule := r.cluster.metadataDisks[old.Leader-1].Add(vfs.Rule{Op: vfs.OpSync, Block: true})
	defer rule.Remove()
	r.await("the controller syncs", func() error {
		r.changeMetadata(rng)
		if rule.Waiting() == 0 {
			return errors.New("no sync is waiting")
		}
		return nil
	})
	successor := r.awaitController(old.Leader)
	r.wait(millis(rng, 1200, 1500))
	rule.Remove()
	r.awaitInSync()

	if r.awaitController(0).Term != successor.Term {
		return // the node may have been elected again
	}
	log, err := os.ReadFile(filepath.Join(r.logDir, fmt.Sprintf("%s-%d.log", r.cluster.label, old.Leader)))
	if err != nil {
		r.t.Fatal(err)
	}
	for _, line := range regexp.MustCompile(`broker fenced.*\bindex\W+(\d+)`).FindAllSubmatch(log, -1) {
		if index, _ := strconv.ParseUint(string(line[1]), 10, 64); index > successor.LastIndex {
			r.violate("decided by a replaced controller: node %d: %s", old.Leader, line[0])
		}
	}
}

// awaitController returns the status of the controller with the highest term, once that is not the node except.
func (r *run) awaitController(except int32) (newest raft.Status) {
	r.await("a controller is elected", func() error {
		for _, n := range r.cluster.running() {
			if s := n.Node().MetadataStatus(); s.Controller() && s.Term >= newest.Term {
				newest = s
			}
		}
		if newest.Leader == 0 || newest.Leader == except {
			return errors.New("no new controller")
		}
		return nil
	})
	return newest
}
