// Package config is the configuration of a node. The tags of one struct declare
// every flag of "chronik serve" with its environment variable, default and help.
//
// A setting can come from four sources, in order of precedence:
//
//	--data-dir /var/lib/chronik           the flag
//	CHRONIK_DATA_DIR=/var/lib/chronik     the environment
//	data-dir: /var/lib/chronik            the YAML file named by --config
//	./data                                the default
//
// The keys in the file are the flag names. An unknown flag or key is an error that
// suggests the closest valid name. Validate checks the result, and a validated
// Config is read-only.
//
// Embed a Config in a kong command to get the flags; its BeforeResolve hook loads
// the file. Use Default to get a Config without a command line.
package config

import (
	"time"

	"github.com/alecthomas/kong"
)

// Config is everything that "chronik serve" can be told. The zero value is not
// valid: start from Default or from a parsed command line.
type Config struct {
	File string `name:"config" env:"CHRONIK_CONFIG" type:"path" placeholder:"FILE" help:"YAML configuration file. Its keys are the flag names."`
	// Defaults lets a container image supply settings that its users can override.
	Defaults []string `name:"default" sep:"none" placeholder:"NAME=VALUE" help:"Value for a setting that no flag, variable or configuration file sets. Repeatable."`

	Node     `embed:"" group:"Node:"`
	Cluster  `embed:"" group:"Cluster:"`
	Topics   `embed:"" group:"Topics, groups and transactions:"`
	Limits   `embed:"" group:"Limits:"`
	Storage  `embed:"" group:"Storage:"`
	Logging  `embed:"" group:"Logging:"`
	Security `embed:"" group:"Authentication and TLS:"`
}

// Node is the node's identity and where it listens. Addresses are HOST:PORT;
// port 0 takes a free one. HTTP and Kafka, and what is advertised for them, can
// be lists of NAME://HOST:PORT: see HTTPListeners and KafkaListeners.
type Node struct {
	NodeID  int32  `name:"node-id" env:"CHRONIK_NODE_ID" default:"1" help:"ID of this node, unique in the cluster. Must be 1 or more."`
	DataDir string `name:"data-dir" env:"CHRONIK_DATA_DIR" default:"./data" help:"Directory for all of the node's data. It is locked while the node runs."`
	HTTP    string `name:"http" env:"CHRONIK_HTTP" default:"127.0.0.1:8080" help:"Listen address for the HTTP API. Use NAME://HOST:PORT,... for several listeners."`
	Ops     string `name:"ops" env:"CHRONIK_OPS" placeholder:"HOST:PORT" help:"Serve health checks and metrics on this address instead of the HTTP address."`
	Kafka   string `name:"kafka" env:"CHRONIK_KAFKA" default:"127.0.0.1:9092" help:"Listen address for Kafka clients. Use NAME://HOST:PORT,... for several listeners."`
	Peer    string `name:"peer" env:"CHRONIK_PEER" default:"127.0.0.1:7070" help:"Listen address for traffic between nodes."`

	SchemaRegistry string `name:"schema-registry" env:"CHRONIK_SCHEMA_REGISTRY" placeholder:"HOST:PORT" help:"Also serve the schema registry at the root of this address. It is always under /registry on the HTTP address."`

	Rack string `name:"rack" env:"CHRONIK_RACK" placeholder:"NAME" help:"Rack or availability zone of this node. Replicas of a partition are placed in different racks. Case-sensitive."`

	EvictUnhealthyNodes bool `name:"evict-unhealthy-nodes" env:"CHRONIK_EVICT_UNHEALTHY_NODES" default:"true" negatable:"" help:"Move leadership away from slow and flapping nodes, and remove them from the in-sync replicas. Use the same value on every node."`

	HTTPAdvertise  string `name:"http-advertise" env:"CHRONIK_HTTP_ADVERTISE" placeholder:"HOST:PORT" help:"HTTP address to advertise, if it differs from the listen address. Use NAME://HOST:PORT,... for several listeners."`
	KafkaAdvertise string `name:"kafka-advertise" env:"CHRONIK_KAFKA_ADVERTISE" placeholder:"HOST:PORT" help:"Kafka address to advertise, if it differs from the listen address. Use NAME://HOST:PORT,... for several listeners."`
	PeerAdvertise  string `name:"peer-advertise" env:"CHRONIK_PEER_ADVERTISE" placeholder:"HOST:PORT" help:"Peer address to advertise, if it differs from the listen address."`

	ShutdownTimeout time.Duration `name:"shutdown-timeout" env:"CHRONIK_SHUTDOWN_TIMEOUT" default:"30s" help:"How long requests in flight may take to finish after SIGTERM."`
	ShutdownDelay   time.Duration `name:"shutdown-delay" env:"CHRONIK_SHUTDOWN_DELAY" default:"0s" help:"How long to keep serving after SIGTERM while /readyz fails, so that load balancers can remove the node."`
	ShutdownHold    time.Duration `name:"shutdown-hold" env:"CHRONIK_SHUTDOWN_HOLD" default:"0s" help:"Maximum time that the node keeps running after SIGTERM while it waits for all other nodes to be up and in sync. --shutdown-delay starts after this wait."`
}

