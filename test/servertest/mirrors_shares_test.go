package servertest

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/client"
)

func TestMirrorCopiesShareGroups(t *testing.T) {
	parallel(t)
	asKafka := withEditedSource(func(frame []byte) []byte {
		return bytes.ReplaceAll(frame, []byte("chronik.partitioner"), []byte("unknown.partitioner"))
	})
	for name, force := range map[string]bool{"planned": false, "forced": true} {
		t.Run(name, func(t *testing.T) {
			source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync(), asKafka)
			createWorkQueue(t, source)
			call(t, source, "PUT /v1/queues/taken", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
			createSourceTopic(t, n, "local", 1, nil)
			call(t, n, "PUT /v1/queues/taken", `{"topics":["local"]}`, jsonType).want(t, http.StatusCreated)
			finish := func(value string) {
				produceValues(t, source, "t", value)
				acceptJobs(t, source, wantJobValues(t, source, value))
			}
			finish("before the mirror")
			createMirror(t, n, mirrorSettings([]*Node{source}, "t"))
			awaitCopied(t, source, n, "t")
			awaitStandby(t, n, "groups")
			finish("during the mirror")
			produceValues(t, source, "t", "unfinished 1", "unfinished 2")
			awaitCopied(t, source, n, "t")

			cl := kafkaClient(t, []*Node{source})
			heartbeat := func(epoch int32) {
				req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "work", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}}
				if resp, err := req.RequestWith(t.Context(), cl); err != nil || resp.ErrorCode != 0 {
					t.Fatalf("%+v, %v", resp, err)
				}
			}
			heartbeat(0)
			if force {
				awaitStandby(t, n, "groups")
				source.Kill()
			}
			beginPromotion(t, n, client.MirrorPromoteOptions{Force: force})
			if !force {
				awaitMirror(t, n, "the blocker", func(m client.Mirror) bool {
					return strings.Contains(fmt.Sprint(m.Promotion.Blockers), "share groups have members at the source: work")
				})
				heartbeat(-1)
			}
			if p := awaitPromotion(t, n, "complete"); !strings.Contains(fmt.Sprint(p.Warnings), "finish their jobs at the source: taken") {
				t.Errorf("no warning names the group that was not copied: %q", p.Warnings)
			}
			wantJobValues(t, n, "unfinished 1", "unfinished 2")
		})
	}
}
