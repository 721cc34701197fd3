package api

import (
	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// addIntegrity adds what the nodes have found on their disks. The count includes topics that the caller may not describe.
func (s *Server) addIntegrity(who *auth.Identity, out *gen.DescribeCluster200JSONResponse) {
	if s.ext.damage == nil {
		return
	}
	all := s.ext.damage.Integrity()
	for i := range out.Nodes {
		out.Nodes[i].VerifiedSince = optionalTime(all.Verified[out.Nodes[i].Id])
	}
	var list []gen.DamagedRange
	for _, d := range all.Damage {
		if s.authz.MayDescribe(who, auth.Topic, d.Topic) {
			list = append(list, gen.DamagedRange{
				Node: d.Node, Topic: d.Topic, Partition: d.Partition, FirstOffset: d.From, LastOffset: d.To - 1, MayHaveMarkers: d.MayHaveMarkers,
			})
		}
	}
	out.DamagedRanges = new(len(all.Damage) + all.Unlisted)
	if len(list) > 0 {
		out.Damage = &list
	}
}

type damageRecoveryJSON struct {
	Topic            string            `json:"topic"`
	Partition        int32             `json:"partition"`
	Lost             []offsetRangeJSON `json:"lost"`
	Aborted          []offsetRangeJSON `json:"aborted"`
	UnreachableNodes []int32           `json:"unreachable_nodes"`
	BackupError      string            `json:"backup_error,omitempty"`
	Error            string            `json:"error,omitempty"`
}

type offsetRangeJSON struct {
	FirstOffset int64 `json:"first_offset"`
	LastOffset  int64 `json:"last_offset"`
}

func newDamageRecoveryJSON(r server.DamageRecovery) damageRecoveryJSON {
	out := damageRecoveryJSON{
		Topic: r.Topic, Partition: r.Partition, Lost: offsetRangesJSON(r.Plan.Lost), Aborted: offsetRangesJSON(r.Plan.Aborted),
		UnreachableNodes: nonNil(r.Plan.Unreachable), BackupError: r.Plan.BackupError,
	}
	if r.Err != nil {
		out.Error = r.Err.Error()
	}
	return out
}

func offsetRangesJSON(losses server.Losses) []offsetRangeJSON {
	list := []offsetRangeJSON{}
	for _, l := range losses {
		list = append(list, offsetRangeJSON{FirstOffset: l.From, LastOffset: l.To - 1})
	}
	return list
}
