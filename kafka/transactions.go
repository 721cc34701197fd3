package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// Transactions coordinates the transactional ids that are assigned to this node.
// *transactions.Coordinator implements it.
type Transactions interface {
	// Ready reports whether every node of the cluster supports transactions.
	Ready() bool
	Find(ctx context.Context, id string) (server.NodeID, error)
	InitProducer(ctx context.Context, id string, e txn.Init) (txn.Producer, error)
	AddPartitions(ctx context.Context, id string, e txn.Add) error
	End(ctx context.Context, id string, e txn.End) (txn.Producer, error)
	Describe(ctx context.Context, id string) (transactions.Description, error)
	List(ctx context.Context, l transactions.Listing) ([]transactions.Description, error)
	// AbortIn aborts a producer's open transactions in partitions that this node leads.
	AbortIn(ctx context.Context, producer int64, partitions []txn.Partition) []error
}

// Admissions asks a transaction's coordinator, which may be on another node, whether a producer
// may write in the transaction. *transactions.Front implements it.
type Admissions interface {
	Admit(ctx context.Context, a txn.Admission) (txn.Number, error)
}

// The first API versions with transaction protocol version 2 (KIP-890), in which each
// transaction has its own producer epoch and partitions are added to it implicitly.
const (
	produceTxnV2      = 12
	offsetCommitTxnV2 = 5
	endTxnV2          = 5
	transactionName   = "transaction.version"
	// transactionLevel is the finalized level of the feature transaction.version. It never changes.
	transactionLevel = 2
)

// transactionAPIs lists the transaction APIs. They are always advertised, but work only once all nodes support them.
func transactionAPIs() []api {
	list := []api{
		{key: 24, name: "AddPartitionsToTxn", min: 0, max: 3, handle: closing((*Listener).addPartitionsToTxn),
			permissions: permissions{auth.TransactionalID: auth.Write, auth.Topic: auth.Write},
			note:        "Versions 4 and later are used only between Kafka brokers."},
		{key: 25, name: "AddOffsetsToTxn", min: 0, max: 4, handle: closing((*Listener).addOffsetsToTxn),
			permissions: permissions{auth.TransactionalID: auth.Write, auth.Group: auth.Read}},
		{key: 26, name: "EndTxn", min: 0, max: 5, handle: closing((*Listener).endTransaction),
			permissions: permissions{auth.TransactionalID: auth.Write}},
		{key: 27, name: "WriteTxnMarkers", min: 1, max: 2, handle: plain((*Listener).writeMarkers),
			permissions: permissions{auth.Cluster: auth.ClusterAction},
			note: "Supports only aborts (`kafka-transactions.sh abort`). The coordinator aborts the whole transaction. " +
				"Alter on the cluster is also sufficient."},
		{key: 28, name: "TxnOffsetCommit", min: 0, max: 5, handle: plain((*Listener).commitInTransaction),
			permissions: permissions{auth.TransactionalID: auth.Write, auth.Group: auth.Read, auth.Topic: auth.Read}},
		{key: 65, name: "DescribeTransactions", min: 0, max: 0, handle: plain((*Listener).describeTransactions),
			permissions: permissions{auth.TransactionalID: auth.Describe, auth.Topic: auth.Describe}},
		{key: 66, name: "ListTransactions", min: 0, max: 2, handle: plain((*Listener).listTransactions),
			permissions: permissions{auth.TransactionalID: auth.Describe}},
	}
	for i := range list {
		list[i].transactional = true
	}
	return list
}

// transactionsReady reports whether the listener can serve transactions now.
func (k *Listener) transactionsReady() bool { return k.transactions != nil && k.transactions.Ready() }

// closing adapts a handler to a handlerFunc, like plain. If the handler returns an error, the connection is closed.
func closing[R kmsg.Request](handle func(*Listener, context.Context, *call, R) (kmsg.Response, error)) handlerFunc {
	return func(ctx context.Context, c *call, out *output) error {
		resp, err := handle(c.frame.c.k, ctx, c, c.req.(R))
		if err != nil {
			return err
		}
		return plain(func(*Listener, context.Context, *call, R) kmsg.Response { return resp })(ctx, c, out)
	}
}

// staleConnError returns an error if err says that the producer has moved to a newer connection, and otherwise nil.
// That error closes the old connection without a response, because the client may have abandoned the request.
func staleConnError(err error) error {
	if errors.Is(err, txn.ErrOldConnection) {
		return fmt.Errorf("%w: %w", errAborted, err)
	}
	return nil
}

func producerOf(id int64, epoch int16) txn.Producer { return txn.Producer{ID: id, Epoch: epoch} }

