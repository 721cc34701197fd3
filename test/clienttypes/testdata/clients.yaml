# Where each client handles the schemas of openapi.yaml. Lists of names are separated by spaces. An entry that no longer
# applies fails the test.
#
# structs  Go structs and their schemas. A struct needs no row if it has its schema's name, or is the type of a field in
#          another one. One that a function declares is named after the function, and a second one there ends in #2.
#          The structs in one row have the schema's properties between them, and the first one stands for all.
# copied   Schemas that hand-written code reads or writes field by field, and the files that must name each property.
# passed   Schemas that are handed between the caller and the node as they are, with everything in them.
# unused   Routes, with those below them, and schemas for which the client has no method.
# omitted  Properties that a client lacks on purpose, as STRUCT.PROPERTY or SCHEMA.PROPERTY. A.b,c stands for A.b A.c.
# foreign  Go structs and fields that are JSON, but are not in openapi.yaml.

go:
  structs:
    App.Transact: TransactionResult
    Attempt: WebhookAttempt
    Client.ACLs: ACLList
    Client.AddPartitions: AddPartitions
    Client.Allowed: ACLQuestion
    Client.Allowed#2: ACLAnswer
    Client.AlterQuota: QuotaChange
    Client.AlterTopic: TopicPatch
    Client.Attempts: WebhookAttempts
    Client.AwaitJob: QueueJob
    Client.DeleteACLs: ACLList
    Client.Drain: Drain
    Client.Enforce: SecurityChange
    Client.GroupOffsets: GroupOffsets
    Client.LogIn: IssuedLogin
    Client.Mirrors: MirrorList
    Client.MoveController: ControllerMove
    Client.Offsets Client.OffsetForTime Client.LeaderEpoch: Offsets
    Client.Partitions: PartitionList
    GroupPage Client.Poll: GroupPage
    Client.PurgeQueue: QueuePurged
    Client.PurgeQueue#2: QueuePurge
    Client.RedriveJobs Client.RedriveWhere: QueueRedrive
    Client.ResetGroup: OffsetsReset
    Client.SetRoles: UserPatch
    Client.Tokens: TokenList
    Client.Users: UserList
    Client.VerifyMirror: MirrorVerifyLine
    Client.ackOnce: QueueAckResults
    Client.beginRestore#2: ClusterRestore
    Client.changeJobs: QueueJobSelection
    Client.changeJobs#2: QueueJobsChanged
    Client.eachJob: QueueDeadLetters QueueJobList
    Client.writeEntries: BatchResult
    Acks: QueueAck
    KnownState ClusterBackup: ClusterBackup
    MirrorPromoteOptions: MirrorPromote
    NewToken: IssuedToken
    Partition Partition.MarshalJSON Partition.UnmarshalJSON: Partition
    PasswordResult: NewPassword
    Placed reportWarnings: Produced
    Poll: GroupPoll
    Problem readProblem renewing.RoundTrip: Problem
    Problem.readRegistryError: RegistryError
    QueueSpec: QueueSettings
    Receive: QueueReceive
    Received: QueuePage
    RecoveryOptions: RecoveryRequest
    Schema: RegistrySchemaRequest
    SchemaCheck: RegistryCompatibility
    SchemaVersion Registry.MaxID: RegistrySchema
    ScheduleSpec: ScheduleSettings
    Security: SecurityState
    SpreadOptions Client.PlanSpread: SpreadRequest
    made: CreatedUser
    mirrorSelection: MirrorResume MirrorSelection
    quotaList: QuotaList
    readResults Client.writeEntries#2 Stream.answer: BatchResultItem
    recordPage: TopicPage RecordPage
    redriveResponse: QueueRedriven
    registryMode: RegistryMode
  copied:
    BatchRecord: ndjson.go entry.go
    GroupRecord: groups.go message.go
    QueueRecord: groups.go message.go handlertask.go worker.go locks.go
    ScheduleRecord: ndjson.go schedules.go
    TransactionRecord: ndjson.go entry.go app.go
    TransactionRequest: app.go
    GroupList: groups.go pages.go
    QueueList: queues.go pages.go
    ScheduleList: schedules.go pages.go
    TopicList: topics.go pages.go
    TransactionList: transactions.go pages.go
  omitted:
    - reason: The command prints these structs with --output json, and does not show these details. Client.Call returns them.
      names: >-
        Cluster.limits,trace_url,version ConfigEntry.description Group.protocol_type,type Login.accounts Node.down_since
        Partition.eligible,partition_epoch,target
    - reason: Client.Group and Client.Partitions return these figures for one group or topic.
      names: GroupSummary.committed,error,lag,members,topics,type Topic.stats
    - reason: Backups store this struct, and do not keep the time of a commit.
      names: GroupOffset.committed_at
    - reason: The response repeats the request.
      names: >-
        App.Transact.id Client.GroupOffsets.group Client.Offsets.partition Client.ResetGroup.dry_run,group GroupPage.member
        made.name,roles
    - reason: The released method returns only a part of the response, and the rest does not affect the outcome.
      names: App.Transact.duplicate,visible Client.Offsets.last_stable_offset,timestamp
    - reason: Client.Allowed is the short form. The structs ACLQuestion and ACLAnswer have these properties.
      names: Client.Allowed.host,roles Client.Allowed#2.reason
    - reason: The client has no option for these, so the node's default applies.
      names: >-
        Client.AddPartitions.validate_only Client.AlterTopic.validate_only Poll.instance,max_bytes,min_bytes
        PushSpec.header_names Receive.max_bytes TopicSpec.validate_only TransactionRequest.commit,id
    - reason: Registry.Import sends them in a SchemaVersion.
      names: Schema.guid,id,version
    - reason: RedriveWhere adds it to its map after the first page.
      names: Client.RedriveJobs.page_token
    - reason: The client goes through the results one by one, in the order of the request.
      names: Client.ackOnce.failed Client.writeEntries.failed Received.failed readResults.index
    - reason: A node sends these only for options and formats that the client does not use.
      names: Client.writeEntries.missing_keys,warnings,written Partition.warnings readResults.last_offset
    - reason: The node keeps the position, or the cursor has it.
      names: >-
        TopicPartition.offset recordPage.high_watermark,last_stable_offset,log_start_offset,next_offset,partitions
    - reason: A heartbeat only keeps the connection open.
      names: Client.VerifyMirror.heartbeat
    - reason: Code identifies the error, and Detail explains it to people. The client acts on none of these.
      names: Problem.expected_seq,failed,field,high_watermark,index,leader,leader_url,limit,line,log_start_offset,parameter,type,written
    - reason: readProblem reads it from the same body.
      names: Problem.readRegistryError.trace_id
    - reason: These structs hold bytes. Their encoders are checked under copied.
      names: Header.encoding ScheduleRecord.encoding,key_encoding
    - reason: The client encodes every key and value itself, and sends the bytes.
      names: BatchRecord.json,key_json ScheduleRecord.json TransactionRecord.json,key_json
    - reason: A write accepts and ignores these, so that records can be written as they were read.
      names: BatchRecord.key_schema_error,key_schema_id,offset,schema_error,schema_id,topic
    - reason: Record has the decoded key, or the reason why it has not. GroupRecord has the id.
      names: GroupRecord.key_schema_id QueueRecord.key_schema_id
    - reason: Released programs write Missed without field names, so it cannot get more fields. Notice has these.
      names: Missed.damaged,rewound_from
  foreign:
    - reason: The client collects these from several nodes, and the command prints them.
      names: ClusterSecurity NodeError Refusal.node
    - reason: Only the files of a backup have it.
      names: GroupOffset.mirrored
    - reason: openapi.yaml describes the lines of a stream only in prose. Line embeds GroupRecord, which is checked.
      names: Line Place Client.Lines Client.Lines#2
    - reason: It is the response of one operation, whose schema has no name.
      names: Client.beginRestore
    - reason: The request embeds ClusterBackup, and leaves these empty.
      names: Client.beginRestore#2.cluster_id,topics
    - reason: It decodes a ScheduleRecord by way of GroupRecord, and is checked under copied.
      names: ScheduleRecord.UnmarshalJSON

