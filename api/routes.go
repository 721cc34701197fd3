package api

import (
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/durablestreams"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// route is one operation of openapi.yaml; a test compares the two. A GET route also
// serves HEAD, unless a later row does.
type route struct {
	name    string // "METHOD pattern"
	handler http.HandlerFunc
	access  authz.Access // who may call it
	input   input        // what is checked before the handler runs
}

func (rt *route) split() (method, pattern string) {
	method, pattern, _ = strings.Cut(rt.name, " ")
	return method, pattern
}

// routes is the table of all routes, except for opsRoutes. The handlers of g bind the
// parameters and call the exported method of Server with the same name. Package gen is
// released and gains no operations, so a new route has a plain handler: see handle.
func (s *Server) routes() []route {
	const (
		topic     = "/v1/topics/{topic}"
		partition = topic + "/partitions/{partition}"
		key       = topic + "/keys/{key}"
		group     = "/v1/groups/{group}"
		queue     = "/v1/queues/{queue}"
		job       = queue + "/jobs/{topic}/{partition}/{offset}"
		schedule  = "/v1/schedules/{schedule}"
		mirror    = "/v1/mirrors/{mirror}"
		node      = "/v1/cluster/nodes/{node}"
		user      = "/v1/users/{user}"

		namesTopics = "lists only the topics that the user may describe"
	)
	g := gen.ServerInterfaceWrapper{
		Handler: gen.NewStrictHandlerWithOptions(s, nil, gen.StrictHTTPServerOptions{
			RequestErrorHandlerFunc: writeBodyProblem, ResponseErrorHandlerFunc: problem.Write,
		}),
		ErrorHandlerFunc: writeBindingProblem,
	}
	var (
		anyUser       = authz.Access{}
		admin         = authz.Access{Admin: true}
		filtered      = anyUser.And("lists only the resources that the user may describe")
		produces      = authz.OnTopic(auth.Write).And("Create on the topic or the cluster if the request creates the topic")
		describeGroup = authz.OnGroup(auth.Describe).And("shows only the topics that the user may describe")
		commits       = authz.OnGroup(auth.Read).And("Read on the topics")
		works         = authz.OnGroup(auth.Read).And("Read on the queue's topics")
		configures    = authz.OnGroup(auth.Read).And("Read on the old and new topics; Write on the dead-letter topic if it or the topics change, " +
			"and on the results topic if result_ttl_ms or the topics change")
		schedules   = anyUser.And("Write on the schedule's topic")
		reschedules = anyUser.And("Write on the old and the new topic; Create on the topic or the cluster if the request creates the topic")
		ownAccount  = anyUser.Strictly().And("the `admin` role to act for another user")

		noInput   = params()
		noFields  = optionalBody[struct{}]()
		attempts  = params("result", "limit", "page_token")
		aclFilter = params("principal", "operation", "type", "name", "pattern", "host", "deny")
		raw       = input{} // the handler checks its query and body
		onKey     = []string{request.IfMatch, request.IfNoneMatch}
		oneRecord = input{maxBody: s.limits.MaxRecordBytes, appends: true, retry: deduplicated, conditions: onKey}
		batches   = input{maxBody: s.limits.MaxBatchBytes, appends: true, isStream: isStreamedBatch, retry: deduplicated, conditions: onKey}
		// A worker that sends a result beyond its limit must still be able to accept the job.
		workerBody = raw.upTo(max(s.limits.MaxBatchBytes, s.limits.MaxControlBytes)).retried(leased)
		selection  = optionalBody[selectionJSON]().retried(replayed)
		streamBody = input{maxBody: s.limits.MaxBatchBytes, waitsForRoom: isStreamProducer, appends: true, retry: deduplicated}
		restores   = raw.upTo(maxRestoreBytes)
	)
	return []route{
		{"GET /openapi.json", s.openapi, authz.Access{Public: true}, raw},

		{"GET /v1/topics", g.ListTopics, filtered, params("prefix", "limit", "page_token", "stats")},
		{"POST /v1/topics", g.CreateTopic, anyUser.And("Create on the topic or the cluster"), jsonBody[gen.TopicSpec]().retried(creates)},
		{"GET " + topic, g.DescribeTopic, authz.OnTopic(auth.Describe), noInput},
		{
			"PUT " + topic, passCreateOnly("topic", g.EnsureTopic), // without Describe, the response would reveal whether the topic exists
			authz.OnTopic(auth.Describe).And("Create on the topic or the cluster if the topic does not exist"),
			optionalBody[gen.TopicSettings]().honoring(request.IfNoneMatch).retried(creates),
		},
		{"PATCH " + topic, g.AlterTopic, authz.OnTopic(auth.AlterConfigs), mergePatch[gen.TopicPatch]().retried(replayed)},
		{"DELETE " + topic, g.DeleteTopic, authz.OnTopic(auth.Delete), noInput.retried(replayed)},
		{"POST " + topic + "/restore", handle(s.startTopicRestore), admin, optionalBody[topicRestoreJSON]().retried(replayed)},
		{"GET " + topic + "/restore", handle(s.describeTopicRestore), admin, noInput},
		{
			"PUT " + topic + "/restore/upload", uploadStep(s, checkTopicUpload, server.TopicUploads.BeginUpload), admin,
			jsonBody[server.TopicUpload]().retried(resumable),
		},
		{
			"POST " + topic + "/restore/upload", uploadStep(s, checkUploadResult, server.TopicUploads.CompleteUpload), admin,
			jsonBody[server.TopicUploadResult]().upTo(maxRestoreBytes).retried(resumable),
		},

		{"GET " + topic + "/partitions", g.ListPartitions, authz.OnTopic(auth.Describe), noInput},
		{"POST " + topic + "/partitions", g.AddPartitions, authz.OnTopic(auth.Alter), jsonBody[gen.AddPartitions]().retried(replayed)},
		{"PUT " + topic + "/replication", handle(s.setReplication), authz.OnCluster(auth.Alter), jsonBody[replicationJSON]().retried(replayed)},
		{"GET " + partition, g.DescribePartition, authz.OnTopic(auth.Describe), noInput},
		{"HEAD " + partition, g.HeadPartition, authz.OnTopic(auth.Describe), noInput},
		{"GET " + partition + "/offsets", handle(s.getOffsets), authz.OnTopic(auth.Describe), raw},
		{"PUT " + partition + "/fence", handle(s.putFence), authz.OnTopic(auth.Write), raw.retried(replayed)},
		{"PUT " + partition + "/replicas", g.ReassignPartition, authz.OnCluster(auth.Alter), jsonBody[gen.Reassignment]().retried(replayed)},
		{"DELETE " + partition + "/replicas", g.CancelReassignment, authz.OnCluster(auth.Alter), noInput.retried(replayed)},

		{"POST " + producePattern, handle(s.postRecord), produces, oneRecord},
		{"POST " + partition + "/records", handle(s.postPartitionRecord), produces, oneRecord},
		{"POST " + topic + "/batches", handle(s.postBatches), produces, batches},
		{"DELETE " + topic + "/records", handle(s.eraseKey), authz.OnTopic(auth.Delete), raw.retried(replayed)},
		{"GET " + topic + "/erasures/{erasure}", handle(s.describeErasure), authz.OnTopic(auth.Delete), noInput},
		{"DELETE " + partition + "/records", handle(s.deleteRecords), authz.OnTopic(auth.Delete), raw.retried(replayed)},

		{"GET /v1/records", handle(s.readTopics), anyUser.And("Read on each topic"), raw},
		{"GET " + topic + "/records", handle(s.readTopic), authz.OnTopic(auth.Read), raw},
		{"GET " + partition + "/records", handle(s.readPartition), authz.OnTopic(auth.Read), raw},
		{"GET " + partition + "/records/{offset}", handle(s.readRecord), authz.OnTopic(auth.Read), raw},
		{"HEAD " + partition + "/records/{offset}", handle(s.readRecord), authz.OnTopic(auth.Read), raw},

		{"GET " + topic + "/keys", handle(s.listKeys), authz.OnTopic(auth.Read), raw},
		{"GET " + key, handle(s.getKey), authz.OnTopic(auth.Read), raw},
		{"HEAD " + key, handle(s.getKey), authz.OnTopic(auth.Read), raw},
		{"PUT " + key, handle(s.putKey), produces, oneRecord},
		{"DELETE " + key, handle(s.deleteKey), authz.OnTopic(auth.Write), input{appends: true}.honoring(request.IfMatch).retried(deduplicated)},

		{
			"PUT " + streamPattern, s.withStreams((*durablestreams.Adapter).Create),
			produces.And(produces.Note + "; Delete on the topic if the stream expires, unless the topic has chronik.key.ttl.writers"), streamBody,
		},
		{"POST " + streamPattern, s.withStreams((*durablestreams.Adapter).Append), authz.OnTopic(auth.Write).ChargedByHandler(), streamBody},
		{"GET " + streamPattern, s.withStreams((*durablestreams.Adapter).Read), authz.OnTopic(auth.Read), raw},
		{"HEAD " + streamPattern, s.withStreams((*durablestreams.Adapter).Describe), authz.OnTopic(auth.Read), raw},
		{"DELETE " + streamPattern, s.withStreams((*durablestreams.Adapter).Delete), authz.OnTopic(auth.Delete), raw.retried(replayed)},

		{"GET /v1/groups", g.ListGroups, filtered, params("prefix", "limit", "page_token", "lag")},
		{"GET " + group, g.DescribeGroup, describeGroup, noInput},
		{"DELETE " + group, g.DeleteGroup, authz.OnGroup(auth.Delete), noInput.retried(replayed)},
		{"GET " + group + "/lag", g.GroupLag, describeGroup, noInput},
		{"GET " + group + "/offsets", g.GroupOffsets, describeGroup, noInput},
		{"PUT " + group + "/offsets", g.ResetGroup, commits, jsonBody[gen.OffsetReset]().retried(replayed)},
		{"DELETE " + group + "/members/{member}", g.RemoveMember, authz.OnGroup(auth.Read), noInput.retried(replayed)},
		{"POST " + group + "/poll", handle(s.pollGroup), commits.ChargedByHandler(), raw.retried(leased)}, // a poll over its quota is still a heartbeat

		{"GET /v1/queues", s.withQueues(s.listQueues), filtered, params("prefix", "limit", "page_token")},
		{"GET " + queue, s.withQueues(s.describeQueue), describeGroup, params("strict")},
		{
			"PUT " + queue, s.withQueues(s.putQueue), configures,
			jsonBody[queueSettingsJSON]().withSecrets().honoring(request.IfNoneMatch).retried(replayedAsQueue),
		},
		{"PATCH " + queue, s.withQueues(s.alterQueue), configures, mergePatch[queueSettingsJSON]().withSecrets().retried(replayedAsQueue)},
		{"DELETE " + queue, s.withQueues(s.deleteQueue), authz.OnGroup(auth.Delete), noInput.retried(replayed)},
		{
			"POST " + queue + "/receive", s.withQueues(s.receiveFromQueue),
			works.And(works.Note + "; Write on the dead-letter topic if the request creates the queue"), workerBody,
		},
		{"POST " + queue + "/ack", s.withQueues(s.acknowledgeInQueue), works, workerBody},
		{"POST " + queue + "/redrive", s.withQueues(s.redriveQueue), works, optionalBody[redriveJSON]().retried(replayed)},
		{"POST " + queue + "/purge", s.withQueues(s.purgeQueue), authz.OnGroup(auth.Delete).And(works.Note), optionalBody[purgeJSON]().retried(replayed)},
		{"GET " + queue + "/dead-letters", s.withQueues(s.listDeadLetters), works, params("where", "value", "limit", "page_token")},
		{"POST " + queue + "/cancel", s.withJobControls(s.cancelJobs), works.And(works.Note + "; Delete on the group unless the request names the jobs"), selection},
		{"POST " + queue + "/deliver-now", s.withJobControls(s.deliverJobsNow), works, selection},
		{"GET " + queue + "/activity", s.withJobControls(s.describeQueueActivity), works, noInput},
		{"GET " + queue + "/jobs", s.withJobControls(s.listJobs), works, params("state", "where", "value", "limit", "page_token")},
		{"GET " + job, s.withQueues(s.describeJob), works.AlsoSigned(), params("wait", "topic_id").withoutTimeout()},
		{"POST " + job + "/cancel", s.withQueues(s.cancelJob), works, noFields.retried(replayed)},
		{"POST " + job + "/deliver-now", s.withQueues(s.deliverJobNow), works, noFields.retried(replayed)},
		{"POST " + job + "/resend", s.withQueues(s.resendJob), works, noFields.retried(replayed)},
		{"GET " + job + "/attempts", s.withQueues(s.listJobAttempts), works, attempts},
		{"GET " + queue + "/attempts", s.withQueues(s.listQueueAttempts), works, attempts},
		{"POST " + queue + "/test", s.withQueues(s.testWebhook), works, noFields.withoutTimeout().retried(harmless)},

		{
			"GET /v1/schedules", handle(s.listSchedules),
			anyUser.And("lists only the schedules whose topics the user may describe"), params("prefix", "topic", "limit", "page_token"),
		},
		{"GET " + schedule, s.withSchedules(s.describeSchedule), anyUser.And("Describe on the schedule's topic"), noInput},
		{"PUT " + schedule, s.withSchedules(s.putSchedule), reschedules, jsonBody[scheduleSettingsJSON]().honoring(request.IfNoneMatch).retried(replayed)},
		{"PATCH " + schedule, s.withSchedules(s.alterSchedule), reschedules, mergePatch[scheduleSettingsJSON]().retried(replayed)},
		{"DELETE " + schedule, s.withSchedules(s.deleteSchedule), schedules, noInput.retried(replayed)},
		{"POST " + schedule + "/run", s.withSchedules(s.runSchedule), schedules, noFields.retried(deduplicated)},

		{"DELETE /v1/cluster/standbys/{cluster}", handle(s.forgetStandby), admin, noInput.retried(replayed)},
		{"DELETE /v1/cluster/fence", handle(s.unfenceCluster), admin, noInput.retried(replayed)},
		{"GET /v1/mirrors", handle(s.listMirrors), authz.OnCluster(auth.Describe), params("prefix")},
		{"GET " + mirror, s.withMirrors(s.describeMirror), authz.OnCluster(auth.Describe), noInput},
		{"PUT " + mirror, s.withMirrors(s.putMirror), admin, jsonBody[server.MirrorSettings]().withSecrets().honoring(request.IfNoneMatch).retried(replayed)},
		{"DELETE " + mirror, s.withMirrors(s.deleteMirror), admin, noInput.retried(replayed)},
		{"POST " + mirror + "/pause", s.withMirrors(s.pauseMirror), admin, optionalBody[mirrorTopicsJSON]().retried(replayed)},
		{"POST " + mirror + "/resume", s.withMirrors(s.resumeMirror), admin, optionalBody[mirrorResumeJSON]().retried(replayed)},
		{"POST " + mirror + "/verify", s.withMirrors(s.verifyMirror), admin, optionalBody[mirrorTopicsJSON]().withoutTimeout().retried(harmless)},
		{"POST " + mirror + "/promote", s.withMirrors(s.promoteMirror), admin, optionalBody[mirrorPromoteJSON]().retried(replayed)},

		{"GET /v1/transactions", handle(s.getTransactions), filtered, raw},
		{
			"POST /v1/transactions", handle(s.postTransaction),
			anyUser.And("Write on the topics, Read on the group and its topics"), raw.upTo(s.limits.MaxBatchBytes).retried(deduplicated),
		},
		{
			"GET /v1/transactions/{id}", handle(s.getTransaction),
			anyUser.And("Describe on the transactional id, unless the user owns the transaction"), raw,
		},
		{
			"DELETE /v1/transactions/{id}", handle(s.deleteTransaction),
			anyUser.And("Write on the transactional id, unless the user owns the transaction"), raw.retried(replayed),
		},

		{"GET /v1/cluster", g.DescribeCluster, anyUser, noInput},
		{"GET /v1/cluster/load", g.DescribeLoad, authz.OnCluster(auth.Describe), raw},
		{"GET /v1/cluster/load/history", s.describeLoadHistory, authz.OnCluster(auth.Describe), noInput},
		{"GET /v1/cluster/lag/history", handle(s.describeLagHistory), anyUser.And("counts only the groups and topics that the user may describe"), noInput},
		{"POST /v1/cluster/controller", g.MoveController, authz.OnCluster(auth.Alter), jsonBody[gen.ControllerMove]().retried(replayed)},
		{"POST /v1/cluster/elections", g.ElectLeaders, authz.OnCluster(auth.Alter), optionalBody[gen.Election]().retried(replayed)},
		{
			"POST /v1/cluster/recovery", handle(s.recoverPartitions),
			authz.OnCluster(auth.Alter).And(namesTopics), jsonBody[recoveryRequestJSON]().retried(replayed),
		},
		{"GET /v1/cluster/spread", s.withSpreader(s.describeSpread), authz.OnCluster(auth.Describe).And(namesTopics), noInput},
		{
			"POST /v1/cluster/spread", s.withSpreader(s.startSpread),
			authz.OnCluster(auth.Alter).And(namesTopics), optionalBody[spreadRequestJSON]().retried(replayed),
		},
		{"DELETE /v1/cluster/spread", s.withSpreader(s.stopSpread), authz.OnCluster(auth.Alter).And(namesTopics), noInput.retried(replayed)},
		{"GET " + node, g.DescribeNode, authz.OnCluster(auth.Describe), noInput},
		{"DELETE " + node, g.RemoveNode, authz.OnCluster(auth.Alter), noInput.retried(replayed)},
		{"POST " + node + "/drain", g.DrainNode, authz.OnCluster(auth.Alter), optionalBody[gen.Drain]().retried(replayed)},
		{"DELETE " + node + "/drain", g.EndDrain, authz.OnCluster(auth.Alter), noInput.retried(replayed)},

		{"GET /v1/cluster/backup", g.BackupCluster, admin, noInput},
		{"GET " + knownPath, g.KnownCluster, admin, noInput},
		{"GET " + backupKeysPath, handle(s.getBackupKeys), admin.Strictly(), params("backup_id")},
		{"GET " + partition + "/backup", handle(s.getBackupPoint), admin, raw},
		{"GET " + copyPattern, s.getCopy(s.broker), admin, raw},
		{"POST /v1/cluster/restore", g.BeginRestore, admin, jsonBody[gen.ClusterRestore]().upTo(maxMetadataBytes).retried(resumable)},
		{"DELETE /v1/cluster/restore", g.EndRestore, admin, noInput.retried(resumable)},
		{"POST /v1/cluster/restore/topics", g.RestoreTopic, admin, jsonBody[gen.TopicBackup]().retried(resumable)},
		{"PUT " + partition + "/restore", handle(s.putRestore), admin, restores.retried(resumable)},
		{"PUT " + partition + "/restore/remote", handle(s.putRemoteRange), admin, raw.upTo(maxRemoteRangeBytes).retried(resumable)},
		{"POST " + partition + "/restore", handle(s.postRestore), admin, restores.retried(resumable)},
		{"PUT " + partition + "/restore/upload", handle(s.uploadPartition), admin, restores.retried(resumable)},
		{"POST " + partition + "/restore/upload", handle(s.uploadPartition), admin, restores.retried(resumable)},
		{"DELETE " + partition + "/restore", handle(s.deleteRestore), admin, raw.retried(resumable)},

		{"GET /v1/storage", handle(s.describeStorage), authz.OnCluster(auth.Describe), noInput},
		{"GET /v1/storage/points", handle(s.listRestorePoints), admin, params("topic", "limit", "page_token")},
		{"POST /v1/storage/points", handle(s.createRestorePoint), admin, optionalBody[struct{}]().retried(creates)},
		{"POST /v1/storage/verify", handle(s.verifyStorage), admin, optionalBody[struct{}]().retried(harmless)},
		{"POST /v1/storage/confirm", handle(s.confirmStorageChange), admin, jsonBody[storageConfirmationJSON]().retried(replayed)},
		{"POST /v1/storage/check", handle(s.checkStorage), admin, optionalBody[struct{}]().retried(harmless)},

		{"GET /v1/login", g.WhoAmI, anyUser, noInput},
		{"POST /v1/login", g.LogIn, ownAccount, noInput.retried(reissued)},
		{"DELETE /v1/login", g.LogOutEverywhere, ownAccount, noInput.retried(replayed)},
		{"GET /v1/login/oidc", g.DescribeOIDCLogin, authz.Access{Public: true, Strict: true}, raw},
		{"POST /v1/login/oidc", g.ExchangeOIDCCode, authz.Access{Public: true, Strict: true}, input{lenient: true}.retried(reissued)},
		{"DELETE /v1/logins/{user}", handle(s.deleteLogins), admin.Strictly(), noInput.retried(replayed)},

		{"GET /v1/users", g.ListUsers, authz.OnCluster(auth.Describe).Strictly(), noInput},
		{"GET " + user, g.DescribeUser, authz.OnCluster(auth.Describe).Strictly(), noInput},
		{
			"PUT " + user, passCreateOnly("user", g.CreateUser), // it never replaces a user
			admin.Strictly(), optionalBody[gen.UserSpec]().honoring(request.IfNoneMatch).retried(setsPassword),
		},
		{"PATCH " + user, g.AlterUser, admin.Strictly(), jsonBody[gen.UserPatch]().retried(replayed)},
		{"DELETE " + user, g.DeleteUser, admin.Strictly(), noInput.retried(replayed)},
		{"PUT " + user + "/password", g.SetPassword, ownAccount, optionalBody[gen.PasswordChange]().retried(setsPassword)},

		{"GET /v1/tokens", g.ListTokens, ownAccount, noInput},
		{"POST /v1/tokens", g.CreateToken, ownAccount, optionalBody[gen.TokenSpec]().retried(reissued)},
		{"DELETE /v1/tokens/{token}", g.DeleteToken, ownAccount, noInput.retried(replayed)},

		{
			"POST /v1/signed-urls", handle(s.signURL),
			anyUser.And("Read or Write on the topic, and for a job also Read on its queue's group and topics; the same at each use of the URL"), jsonBody[signedURLSpecJSON]().retried(reissued),
		},

		{"GET /v1/acls", g.ListACLs, authz.OnCluster(auth.Describe).Strictly(), aclFilter},
		{"POST /v1/acls", g.CreateACL, admin.Strictly(), jsonBody[gen.ACL]().retried(replayed)},
		{"DELETE /v1/acls", g.DeleteACLs, admin.Strictly(), aclFilter.retried(replayed)},
		{"POST /v1/acls/check", g.CheckACL, ownAccount, jsonBody[gen.ACLQuestion]().retried(harmless)},

		{"GET /v1/quotas", g.ListQuotas, authz.OnCluster(auth.DescribeConfigs).Strictly(), noInput},
		{"PATCH /v1/quotas", g.AlterQuota, authz.OnCluster(auth.AlterConfigs).Strictly(), jsonBody[gen.QuotaChange]().retried(replayed)},

		{"GET /v1/security", g.DescribeSecurity, authz.OnCluster(auth.Describe).Strictly(), noInput},
		{"PUT /v1/security", g.ChangeSecurity, admin.Strictly(), jsonBody[gen.SecurityChange]().retried(replayed)},
	}
}

// opsRoutes are health and metrics, which can have an address of their own.
func (s *Server) opsRoutes() (routes []route) {
	metrics := s.metrics()
	for _, method := range []string{http.MethodGet, http.MethodHead} {
		routes = append(routes,
			route{method + " /livez", s.livez, authz.Access{Public: true}, input{}},
			route{method + " /readyz", s.readyz, authz.Access{Public: true}.And("Describe on the cluster for `?verbose`"), input{}},
			route{method + " /metrics", metrics, authz.OnCluster(auth.Describe), input{}},
		)
	}
	return routes
}

// handle adapts a handler that returns an error instead of writing it. The handler must
// not have written anything when it does.
func handle(h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := h(w, r); err != nil {
			problem.Write(w, r, err)
		}
	}
}

// namedHandler handles a route of a queue, a schedule or a mirror.
type namedHandler func(w http.ResponseWriter, r *http.Request, name string) error

// withName adapts h, which gets the path parameter kind. served is false on a node that lacks such resources.
func withName(kind string, served bool, h namedHandler) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		if !served {
			return problem.Errorf(problem.CodeNotFound, "this node does not serve %ss", kind)
		}
		name, err := request.PathParam(r, kind)
		if err != nil {
			return err
		}
		return h(w, r, name)
	})
}

// finishDeletion audits a deletion whose result is err, and responds if it has succeeded.
func (s *Server) finishDeletion(w http.ResponseWriter, r *http.Request, detail string, err error) error {
	s.authz.RecordChange(r.Context(), middleware.Identity(w), detail, err)
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
