package servertest

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/wait"
)

func TestStandbySwitchesWithoutItsListedNode(t *testing.T) {
	parallel(t)
	c, n := StartCluster(t, 3, PerNode(func(int32) []Option { return []Option{withMirrors(t)} }), NoSync()), Start(t, withMirrors(t), NoSync())
	source, listed := c.Nodes[0], c.Nodes[2]
	produce(t, source, "t", "before")
	createMirror(t, n, standbySettings(false, listed))
	awaitCopied(t, source, n, "t")
	c.Stop(listed)
	n.Restart()
	produce(t, source, "t", "after")
	putMirror(t, n, standbySettings(false, listed)).want(t, http.StatusOK)
	awaitCopied(t, source, n, "t")
	wantVerified(t, n)
	beginPromotion(t, n, client.MirrorPromoteOptions{DryRun: true})
	promoteStandby(t, n, false)
	wantValues(t, n, "t", "before", "after")
}

func TestSwitchStopsNoWritesUntilEachPartitionIsBeingCopied(t *testing.T) {
	parallel(t)
	var silent atomic.Bool
	source := Start(t, withMirrors(t), NoSync())
	n := Start(t, withMirrors(t), NoSync(), func(o *options) { o.tuning.FenceLease = time.Second }, withEditedSource(func(frame []byte) []byte {
		if silent.Load() && bytes.Contains(frame, []byte("the last record")) {
			return nil
		}
		return frame
	}))
	produce(t, source, "t", "the last record")
	createMirror(t, n, standbySettings(false, source))
	awaitStandby(t, n)
	silent.Store(true)
	n.Restart()
	beginPromotion(t, n, client.MirrorPromoteOptions{})
	m := awaitMirror(t, n, "a blocker", func(m client.Mirror) bool {
		return strings.Contains(fmt.Sprint(m.Promotion.Blockers), "t/0 is being checked")
	})
	if m.Promotion.State != "running" {
		t.Fatalf("%+v", m.Promotion)
	}
	produce(t, source, "other", "accepted")
	silent.Store(false)
	awaitPromotion(t, n, "complete")
}

func TestSourceAuditsItsStandbys(t *testing.T) {
	parallel(t)
	same := WithSecret(t)
	source, n := Start(t, withMirrors(t), NoSync(), same), Start(t, withMirrors(t), NoSync(), same)
	admin := "Authorization: " + source.Login("auditor", "admin")
	login := func(name string, roles ...string) client.MirrorSettings {
		password, err := source.Node().Security().CreateUser(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, security.UserSpec{Name: name, Roles: roles})
		if err != nil {
			t.Fatal(err)
		}
		s := standbySettings(false, source)
		s.SourceUser, s.SourcePassword, s.AllowPlaintext = name, password, true
		return s
	}
	awaitEvent := func(parts ...string) (log string) {
		wait.UntilState(t, "the audit event", func() (bool, any) {
			log = string(call(t, source, "GET /v1/topics/__audit/records?from=earliest&format=value", "", admin).body)
			for line := range strings.Lines(log) {
				if strings.Contains(line, parts[0]) && strings.Contains(line, parts[1]) {
					return true, nil
				}
			}
			return false, log
		})
		return log
	}
	reader, copier := login("reader"), login("copier", "admin")
	wantProblem(t, putMirror(t, n, reader), http.StatusBadRequest, "admin role")
	awaitEvent(`"refused"`, "User:reader")

	createMirror(t, n, copier)
	for i := range 3 { // these polls return metadata, but no credentials
		createSourceTopic(t, source, fmt.Sprint("t", i), 1, nil)
		awaitStandby(t, n, "metadata")
	}
	login("later")
	if log := awaitEvent("User:copier", "copy credentials to a standby: "+auth.UserSpace); strings.Count(log, "to a standby") != 2 {
		t.Errorf("want the first copy and that of the new user:\n%s", log)
	}
}

func TestStandbyKeepsTheProducersOfDeletedRecords(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	write := func(to *Node, topic string, epoch, sequence, status int) {
		t.Helper()
		call(t, to, "POST /v1/topics/"+topic+"/batches?partition=0", `{"records":[{"value":"a"},{"value":"b"}]}`, jsonType,
			"Producer-Id: p", fmt.Sprint("Producer-Epoch: ", epoch), fmt.Sprint("Producer-Seq: ", sequence)).want(t, status)
	}
	restartProducer := func(topic string, trimTo int64) {
		write(source, topic, 1, 0, http.StatusOK)
		trimSource(t, source, topic, trimTo)
	}
	topics := []string{"before", "meanwhile", "inside-a-batch"}
	for _, topic := range topics {
		write(source, topic, 0, 0, http.StatusOK)
	}
	restartProducer("before", 4)
	restartProducer("inside-a-batch", 3)
	createMirror(t, n, standbySettings(false, source))
	pauseStandby(t, n)
	restartProducer("meanwhile", 4)
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	promoteStandby(t, n, false)
	n.Restart()
	for _, topic := range topics {
		write(n, topic, 0, 2, http.StatusForbidden)
		write(n, topic, 1, 4, http.StatusConflict)
		write(n, topic, 1, 2, http.StatusOK)
	}
}

func TestStandbyHasNoLagOfZeroBeforeItsFirstCopy(t *testing.T) {
	parallel(t)
	var blocked atomic.Bool
	blocked.Store(true)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync(), withEditedSource(func(frame []byte) []byte {
		if blocked.Load() && bytes.Contains(frame, []byte(`"spaces"`)) {
			return nil
		}
		return frame
	}))
	produce(t, source, "t", "uncopied")
	if m := createMirror(t, n, standbySettings(false, source)); m.LagRecords != -1 || m.LagSeconds != -1 {
		t.Errorf("before the first copy: %+v", m)
	}
	blocked.Store(false)
	awaitMirror(t, n, "a lag of 0", func(m client.Mirror) bool { return m.LagRecords == 0 })
	wantValues(t, n, "t", "uncopied")
}