// initTransactional handles InitProducerId for a producer with a transactional id.
func (k *Listener) initTransactional(ctx context.Context, call *call, req *kmsg.InitProducerIDRequest,
	resp *kmsg.InitProducerIDResponse,
) error {
	id := *req.TransactionalID
	err := call.authorize(auth.TransactionalID, id)
	if err == nil && k.transactions == nil {
		resp.ErrorCode = codeInvalidRequest
		return nil
	}
	if err == nil && (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		resp.ErrorCode = codeInvalidRequest
		return nil
	}
	var p txn.Producer
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, allocateTimeout)
		defer cancel()
		p, err = k.transactions.InitProducer(ctx, id, txn.Init{
			Producer: producerOf(req.ProducerID, req.ProducerEpoch), Conn: call.frame.c.number,
			Timeout: time.Duration(req.TransactionTimeoutMillis) * time.Millisecond,
		})
	}
	if resp.ErrorCode = initProducerCode(req.Version, err); err == nil {
		resp.ProducerID, resp.ProducerEpoch = p.ID, p.Epoch
	}
	return staleConnError(err)
}

// addPartitionsToTxn handles AddPartitionsToTxn. It adds either all partitions or none.
func (k *Listener) addPartitionsToTxn(ctx context.Context, call *call, req *kmsg.AddPartitionsToTxnRequest,
) (kmsg.Response, error) {
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	err := call.authorize(auth.TransactionalID, req.TransactionalID)
	var all []txn.Partition
	bad := false
	for i := range req.Topics {
		t := kmsg.NewAddPartitionsToTxnResponseTopic()
		t.Topic = req.Topics[i].Topic
		topic, unknown := k.broker.Topic(t.Topic)
		code := codeOf(unknown)
		if call.authorize(auth.Topic, t.Topic) != nil || unknown == nil && topic.Internal {
			code = codeTopicForbidden
		}
		for _, index := range req.Topics[i].Partitions {
			p := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			p.Partition, p.ErrorCode = index, code
			if code == codeNone && (index < 0 || index >= topic.Partitions) {
				p.ErrorCode = codeUnknownTopic
			}
			bad = bad || p.ErrorCode != codeNone
			all = append(all, txn.Partition{Topic: t.Topic, Partition: index})
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	if err == nil && !bad {
		err = k.transactions.AddPartitions(ctx, req.TransactionalID, txn.Add{
			Producer: producerOf(req.ProducerID, req.ProducerEpoch), Partitions: all, Conn: call.frame.c.number,
		})
	}
	code := addPartitionsCode(req.Version, err)
	if code == codeNone && bad {
		code = codeNotAttempted
	}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if p := &resp.Topics[i].Partitions[j]; p.ErrorCode == codeNone || err != nil {
				p.ErrorCode = code
			}
		}
	}
	return resp, staleConnError(err)
}

// addOffsetsToTxn handles AddOffsetsToTxn. It adds the partition that stores the group's offsets.
func (k *Listener) addOffsetsToTxn(ctx context.Context, call *call, req *kmsg.AddOffsetsToTxnRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrAddOffsetsToTxnResponse()
	err := errors.Join(call.authorize(auth.TransactionalID, req.TransactionalID), call.authorize(auth.Group, req.Group))
	var home int32
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, findTimeout)
		defer cancel()
		home, err = k.groups.Home(ctx, req.Group)
	}
	if err == nil {
		err = k.transactions.AddPartitions(ctx, req.TransactionalID, txn.Add{
			Producer: producerOf(req.ProducerID, req.ProducerEpoch), Conn: call.frame.c.number,
			Partitions: []txn.Partition{{Topic: coordinator.Topic, Partition: home}},
		})
	}
	resp.ErrorCode = addOffsetsCode(req.Version, err)
	return resp, staleConnError(err)
}

// endTransaction handles EndTxn. It responds once the outcome is decided, without waiting for the markers.
func (k *Listener) endTransaction(ctx context.Context, call *call, req *kmsg.EndTxnRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrEndTxnResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	err := call.authorize(auth.TransactionalID, req.TransactionalID)
	var p txn.Producer
	if err == nil {
		p, err = k.transactions.End(ctx, req.TransactionalID, txn.End{
			Producer: producerOf(req.ProducerID, req.ProducerEpoch), Commit: req.Commit,
			V2: req.Version >= endTxnV2, Conn: call.frame.c.number,
		})
	}
	if resp.ErrorCode = endTxnCode(req.Version, err); err == nil {
		resp.ProducerID, resp.ProducerEpoch = p.ID, p.Epoch
	}
	return resp, staleConnError(err)
}