// Cluster is how the node finds others. With neither Peers nor Join set, it is
// the only voter.
type Cluster struct {
	Peers []string `name:"peers" env:"CHRONIK_PEERS" placeholder:"ID@HOST:PORT" help:"Initial nodes of a new cluster. Use the same list on every node."`
	Join  string   `name:"join" env:"CHRONIK_JOIN" placeholder:"HOST:PORT" help:"Join a running cluster through the peer address of one of its nodes."`

	ClusterID string `name:"cluster-id" env:"CHRONIK_CLUSTER_ID" placeholder:"ID" help:"ID of the existing cluster that this node belongs to, from \"chronik cluster id\". The node then never creates a new cluster or joins another one, even with an empty data directory. Set it after the cluster's first start."`

	Rejoin bool `name:"rejoin" env:"CHRONIK_REJOIN" help:"If this node was removed from the cluster, join it again as a node without replicas. By default, a removed node exits."`
}

// Topics is what topics get that do not say otherwise.
type Topics struct {
	AutoCreateTopics         bool  `name:"auto-create-topics" env:"CHRONIK_AUTO_CREATE_TOPICS" default:"true" negatable:"" help:"Create a missing topic when a client first writes to it."`
	DefaultPartitions        int32 `name:"default-partitions" env:"CHRONIK_DEFAULT_PARTITIONS" default:"1" help:"Default number of partitions for new topics."`
	DefaultReplicationFactor int16 `name:"default-replication-factor" env:"CHRONIK_DEFAULT_REPLICATION_FACTOR" default:"0" placeholder:"N" help:"Default number of replicas for new topics. 0 means 3, or the number of nodes if there are fewer."`
	MinInsyncReplicas        int16 `name:"min-insync-replicas" env:"CHRONIK_MIN_INSYNC_REPLICAS" default:"0" placeholder:"N" help:"Replicas that must sync a record before it is acknowledged with acks=all. 0 means 2 for topics with three or more replicas, otherwise 1."`

	ASCIIHeaders bool `name:"ascii-headers" env:"CHRONIK_ASCII_HEADERS" help:"Escape the queue name and failure reason in the headers of dead letters, and the schedule name in the headers of scheduled records, for consumers that accept only printable ASCII. Use the same value on every node."`

	GroupInitialDelay time.Duration `name:"group-initial-delay" env:"CHRONIK_GROUP_INITIAL_DELAY" default:"3s" help:"How long an empty consumer group waits for more members before its first rebalance."`

	GroupMinSessionTimeout time.Duration `name:"group-min-session-timeout" env:"CHRONIK_GROUP_MIN_SESSION_TIMEOUT" default:"6s" help:"Shortest session.timeout.ms that a Kafka consumer may request; 0 selects the default."`
	GroupMaxSessionTimeout time.Duration `name:"group-max-session-timeout" env:"CHRONIK_GROUP_MAX_SESSION_TIMEOUT" default:"30m" help:"Longest session.timeout.ms that a Kafka consumer may request; 0 selects the default."`

	GroupOffsetRetention time.Duration `name:"group-offset-retention" env:"CHRONIK_GROUP_OFFSET_RETENTION" default:"168h" help:"How long a consumer group without members keeps its offsets, unless it has the config offsets.retention.minutes; 0 selects the default. Use the same value on every node."`

	TransactionMaxTimeout time.Duration `name:"transaction-max-timeout" env:"CHRONIK_TRANSACTION_MAX_TIMEOUT" default:"15m" help:"Longest transaction timeout that a Kafka producer may request. A transaction is aborted when its timeout expires."`
}

