package feed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/security"
)

const (
	// serveTimeout is below the time for which a mirror waits for a response.
	serveTimeout = 10 * time.Second
	// maxRequestBytes limits what any client can make a node decode. The largest request of a standby has MaxTokens ids.
	maxRequestBytes = 64 << 10
)

// Server responds to standbys, on any node.
type Server struct {
	Broker   *server.Broker
	Meta     *metalog.Log
	Cache    *hosted.Cache
	Catalog  *mirrors.Store
	Security *security.Service
	Logger   *slog.Logger
	Now      func() time.Time
	Open     func(*hosted.TopicEntry, *hosted.PartitionEntry) (*replica.Replica, error)
	// Settle makes the live nodes apply the metadata up to an index, and returns what a planned promotion must wait for.
	Settle func(ctx context.Context, index uint64) (busy []string, err error)
}

// Serve executes an encoded Request. who is nil on a node without a secret file.
func (s *Server) Serve(ctx context.Context, who *auth.Identity, payload []byte) []byte {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	var req Request
	var res Response
	var err error
	if len(payload) > maxRequestBytes {
		err = fmt.Errorf("the request has %d bytes, and the limit is %d", len(payload), maxRequestBytes)
	} else {
		err = json.Unmarshal(payload, &req)
	}
	switch {
	case err != nil:
	case req.Uses:
		res.Uses = s.uses(who)
	case who != nil && !who.Admin():
		res = Response{Denied: true, Error: "a standby must authenticate as a user with the admin role, and not with an API token"}
		s.Security.RecordDenial(auth.Denial{Who: who, Reason: auth.ReasonAdmin, Protocol: "kafka", Request: "DescribeCluster", Detail: "serve a standby"})
	default:
		err = s.serve(ctx, who, &req, &res)
	}
	if err != nil {
		res = Response{Error: err.Error()}
	}
	payload, _ = json.Marshal(res) // none of the types can fail
	return payload
}

func (s *Server) serve(ctx context.Context, who *auth.Identity, req *Request, res *Response) (err error) {
	if err := s.check(ctx, req); err != nil {
		return err
	}
	if req.Fence != nil {
		if res.Busy, err = s.fence(ctx, who, *req.Fence); err != nil {
			return err
		}
	}
	if req.Standby != nil {
		_, known := s.Meta.Entry(spaces.Standbys, req.Standby.Cluster)
		err := s.Register(ctx, req.Standby) // A full disk must not stop the copy.
		res.Reported = known && err == nil
	}
	res.Decisions = req.Decisions && s.Meta.Allows(format.StandbyCuts) // Any node may get the next request.
	if req.Stable && res.Decisions {
		res.Stable = s.stable(ctx)
	}
	if req.Logs != nil {
		res.Logs = s.logs(ctx, *req.Logs, res.Decisions)
	}
	if err := cmp.Or(s.Meta.AwaitCommitted(ctx), s.Meta.AwaitApplied(ctx)); err != nil {
		return err
	} else if s.Meta.RestoreInProgress() {
		return errors.New("a backup is being restored into it")
	}
	res.Cluster = s.describe()
	if req.Metadata != nil && req.Metadata.Index != res.Cluster.Index {
		res.Metadata = s.metadata(req.Metadata, res.Cluster.Index)
		s.mark(ctx, req.Metadata, res)
		if detail := auditedRead(req.Metadata, res.Metadata); detail != "" {
			s.audit(who, detail)
		}
	}
	if req.Ends {
		err = s.ends(ctx, res)
	}
	if err == nil && req.Retained != "" {
		res.Retained, err = s.retained(ctx, req.Retained)
	}
	for _, id := range req.Tokens {
		token, err := s.Token(id, false)
		if err != nil {
			token = Token{Error: err.Error()}
		}
		res.Tokens = append(res.Tokens, token)
	}
	return err
}

// Token describes a partition that this node leads. With forCut, it has all producers that a replay of the local log may miss.
func (s *Server) Token(id LogID, forCut bool) (Token, error) {
	e := s.Cache.TopicByID(server.TopicID(id.Topic))
	if e == nil || id.Partition < 0 || id.Partition >= e.Topic.Partitions {
		return Token{}, server.ErrUnknownTopic
	}
	log, err := s.Open(e, e.Partitions[id.Partition])
	if err != nil {
		return Token{}, err
	}
	value, offset, errFence := log.Fence()
	producers, err := log.ActiveProducers()
	start := log.Offsets().LogStart
	if remote, _ := e.Partitions[id.Partition].Remote(); forCut {
		start = max(start, remote.End())
	}
	if forCut && e.Limits.EverCompacted() { // Each replica removes records on its own.
		start = server.MaxOffset
	}
	return Token{Value: []byte(value), Offset: offset, Producers: deletedBatches(producers, start)}, cmp.Or(errFence, err)
}

// deletedBatches omits transactional producers, which a standby does not continue.
func deletedBatches(producers []partition.ActiveProducer, logStart int64) (list []LastBatch) {
	for _, p := range producers {
		if p.LastBatchCount > 0 && p.LastBatchOffset+int64(p.LastBatchCount) <= logStart && p.Transaction == partition.NoOffset && p.CoordinatorEpoch < 0 {
			list = append(list, LastBatch{
				Producer: p.ID, Epoch: p.Epoch, Sequence: (p.LastSequence - p.LastBatchCount + 1) & math.MaxInt32,
				Offset: p.LastBatchOffset, Count: p.LastBatchCount,
			})
		}
	}
	return list
}