// commitInTransaction handles TxnOffsetCommit. The offsets take effect when the transaction commits.
func (k *Listener) commitInTransaction(ctx context.Context, call *call, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	commits := make(map[group.TopicPartition]group.Commit)
	denied := errors.Join(call.authorize(auth.TransactionalID, req.TransactionalID), call.authorize(auth.Group, req.Group))
	for i := range req.Topics {
		t := kmsg.NewTxnOffsetCommitResponseTopic()
		t.Topic = req.Topics[i].Topic
		topic, err := k.broker.Topic(t.Topic)
		if forbidden := call.authorize(auth.Topic, t.Topic); forbidden != nil {
			err = forbidden
		}
		for _, want := range req.Topics[i].Partitions {
			p := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			p.Partition, p.ErrorCode = want.Partition, codeOf(err)
			if err == nil {
				p.ErrorCode = commitOf(commits, topic, &kmsg.OffsetCommitRequestTopicPartition{
					Partition: want.Partition, Offset: want.Offset, LeaderEpoch: want.LeaderEpoch, Metadata: want.Metadata,
				})
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	err := denied
	if err == nil {
		err = k.commitOffsets(ctx, req, commits)
	}
	if code := txnOffsetCommitCode(req.Version, err); code != codeNone {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				if p := &resp.Topics[i].Partitions[j]; denied != nil || reachesCoordinator(p.ErrorCode) {
					p.ErrorCode = code
				}
			}
		}
	}
	return resp
}

// commitOffsets adds offsets to a producer's transaction. If the group rejects the member, it also checks whether the
// producer is fenced. As in Kafka, that error takes precedence, because the application must then stop, not retry.
func (k *Listener) commitOffsets(ctx context.Context, req *kmsg.TxnOffsetCommitRequest, commits map[group.TopicPartition]group.Commit,
) error {
	if !k.transactionsReady() {
		return transactions.ErrUnsupported
	}
	who := coordinator.Committer{
		Group: req.Group, MemberID: req.MemberID, Instance: text(req.InstanceID), Generation: req.Generation, Transactional: true,
	}
	if req.Version < 3 {
		who.Generation = -1
	}
	addPartition := req.Version >= offsetCommitTxnV2
	err := k.groups.CommitIn(ctx, who, coordinator.InTransaction{
		ProducerID: req.ProducerID, Epoch: req.ProducerEpoch,
		Transaction: partition.Transaction{ID: req.TransactionalID, Fresh: addPartition},
	}, commits)
	if k.admissions == nil || !rejectsMember(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	home, homeErr := k.groups.Home(ctx, req.Group)
	if homeErr != nil {
		return homeErr
	}
	_, producerErr := k.admissions.Admit(ctx, txn.Admission{
		ID: req.TransactionalID, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch, Add: addPartition,
		Partitions: []txn.Partition{{Topic: coordinator.Topic, Partition: home}},
	})
	return cmp.Or(producerErr, err)
}

func rejectsMember(err error) bool {
	return errors.Is(err, group.ErrUnknownMember) || errors.Is(err, group.ErrIllegalGeneration) ||
		errors.Is(err, group.ErrFencedInstance) || errors.Is(err, group.ErrStaleEpoch)
}

// writeMarkers handles WriteTxnMarkers, which operators use to abort a hanging transaction.
func (k *Listener) writeMarkers(ctx context.Context, call *call, req *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	denied := call.authorizeMarkers()
	if denied == nil && !k.transactionsReady() {
		denied = transactions.ErrUnsupported
	}
	for i := range req.Markers {
		want := &req.Markers[i]
		m := kmsg.NewWriteTxnMarkersResponseMarker()
		m.ProducerID = want.ProducerID
		var all []txn.Partition
		for _, t := range want.Topics {
			for _, index := range t.Partitions {
				all = append(all, txn.Partition{Topic: t.Topic, Partition: index})
			}
		}
		var errs []error
		switch {
		case denied != nil:
			errs = slices.Repeat([]error{denied}, len(all))
		case want.Committed:
			errs = slices.Repeat([]error{txn.ErrInvalidState}, len(all))
		default:
			errs = k.transactions.AbortIn(ctx, want.ProducerID, all)
		}
		n := 0
		for _, t := range want.Topics {
			at := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			at.Topic = t.Topic
			for _, index := range t.Partitions {
				p := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				p.Partition, p.ErrorCode = index, codeOf(errs[n])
				at.Partitions = append(at.Partitions, p)
				n++
			}
			m.Topics = append(m.Topics, at)
		}
		resp.Markers = append(resp.Markers, m)
	}
	return resp
}

// authorizeMarkers accepts Alter on the cluster in place of ClusterAction, as Kafka does.
func (c *call) authorizeMarkers() error {
	if !c.hasPermission(auth.Cluster, auth.ClusterName) && c.allowed(auth.Alter, auth.TheCluster()) ||
		c.granted(auth.Alter, auth.TheCluster()) {
		return nil
	}
	return c.authorizeCluster()
}

// describeTransactions handles DescribeTransactions (KIP-664).
func (k *Listener) describeTransactions(ctx context.Context, call *call, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	seen := seenSet[string]{}
	for _, id := range req.TransactionalIDs {
		if seen.repeats(id) {
			continue
		}
		s := kmsg.NewDescribeTransactionsResponseTransactionState()
		s.TransactionalID, s.ProducerID = id, -1
		err := call.authorize(auth.TransactionalID, id)
		var t transactions.Description
		if err == nil {
			t, err = k.transactions.Describe(ctx, id)
		}
		if s.ErrorCode = codeOf(err); err == nil {
			s.State, s.TimeoutMillis = t.State.String(), int32(t.Timeout.Milliseconds())
			s.ProducerID, s.ProducerEpoch = t.Producer.ID, t.Producer.Epoch
			if s.StartTimestamp = t.Started; t.Started == 0 {
				s.StartTimestamp = -1
			}
			for _, p := range t.Partitions {
				n := len(s.Topics)
				if !call.canDescribe(p.Topic) {
					continue
				}
				if n == 0 || s.Topics[n-1].Topic != p.Topic {
					at := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
					at.Topic = p.Topic
					s.Topics = append(s.Topics, at)
					n++
				}
				s.Topics[n-1].Partitions = append(s.Topics[n-1].Partitions, p.Partition)
			}
		}
		resp.TransactionStates = append(resp.TransactionStates, s)
	}
	return resp
}

// listTransactions handles ListTransactions for the transactional ids that this node coordinates.
func (k *Listener) listTransactions(ctx context.Context, call *call, req *kmsg.ListTransactionsRequest) kmsg.Response {
	resp := kmsg.NewPtrListTransactionsResponse()
	matches, err := transactionPattern(req.TransactionalIDPattern)
	if err != nil {
		resp.ErrorCode = codeInvalidRegex
		return resp
	}
	for _, name := range req.StateFilters {
		known := slices.ContainsFunc(transactionStates(), func(s txn.State) bool { return s.String() == name })
		if !known && name != "PrepareEpochFence" { // valid in Kafka, but never reached in Chronik
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	list, err := k.transactions.List(ctx, transactions.Listing{})
	if resp.ErrorCode = codeOf(err); err != nil {
		return resp
	}
	now := time.Now().UnixMilli()
	for _, t := range list {
		switch {
		case len(req.StateFilters) > 0 && !slices.Contains(req.StateFilters, t.State.String()),
			len(req.ProducerIDFilters) > 0 && !slices.Contains(req.ProducerIDFilters, t.Producer.ID),
			req.Version >= 1 && req.DurationFilterMillis >= 0 && (t.Started == 0 || now-t.Started < req.DurationFilterMillis),
			!matches(t.ID), !call.canList(auth.TransactionalID, t.ID):
			continue
		}
		s := kmsg.NewListTransactionsResponseTransactionState()
		s.TransactionalID, s.ProducerID, s.TransactionState = t.ID, t.Producer.ID, t.State.String()
		resp.TransactionStates = append(resp.TransactionStates, s)
	}
	return resp
}

// transactionPattern compiles a filter for transactional ids in RE2 syntax (KIP-1152). Nil matches all ids.
func transactionPattern(pattern *string) (matches func(id string) bool, err error) {
	if pattern == nil || *pattern == "" {
		return func(string) bool { return true }, nil
	}
	re, err := regexp.Compile("^(?:" + *pattern + ")$")
	if err != nil {
		return nil, err
	}
	return re.MatchString, nil
}

func transactionStates() []txn.State {
	return []txn.State{txn.Empty, txn.Ongoing, txn.PrepareCommit, txn.PrepareAbort, txn.CompleteCommit, txn.CompleteAbort, txn.Dead}
}

// produceCode is like codeOf, for Produce responses. It maps the transaction coordinator's errors to other codes. In a
// Produce response, clients do not expect coordinator errors, and treat PRODUCER_FENCED as fatal.
func produceCode(version int16, err error) int16 {
	switch {
	case errors.Is(err, txn.ErrAbortable), errors.Is(err, txn.ErrInvalidState):
		if version >= produceAbortable {
			return codeTransactionAbortable
		}
		return codeInvalidTxnState
	case errors.Is(err, txn.ErrFenced), errors.Is(err, txn.ErrInvalidEpoch):
		return codeInvalidProducerEpoch
	case errors.Is(err, txn.ErrConcurrent) && version >= produceTxnV2:
		return codeConcurrentTransactions
	case errors.Is(err, txn.ErrConcurrent), errors.Is(err, shard.ErrNotCoordinator), errors.Is(err, shard.ErrLoading),
		errors.Is(err, shard.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return codeNotEnoughReplicas // all client versions retry this code
	}
	return codeOf(err)
}

// produceAbortable is the first version of Produce that supports TRANSACTION_ABORTABLE.
const produceAbortable = 11