python:
  passed: >-
    Erasure Group GroupLag GroupOffsets GroupSummary Missed OffsetsReset Partition Problem Queue QueueActivity QueueSettings QueuePurged
    RegistryCompatibility
    RegistryError RegistryReference RegistrySchema Schedule ScheduleRun ScheduleSettings SignedURL Topic Transaction
    TransactionCommit TransactionResult WebhookAttempt
  copied:
    AddPartitions: _async/topic.py
    Batch: _writes.py
    BatchRecord: _messages.py
    BatchResult: _writes.py
    BatchResultItem: _writes.py _responses.py
    GroupList: _async/client.py _async/transport.py
    GroupPage: _async/member.py
    GroupPoll: _async/member.py _async/group.py
    GroupRecord: _records.py _decoded.py
    Header: _records.py
    OffsetReset: _async/group.py
    PartitionList: _async/topic.py
    Produced: _responses.py _async/transport.py
    Accepted: _responses.py
    QueueAck: _acks.py _async/job.py
    QueueAckResult: _acks.py
    QueueAckResults: _acks.py
    QueueDeadLetters: _async/jobs.py _async/transport.py
    QueueJob: _jobs.py
    QueueJobID: _jobs.py
    QueueJobList: _async/jobs.py _async/transport.py
    QueueJobSelection: _jobs.py _async/queue.py
    QueueJobsChanged: _async/queue.py
    QueueList: _async/client.py _async/transport.py
    QueuePage: _async/queue.py _async/worker.py
    QueuePostpone: _acks.py _async/job.py
    QueuePurge: _async/queue.py
    QueueReceive: _async/queue.py
    QueueRecord: _records.py _decoded.py _async/job.py _async/worker.py
    QueueRedrive: _jobs.py _async/queue.py
    QueueRedriven: _async/queue.py
    QueueReject: _acks.py _async/job.py
    QueueRelease: _acks.py _async/job.py
    QueueRenew: _acks.py _async/job.py _async/worker.py
    Record: _records.py _decoded.py
    RecordPage: _reads.py
    RegistryConfigUpdate: _async/schemas.py
    RegistryRegistered: _async/schemas.py
    RegistrySchemaRequest: _async/schemas.py
    ScheduleList: _async/client.py _async/transport.py
    Search: _reads.py
    SignedURLSpec: _async/topic.py _async/jobs.py _async/transport.py
    TopicList: _async/client.py _async/transport.py
    TopicPage: _reads.py
    TopicPatch: _async/topic.py
    TopicSettings: _async/topic.py
    TopicSpec: _async/topic.py
    TransactionList: _async/transactions.py _async/transport.py
    TransactionRecord: _messages.py _async/client.py
    TransactionRequest: _async/client.py
    WebhookAttempts: _async/jobs.py _async/transport.py
  unused: &administration
    - reason: The Python and TypeScript clients are for applications. Their method request sends any other operation.
      names: >-
        /v1/acls /v1/cluster /v1/login /v1/mirrors /v1/quotas /v1/security /v1/storage /v1/tokens /v1/users /v1/topics/{topic}/restore
        Fence Offsets Reassignment RegistryClusterID RegistryConfig RegistryContextID RegistryMode RegistryServerVersion
        RegistrySubjectVersion TopicReplication
  omitted:
    - &ignored
      reason: A write accepts and ignores these, so that records can be written as they were read.
      names: BatchRecord.key_schema_error,key_schema_id,offset,schema_error,schema_id
    - &unrequested
      reason: A node sends these only for options and formats that the client does not use.
      names: BatchResult.missing_keys,warnings,written BatchResultItem.last_offset,line QueuePage.results
    - &counted
      reason: The client goes through the results one by one, in the order of the request.
      names: BatchResultItem.index QueueAckResults.failed
    - &positions
      reason: The node keeps the position, or the cursor has it.
      names: GroupPage.assignment,generation RecordPage.high_watermark,last_stable_offset,next_offset TopicPage.partitions
    - &throttled
      reason: The client asks again at once, and that request waits for the quota.
      names: GroupPage.retry_after_ms QueuePage.retry_after_ms
    - &keys
      reason: A record has its key as it is stored. Only the value is decoded.
      names: >-
        GroupRecord.key_schema_error,key_schema_id QueueRecord.key_schema_error,key_schema_id Record.key_schema_error,key_schema_id
    - &options
      reason: The client has no option for these, so the node's default applies.
      names: >-
        GroupPoll.min_bytes OffsetReset.metadata,mirrored QueueReceive.max_bytes RegistryConfigUpdate.normalize
        RegistrySchemaRequest.guid,metadata,ruleSet TopicPatch.validate_only TopicSettings.validate_only
        AddPartitions.validate_only TopicSpec.validate_only
    - &results
      reason: The client sends results in the field "accept".
      names: QueueAck.accept_results QueueReceive.accept_results
    - reason: The transport logs the warnings of every response to a change.
      names: QueuePage.warnings
    - reason: The client has no option for these, so the node's default applies.
      names: GroupPoll.max_bytes RegistrySchemaRequest.version
    - reason: The client sends a time in the field "to".
      names: OffsetReset.timestamp
    - reason: The client encodes every key and value itself, and sends the bytes.
      names: BatchRecord.json,key_json TransactionRecord.json,key_json
    - reason: load_decoded turns it into the value before the response is parsed.
      names: GroupRecord.json QueueRecord.json Record.json
    - reason: The client sends acknowledgments in requests of their own.
      names: QueueReceive.accept,postpone,reject,release,renew
    - reason: The cursor has the position.
      names: RecordPage.log_start_offset
    - reason: register returns the id, and get returns the rest.
      names: RegistryRegistered.guid,version
    - reason: The totals begin as a copy of the first page's statistics.
      names: Search.first_failure