// Limits bound what clients can make the node hold at once.
type Limits struct {
	MemoryLimit Bytes `name:"memory-limit" env:"CHRONIK_MEMORY_LIMIT" default:"0" help:"Memory limit for the process and Go's garbage collector. Memory settings that are left at 0 are derived from this limit. 0 means GOMEMLIMIT, or 90% of the container's or machine's memory."`

	MaxRecordBytes   Bytes `name:"max-record-bytes" env:"CHRONIK_MAX_RECORD_BYTES" default:"1MiB" help:"Maximum record size. Larger records are rejected with 413."`
	MaxBatchBytes    Bytes `name:"max-batch-bytes" env:"CHRONIK_MAX_BATCH_BYTES" default:"10MiB" help:"Maximum batch size, compressed or uncompressed. Larger batches are rejected with 413."`
	MaxBatchRecords  int   `name:"max-batch-records" env:"CHRONIK_MAX_BATCH_RECORDS" default:"10000" help:"Maximum number of records in a batch."`
	MaxInFlightBytes Bytes `name:"max-in-flight-bytes" env:"CHRONIK_MAX_IN_FLIGHT_BYTES" default:"0" help:"Memory for request bodies in flight. Further requests are rejected with 429. 0 means 1/16 of the memory limit, at most 256MiB."`
	ClientStateBytes Bytes `name:"client-state-bytes" env:"CHRONIK_CLIENT_STATE_BYTES" default:"0" help:"Memory for each of three tables: HTTP producer names, consumer groups and Kafka transactional ids. The sequence numbers of idempotent producers get four times as much. A full table rejects new entries. 0 means 1/16 of the memory limit."`
	MaxConnections   int   `name:"max-connections" env:"CHRONIK_MAX_CONNECTIONS" default:"16384" help:"Maximum number of client connections. Further connections wait to be accepted."`
	MaxPartitions    int   `name:"max-partitions" env:"CHRONIK_MAX_PARTITIONS" default:"100000" help:"Maximum number of partitions across all topics."`

	BodyTimeout  time.Duration `name:"body-timeout" env:"CHRONIK_BODY_TIMEOUT" default:"30s" help:"Idle timeout while reading an HTTP request body. The request then fails with 408."`
	LinesTimeout time.Duration `name:"lines-timeout" env:"CHRONIK_LINES_TIMEOUT" default:"1h" help:"Idle timeout for a streamed body of lines, such as the output of tail -F."`
}