// retained ignores retention.bytes, so a copy that this has trimmed earlier is needlessly repeated.
func (s *Server) retained(ctx context.Context, topic string) (first []int64, _ error) {
	e, err := s.Cache.Topic(topic)
	if err != nil {
		return nil, err
	}
	since := int64(0)
	if e.Values.Delete && e.Values.Retention >= 0 {
		since = max(time.Now().Add(-e.Values.Retention).UnixMilli(), 0)
	}
	for p := range e.Topic.Partitions {
		offset, _, found, err := s.Broker.RecordForTime(ctx, topic, p, server.TimeQuery{Timestamp: since})
		if err != nil {
			return nil, err
		} else if !found {
			offset = server.MaxOffset
		}
		first = append(first, offset)
	}
	return first, nil
}

func (s *Server) check(ctx context.Context, req *Request) error {
	var id string
	s.Meta.View(func(img *meta.Image) { id = img.ClusterID() })
	if req.Cluster != "" && req.Cluster != id {
		return fmt.Errorf("its cluster id is %q, but the standby copies %.100q", id, req.Cluster)
	}
	return s.Meta.RequireFormat(ctx, format.Standbys, errors.New("it cannot have a standby yet"))
}

func (s *Server) audit(who *auth.Identity, detail string) {
	if who != nil {
		s.Security.RecordChange(who, detail, false)
	}
}

func (s *Server) describe() Cluster {
	accounts := s.Security.Accounts()
	c := Cluster{Index: s.Meta.Status().Applied, Users: accounts.Populated(), Enforced: accounts.Policy.Enforced, Mirrors: map[string]bool{}}
	s.Meta.View(func(img *meta.Image) {
		mark, _ := img.Entry(spaces.StandbyMark, spaces.StandbyMark)
		c.Mark = mark.Version
		state := readonly.Of(img)
		c.ID, c.Format, c.Standby, c.Fence = img.ClusterID(), img.Version(), state.Standby.Mirror != "", state.Fence
	})
	if prints := s.Security.SecretFingerprints(); len(prints) > 0 {
		c.Fingerprint = prints[0]
	}
	for name, m := range s.Catalog.Load().Mirrors {
		if !m.Promoted {
			c.Mirrors[name] = !m.Paused
		}
	}
	return c
}

// Offsets lists the partitions of topics in order, with the offsets that their leaders report.
func Offsets(ctx context.Context, b *server.Broker, topics []*hosted.TopicEntry) (byTopic [][]server.PartitionOffsets) {
	var list []server.PartitionOffsets
	for _, e := range topics {
		for p := range e.Topic.Partitions {
			list = append(list, server.PartitionOffsets{Topic: e.Topic.Name, Partition: p})
		}
	}
	b.ListOffsets(ctx, list, false)
	for _, e := range topics {
		byTopic, list = append(byTopic, list[:e.Topic.Partitions]), list[e.Topic.Partitions:]
	}
	return byTopic
}

// Topics returns those that a backup of a cluster has.
func Topics(log *metalog.Log, cache *hosted.Cache) []*hosted.TopicEntry {
	return slices.DeleteFunc(slices.Clone(cache.All()), func(e *hosted.TopicEntry) bool {
		return e.Topic.Internal || log.RestoreState(e.Topic.ID).Incomplete()
	})
}

// stable returns 0 for a partition without a leader.
func (s *Server) stable(ctx context.Context) Ends {
	stable, topics := Ends{}, Topics(s.Meta, s.Cache)
	for i, partitions := range Offsets(ctx, s.Broker, topics) {
		id := uuid.UUID(topics[i].Topic.ID)
		for _, p := range partitions {
			stable[id] = append(stable[id], p.Offsets.LastStable)
		}
	}
	return stable
}

func (s *Server) ends(ctx context.Context, res *Response) error {
	if err := s.Meta.AwaitApplied(ctx); err != nil {
		return err
	}
	topics := Topics(s.Meta, s.Cache)
	res.Ends, res.Final = Ends{}, map[uuid.UUID][]FinalOffsets{}
	for i, partitions := range Offsets(ctx, s.Broker, topics) {
		id := uuid.UUID(topics[i].Topic.ID)
		for _, p := range partitions {
			if !p.Known {
				p.Offsets.HighWatermark = -1
			}
			res.Ends[id] = append(res.Ends[id], p.Offsets.HighWatermark)
			if res.Cluster.Fence.Stage < readonly.Fenced {
				continue
			}
			res.Final[id] = append(res.Final[id], FinalOffsets{p.Offsets.LeaderEpoch, p.Offsets.LogStart})
			if p.Offsets.LastStable < p.Offsets.LogEnd {
				res.Unsettled = append(res.Unsettled, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
			}
		}
	}
	return nil
}

// uses names queues and schedules only to an administrator.
func (s *Server) uses(who *auth.Identity) map[string][]string {
	uses := map[string][]string{}
	for _, kind := range []struct{ space, noun string }{{spaces.Queues, "queue"}, {spaces.Schedules, "schedule"}} {
		for _, e := range s.Meta.Entries(kind.space) {
			var d struct {
				Topic    string
				Settings struct{ Topics []string }
			}
			_ = json.Unmarshal(e.Value, &d) // an unreadable one does not run
			for _, topic := range append(d.Settings.Topics, d.Topic) {
				switch {
				case topic == "":
				case who == nil || who.Admin():
					uses[topic] = append(uses[topic], kind.noun+" "+e.Key)
				case s.Security.AllowedQuietly(who, auth.Read, auth.Resource{Type: auth.Topic, Name: topic}):
					uses[topic] = slices.Compact(append(uses[topic], kind.noun+"s"))
				}
			}
		}
	}
	return uses
}