typescript:
  passed: >-
    Erasure Group GroupLag GroupOffsets GroupSummary OffsetsReset Partition Problem Queue QueueActivity QueueJob QueueSettings QueuePurged
    RegistryCompatibility RegistryError RegistryReference RegistrySchema Schedule ScheduleRun ScheduleSettings SignedURL Topic
    Transaction TransactionCommit TransactionResult WebhookAttempt
  copied:
    AddPartitions: topic.ts
    Batch: write.ts
    BatchRecord: message.ts
    BatchResult: write.ts
    BatchResultItem: write.ts
    GroupList: client.ts transport.ts
    GroupPage: consumer.ts
    GroupPoll: consumer.ts
    GroupRecord: record.ts
    Header: record.ts
    Missed: read.ts
    OffsetReset: group.ts
    PartitionList: topic.ts
    Produced: write.ts transport.ts
    Accepted: write.ts
    QueueAck: acknowledger.ts job.ts
    QueueAckResult: acknowledger.ts
    QueueAckResults: acknowledger.ts
    QueueDeadLetters: jobs.ts transport.ts
    QueueJobID: jobs.ts
    QueueJobList: jobs.ts transport.ts
    QueueJobSelection: queue.ts
    QueueJobsChanged: queue.ts
    QueueList: client.ts transport.ts
    QueuePage: worker.ts
    QueuePostpone: acknowledger.ts job.ts
    QueuePurge: queue.ts
    QueueReceive: worker.ts
    QueueRecord: record.ts job.ts worker.ts
    QueueRedrive: queue.ts
    QueueRedriven: queue.ts
    QueueReject: acknowledger.ts job.ts
    QueueRelease: acknowledger.ts job.ts
    QueueRenew: acknowledger.ts job.ts worker.ts
    Record: record.ts
    RecordPage: read.ts
    RegistryConfigUpdate: schemas.ts
    RegistryRegistered: schemas.ts
    RegistrySchemaRequest: schemas.ts
    ScheduleList: client.ts transport.ts
    Search: iterator.ts
    SignedURLSpec: sign.ts jobs.ts
    TopicList: client.ts transport.ts
    TopicPage: read.ts
    TopicPatch: topic.ts
    TopicSettings: topic.ts
    TopicSpec: topic.ts
    TransactionList: transactions.ts transport.ts
    TransactionRecord: message.ts transactions.ts
    TransactionRequest: transactions.ts
    WebhookAttempts: jobs.ts transport.ts
  unused: *administration
  omitted:
    - *ignored
    - *unrequested
    - *counted
    - *positions
    - *throttled
    - *keys
    - *options
    - *results
    - reason: A record has its key as it is stored. Only the value is decoded.
      names: GroupRecord.key_json QueueRecord.key_json Record.key_json
    - reason: The client encodes every key itself, and sends the bytes.
      names: BatchRecord.key_json TransactionRecord.key_json
    - reason: The client goes through the results one by one, in the order of the request.
      names: BatchResult.failed
    - reason: The client sends acknowledgments in requests of their own.
      names: QueuePage.failed QueueReceive.accept,reject,release
    - reason: register returns the id, and get returns the rest.
      names: RegistryRegistered.guid
    - reason: The totals begin as a copy of the latest page's statistics.
      names: Search.left_records