// Storage sizes what stands under the topics.
type Storage struct {
	TailCacheBytes         Bytes         `name:"tail-cache-bytes" env:"CHRONIK_TAIL_CACHE_BYTES" default:"0" help:"Cache for the newest batches of all partitions. 0 means 1/16 of the memory limit, at most 16MiB."`
	JournalBytes           Bytes         `name:"journal-bytes" env:"CHRONIK_JOURNAL_BYTES" default:"64MiB" help:"Size of each file of the shared journal."`
	CommitDepth            int           `name:"commit-depth" env:"CHRONIK_COMMIT_DEPTH" default:"0" help:"Number of commit cycles (groups of writes that share an fsync) that may be synced at the same time, at most 8. 0 chooses the number from the measured time of a sync."`
	MaxUnwrittenBytes      Bytes         `name:"max-unwritten-bytes" env:"CHRONIK_MAX_UNWRITTEN_BYTES" default:"0" help:"Maximum bytes that are in the journal but not yet in segment files. Producers wait at this limit. 0 means 1/8 of the memory limit, at most 256MiB."`
	CompactionBytes        Bytes         `name:"compaction-bytes" env:"CHRONIK_COMPACTION_BYTES" default:"0" help:"Memory for the keys of one compaction pass. 0 means 1/16 of the memory limit, at most 64MiB."`
	IdempotencyBytes       Bytes         `name:"idempotency-bytes" env:"CHRONIK_IDEMPOTENCY_BYTES" default:"0" help:"Memory for the idempotency keys of all partitions. Keys that do not fit are kept on disk. 0 means 1/16 of the memory limit, at most 1GiB."`
	MaxOpenFiles           int           `name:"max-open-files" env:"CHRONIK_MAX_OPEN_FILES" default:"1024" help:"Maximum number of open segment files."`
	RetentionCheckInterval time.Duration `name:"retention-check-interval" env:"CHRONIK_RETENTION_CHECK_INTERVAL" default:"1m" help:"How often retention and compaction check for work."`

	ObjectStore               string        `name:"object-store" env:"CHRONIK_OBJECT_STORE" placeholder:"URL" help:"Object store for the continuous backup, the same on every node: s3://BUCKET/PREFIX?region=R&credentials=env, or file:///DIR."`
	ObjectStoreUploadInterval time.Duration `name:"object-store-upload-interval" env:"CHRONIK_OBJECT_STORE_UPLOAD_INTERVAL" default:"1h" help:"Longest time that a record waits to be uploaded to the object store. It is uploaded sooner when a restore point is created, or when there are enough records to fill an object."`
	ObjectStoreObjectBytes    Bytes         `name:"object-store-object-bytes" env:"CHRONIK_OBJECT_STORE_OBJECT_BYTES" default:"0" help:"Size at which an object of records is full and is uploaded. A node holds two such objects in memory. 0 means 1/32 of the memory limit, at most 64MiB."`
	ObjectStoreReadBytes      Bytes         `name:"object-store-read-bytes" env:"CHRONIK_OBJECT_STORE_READ_BYTES" default:"0" help:"Memory for records that are downloaded from tiered storage. 0 means 1/16 of the memory limit, at most 256MiB."`
	ObjectStoreBandwidth      Bytes         `name:"object-store-bandwidth" env:"CHRONIK_OBJECT_STORE_BANDWIDTH" default:"0" help:"Maximum bytes per second that this node uploads to the object store. The same limit applies to the records that it copies when a topic is restored. 0 means no limit."`
	RestorePointInterval      time.Duration `name:"restore-point-interval" env:"CHRONIK_RESTORE_POINT_INTERVAL" default:"10m" help:"How often a restore point is created in the object store, if anything has changed. 0 means only on request."`
	RestorePointRetention     time.Duration `name:"restore-point-retention" env:"CHRONIK_RESTORE_POINT_RETENTION" default:"72h" help:"How far back restore points reach. Deleted records stay in the object store for this long, and usually up to 27 hours more."`

	RestorePointVerifyInterval  time.Duration `name:"restore-point-verify-interval" env:"CHRONIK_RESTORE_POINT_VERIFY_INTERVAL" default:"72h" help:"How often the controller downloads and checks the whole backup. 0 means only on request."`
	RestorePointVerifyBandwidth Bytes         `name:"restore-point-verify-bandwidth" env:"CHRONIK_RESTORE_POINT_VERIFY_BANDWIDTH" default:"16MiB" help:"Maximum bytes per second that the controller downloads to check the backup. Each request to the object store counts as an additional 256KiB. 0 means no limit."`
}

// Logging is the node's own log, written to stderr.
type Logging struct {
	LogLevel  string `name:"log-level" env:"CHRONIK_LOG_LEVEL" enum:"debug,info,warn,error" default:"info" help:"Log level: debug, info, warn or error."`
	LogFormat string `name:"log-format" env:"CHRONIK_LOG_FORMAT" enum:"text,json" default:"text" help:"Log format: text or json."`
}

// Security is who may talk to the node.
type Security struct {
	Insecure    bool   `name:"insecure" env:"CHRONIK_INSECURE" help:"Allow listening on addresses other than loopback without authentication."`
	SecretFile  string `name:"secret-file" env:"CHRONIK_SECRET_FILE" placeholder:"FILE" help:"The cluster's secret file. Enables authentication, and TLS alongside plaintext on all addresses. If the file is missing, the first node of a new cluster creates the file, and also a ca.crt for clients."`
	TLSCert     string `name:"tls-cert" env:"CHRONIK_TLS_CERT" placeholder:"FILE" help:"TLS certificate chain (PEM) to present to clients instead of the generated certificate."`
	TLSKey      string `name:"tls-key" env:"CHRONIK_TLS_KEY" placeholder:"FILE" help:"Private key for --tls-cert."`
	TLSClientCA string `name:"tls-client-ca" env:"CHRONIK_TLS_CLIENT_CA" placeholder:"FILE" help:"CA certificates and revocation lists for verifying client certificates (mTLS)."`
	PeerTLSCert string `name:"peer-tls-cert" env:"CHRONIK_PEER_TLS_CERT" placeholder:"FILE" help:"TLS certificate to present to other nodes instead of the generated one. Set --peer-tls-ca on all nodes first."`
	PeerTLSKey  string `name:"peer-tls-key" env:"CHRONIK_PEER_TLS_KEY" placeholder:"FILE" help:"Private key for --peer-tls-cert."`
	PeerTLSCA   string `name:"peer-tls-ca" env:"CHRONIK_PEER_TLS_CA" placeholder:"FILE" help:"CA certificates and revocation lists for verifying other nodes, in addition to the secret file's CAs."`
	PeerTLSName string `name:"peer-tls-name" env:"CHRONIK_PEER_TLS_NAME" placeholder:"NAME" help:"DNS name that every node certificate must contain. The CA in --peer-tls-ca must not issue this name to anything but nodes."`

	OIDCIssuer           string `name:"oidc-issuer" env:"CHRONIK_OIDC_ISSUER" placeholder:"URL" group:"Identity provider (OIDC):" help:"Issuer URL of the OpenID Connect provider whose JWTs are accepted."`
	OIDCAudience         string `name:"oidc-audience" env:"CHRONIK_OIDC_AUDIENCE" placeholder:"NAME" group:"Identity provider (OIDC):" help:"Required audience of a JWT. Also the console's client ID, unless --oidc-client-id is set."`
	OIDCExtraAudiences   string `name:"oidc-extra-audiences" env:"CHRONIK_OIDC_EXTRA_AUDIENCES" placeholder:"NAME,..." group:"Identity provider (OIDC):" help:"Audiences accepted besides --oidc-audience, separated by commas."`
	OIDCAudienceClaim    string `name:"oidc-audience-claim" env:"CHRONIK_OIDC_AUDIENCE_CLAIM" placeholder:"CLAIM" group:"Identity provider (OIDC):" help:"Claim to compare with the audiences if a JWT has no aud: client_id for Amazon Cognito. By default such a JWT is rejected."`
	OIDCClientID         string `name:"oidc-client-id" env:"CHRONIK_OIDC_CLIENT_ID" placeholder:"ID" group:"Identity provider (OIDC):" help:"The console's client ID at the identity provider, if it differs from --oidc-audience."`
	OIDCScopes           string `name:"oidc-scopes" env:"CHRONIK_OIDC_SCOPES" placeholder:"SCOPE,..." group:"Identity provider (OIDC):" help:"Scopes that the console requests instead of openid, profile and email. openid is always included."`
	OIDCCAFile           string `name:"oidc-ca-file" env:"CHRONIK_OIDC_CA_FILE" placeholder:"FILE" group:"Identity provider (OIDC):" help:"CA certificates to trust for the identity provider instead of the system's."`
	OIDCTokenFile        string `name:"oidc-token-file" env:"CHRONIK_OIDC_TOKEN_FILE" placeholder:"FILE" group:"Identity provider (OIDC):" help:"File containing a bearer token for the provider's discovery and key endpoints, as Kubernetes requires. It is read for each request."`
	OIDCClientSecretFile string `name:"oidc-client-secret-file" env:"CHRONIK_OIDC_CLIENT_SECRET_FILE" placeholder:"FILE" group:"Identity provider (OIDC):" help:"File containing the client secret, if the provider requires one for logging in to the console."`
	OIDCUserClaim        string `name:"oidc-user-claim" env:"CHRONIK_OIDC_USER_CLAIM" default:"sub" group:"Identity provider (OIDC):" help:"Claim that holds the user name. The principal is User:oidc:NAME."`
	OIDCGroupsClaim      string `name:"oidc-groups-claim" env:"CHRONIK_OIDC_GROUPS_CLAIM" default:"groups" group:"Identity provider (OIDC):" help:"Claim that holds the user's groups, for ACLs on Role:oidc:GROUP. Use dots for nested claims, as in realm_access.roles."`
	OIDCAdminGroup       string `name:"oidc-admin-group" env:"CHRONIK_OIDC_ADMIN_GROUP" placeholder:"GROUP" group:"Identity provider (OIDC):" help:"Group at the identity provider whose users are administrators."`

	AllowedHosts []string `name:"allowed-hosts" env:"CHRONIK_ALLOWED_HOSTS" placeholder:"HOST" group:"Browsers and the console:" help:"Host header values to accept in addition to loopback names, the listen and advertised addresses, and names without a dot from clients that are not on loopback. *.example.com matches subdomains, and * accepts all."`

	AllowedOrigins []string `name:"allowed-origins" env:"CHRONIK_ALLOWED_ORIGINS" placeholder:"SCHEME://HOST" group:"Browsers and the console:" help:"Origins of other web pages that may use the API (CORS). https://*.example.com matches subdomains, http://localhost:* all ports."`

	PushAllow []string `name:"push-allow" env:"CHRONIK_PUSH_ALLOW" placeholder:"HOST:PORT" group:"Webhooks:" help:"Destinations that queues may push to: hooks.example.com:443, *.example.com:443, 10.0.0.0/8, or * for all public addresses. Without it, push delivery is off. Use the same list on every node."`

	MirrorAllow []string `name:"mirror-allow" env:"CHRONIK_MIRROR_ALLOW" placeholder:"HOST:PORT" group:"Mirrors:" help:"Brokers and schema registries that mirrors may connect to: kafka1:9092, *.example.com:9093 or 10.0.0.0/8. It must include the addresses that the brokers advertise. Without it, mirroring is off. Use the same list on every node."`

	TraceURL     string `name:"trace-url" env:"CHRONIK_TRACE_URL" default:"http://127.0.0.1:16686/trace/{trace_id}" group:"Browsers and the console:" help:"URL template for the console's trace links, such as a Jaeger URL. {trace_id} is replaced by the trace ID. An empty value disables the links."`
	TracePolling bool   `name:"trace-polling" env:"CHRONIK_TRACE_POLLING" group:"Browsers and the console:" help:"Also trace repeated background requests: the console's polling, and the client libraries' queue receives, group polls and acknowledgements."`
}

// Default returns the configuration of a node that was told nothing. It reads
// neither the environment nor a file.
func Default() Config {
	var c Config
	parser := kong.Must(&c, kong.Exit(func(int) {}), kong.PostBuild(forgetEnvironment), Typed())
	if _, err := parser.Parse(nil); err != nil {
		panic("config: the defaults do not parse: " + err.Error())
	}
	return c
}

func forgetEnvironment(k *kong.Kong) error {
	for _, flag := range k.Model.Flags {
		flag.Envs, flag.Tag.Envs = nil, nil
	}
	return nil
}
