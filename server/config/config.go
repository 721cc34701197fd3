// Package config is the configuration of a node: one struct whose tags declare
// every flag of "chronik serve", its environment variable, its default and its
// help, once.
//
// The same setting can come from four places; the first that has it wins:
//
//	--data-dir /var/lib/chronik           the flag
//	CHRONIK_DATA_DIR=/var/lib/chronik     the environment
//	data-dir: /var/lib/chronik            the YAML file named by --config
//	./data                                the default
//
// Keys of the file are the names of the flags. A flag or key that does not
// exist fails with the nearest name that does. Validate judges the result; a
// Config that it accepted is read-only afterwards.
//
// Embed a Config in a kong command to get the flags; its BeforeResolve hook
// loads the file. Default is for code that wants a Config without a command
// line.
package config

import (
	"time"

	"github.com/alecthomas/kong"
)

// Config is everything that "chronik serve" can be told. The zero value is not
// valid: start from Default or from a parsed command line.
type Config struct {
	File string `name:"config" env:"CHRONIK_CONFIG" type:"path" placeholder:"FILE" help:"YAML file whose keys are these flags' names."`

	Node     `embed:"" group:"Node"`
	Cluster  `embed:"" group:"Cluster"`
	Topics   `embed:"" group:"Topics"`
	Limits   `embed:"" group:"Limits"`
	Storage  `embed:"" group:"Storage"`
	Logging  `embed:"" group:"Logging"`
	Security `embed:"" group:"Security"`
}

// Node is the node's identity and where it listens. Addresses are HOST:PORT;
// port 0 takes a free one. HTTP and Kafka, and what is advertised for them, can
// be lists of NAME://HOST:PORT: see HTTPListeners and KafkaListeners.
type Node struct {
	NodeID  int32  `name:"node-id" env:"CHRONIK_NODE_ID" default:"1" help:"Name of this broker in the cluster, 1 or more."`
	DataDir string `name:"data-dir" env:"CHRONIK_DATA_DIR" default:"./data" help:"Directory of everything the node keeps; locked while it runs."`
	HTTP    string `name:"http" env:"CHRONIK_HTTP" default:"127.0.0.1:8080" help:"HTTP API. NAME://HOST:PORT,... listens on several addresses."`
	Ops     string `name:"ops" env:"CHRONIK_OPS" placeholder:"HOST:PORT" help:"Serve health and metrics here instead of on the HTTP address."`
	Kafka   string `name:"kafka" env:"CHRONIK_KAFKA" default:"127.0.0.1:9092" help:"Kafka listener. NAME://HOST:PORT,... listens on several addresses."`
	Peer    string `name:"peer" env:"CHRONIK_PEER" default:"127.0.0.1:7070" help:"Address for traffic between nodes."`

	HTTPAdvertise  string `name:"http-advertise" env:"CHRONIK_HTTP_ADVERTISE" placeholder:"HOST:PORT" help:"HTTP address told to others, if not the one listened on. NAME://HOST:PORT,... for several listeners."`
	KafkaAdvertise string `name:"kafka-advertise" env:"CHRONIK_KAFKA_ADVERTISE" placeholder:"HOST:PORT" help:"Kafka address told to others. NAME://HOST:PORT,... for several listeners."`
	PeerAdvertise  string `name:"peer-advertise" env:"CHRONIK_PEER_ADVERTISE" placeholder:"HOST:PORT" help:"Peer address told to others."`

	ShutdownTimeout time.Duration `name:"shutdown-timeout" env:"CHRONIK_SHUTDOWN_TIMEOUT" default:"30s" help:"How long requests may take to finish after SIGTERM."`
	ShutdownDelay   time.Duration `name:"shutdown-delay" env:"CHRONIK_SHUTDOWN_DELAY" default:"0s" help:"How long the node still serves after SIGTERM while /readyz fails, so that load balancers leave it."`
	ShutdownHold    time.Duration `name:"shutdown-hold" env:"CHRONIK_SHUTDOWN_HOLD" default:"0s" help:"How long the node goes on after SIGTERM, before that, until all others are alive and in sync for a while."`
}

// Cluster is how the node finds others. With neither field set it is the only
// voter.
type Cluster struct {
	Peers []string `name:"peers" env:"CHRONIK_PEERS" placeholder:"ID@HOST:PORT" help:"First start of a static quorum: the same list on every node."`
	Join  string   `name:"join" env:"CHRONIK_JOIN" placeholder:"HOST:PORT" help:"Peer address of a node of a running cluster to enter."`
}

// Topics is what topics get that do not say otherwise.
type Topics struct {
	AutoCreateTopics         bool  `name:"auto-create-topics" env:"CHRONIK_AUTO_CREATE_TOPICS" default:"true" negatable:"" help:"Create a topic when something is first produced to it."`
	DefaultPartitions        int32 `name:"default-partitions" env:"CHRONIK_DEFAULT_PARTITIONS" default:"1" help:"Partitions of a topic created without a number."`
	DefaultReplicationFactor int16 `name:"default-replication-factor" env:"CHRONIK_DEFAULT_REPLICATION_FACTOR" default:"0" placeholder:"N" help:"Replicas of a topic created without a number; 0 is min(3, members)."`
	MinInsyncReplicas        int16 `name:"min-insync-replicas" env:"CHRONIK_MIN_INSYNC_REPLICAS" default:"0" placeholder:"N" help:"Synced copies that an acknowledgement needs; 0 is 2 with three or more replicas, else 1."`

	GroupInitialDelay time.Duration `name:"group-initial-delay" env:"CHRONIK_GROUP_INITIAL_DELAY" default:"3s" help:"How long an empty consumer group waits for more members before its first rebalance."`

	GroupMinSessionTimeout time.Duration `name:"group-min-session-timeout" env:"CHRONIK_GROUP_MIN_SESSION_TIMEOUT" default:"6s" help:"Shortest session.timeout.ms that a Kafka consumer may request; 0 selects the default."`
	GroupMaxSessionTimeout time.Duration `name:"group-max-session-timeout" env:"CHRONIK_GROUP_MAX_SESSION_TIMEOUT" default:"30m" help:"Longest session.timeout.ms that a Kafka consumer may request; 0 selects the default."`

	TransactionMaxTimeout time.Duration `name:"transaction-max-timeout" env:"CHRONIK_TRANSACTION_MAX_TIMEOUT" default:"15m" help:"Longest time that Kafka clients may ask for a transaction, after which it is aborted."`
}

// Limits bound what clients can make the node hold at once.
type Limits struct {
	MemoryLimit Bytes `name:"memory-limit" env:"CHRONIK_MEMORY_LIMIT" default:"0" help:"Memory that this process may use: sizes left at 0 are shares of it, and Go's collector keeps below. 0: nine tenths of the container's or the machine's, or GOMEMLIMIT."`

	MaxRecordBytes   Bytes `name:"max-record-bytes" env:"CHRONIK_MAX_RECORD_BYTES" default:"1MiB" help:"Largest record; beyond it 413."`
	MaxBatchBytes    Bytes `name:"max-batch-bytes" env:"CHRONIK_MAX_BATCH_BYTES" default:"10MiB" help:"Largest batch, compressed or not; beyond it 413."`
	MaxBatchRecords  int   `name:"max-batch-records" env:"CHRONIK_MAX_BATCH_RECORDS" default:"10000" help:"Most records in one batch."`
	MaxInFlightBytes Bytes `name:"max-in-flight-bytes" env:"CHRONIK_MAX_IN_FLIGHT_BYTES" default:"0" help:"Request bodies held at once; beyond it 429. 0: 256MiB, or a 16th of the memory where that is less."`
	MaxConnections   int   `name:"max-connections" env:"CHRONIK_MAX_CONNECTIONS" default:"16384" help:"Client connections held at once; more wait to be accepted."`
	MaxPartitions    int   `name:"max-partitions" env:"CHRONIK_MAX_PARTITIONS" default:"100000" help:"Partitions of all topics together."`

	BodyTimeout  time.Duration `name:"body-timeout" env:"CHRONIK_BODY_TIMEOUT" default:"30s" help:"Longest silence within the body of an HTTP request; beyond it 408."`
	LinesTimeout time.Duration `name:"lines-timeout" env:"CHRONIK_LINES_TIMEOUT" default:"1h" help:"The same for a body of lines, which may have no end, such as that of tail -F."`
}

// Storage sizes what stands under the topics.
type Storage struct {
	TailCacheBytes         Bytes         `name:"tail-cache-bytes" env:"CHRONIK_TAIL_CACHE_BYTES" default:"0" help:"Memory for the newest batches of all partitions. 0: 128MiB, or a 16th of the memory."`
	JournalBytes           Bytes         `name:"journal-bytes" env:"CHRONIK_JOURNAL_BYTES" default:"64MiB" help:"Size of one file of the shared journal."`
	MaxUnwrittenBytes      Bytes         `name:"max-unwritten-bytes" env:"CHRONIK_MAX_UNWRITTEN_BYTES" default:"0" help:"Journaled bytes not yet in segments; beyond it producers wait. 0: 256MiB, or an 8th of the memory."`
	CompactionBytes        Bytes         `name:"compaction-bytes" env:"CHRONIK_COMPACTION_BYTES" default:"0" help:"Memory for the keys that one pass of compaction looks at. 0: 64MiB, or a 16th of the memory."`
	MaxOpenFiles           int           `name:"max-open-files" env:"CHRONIK_MAX_OPEN_FILES" default:"1024" help:"Segment files kept open."`
	RetentionCheckInterval time.Duration `name:"retention-check-interval" env:"CHRONIK_RETENTION_CHECK_INTERVAL" default:"1m" help:"How often retention and compaction look for work."`
}

// Logging is the node's own log, written to stderr.
type Logging struct {
	LogLevel  string `name:"log-level" env:"CHRONIK_LOG_LEVEL" enum:"debug,info,warn,error" default:"info" help:"One of ${enum}."`
	LogFormat string `name:"log-format" env:"CHRONIK_LOG_FORMAT" enum:"text,json" default:"text" help:"One of ${enum}."`
}

// Security is who may talk to the node.
type Security struct {
	Insecure    bool   `name:"insecure" env:"CHRONIK_INSECURE" help:"Listen beyond loopback although no authentication is configured."`
	SecretFile  string `name:"secret-file" env:"CHRONIK_SECRET_FILE" placeholder:"FILE" help:"File that secures the cluster: TLS on all addresses, beside plaintext. The first node of a new cluster makes it, and ca.crt for clients, if it is not there."`
	TLSCert     string `name:"tls-cert" env:"CHRONIK_TLS_CERT" placeholder:"FILE" help:"Certificate that clients are shown (PEM, with its chain) instead of one that the node makes."`
	TLSKey      string `name:"tls-key" env:"CHRONIK_TLS_KEY" placeholder:"FILE" help:"Private key of --tls-cert."`
	TLSClientCA string `name:"tls-client-ca" env:"CHRONIK_TLS_CLIENT_CA" placeholder:"FILE" help:"CA certificates, and revocation lists, of the certificates that clients may show."`
	PeerTLSCert string `name:"peer-tls-cert" env:"CHRONIK_PEER_TLS_CERT" placeholder:"FILE" help:"Certificate that other nodes are shown instead of one that the node makes. First give all nodes --peer-tls-ca."`
	PeerTLSKey  string `name:"peer-tls-key" env:"CHRONIK_PEER_TLS_KEY" placeholder:"FILE" help:"Private key of --peer-tls-cert."`
	PeerTLSCA   string `name:"peer-tls-ca" env:"CHRONIK_PEER_TLS_CA" placeholder:"FILE" help:"CA certificates, and revocation lists, of other nodes' certificates, accepted beside those of the secret file."`
	PeerTLSName string `name:"peer-tls-name" env:"CHRONIK_PEER_TLS_NAME" placeholder:"NAME" help:"DNS name that the certificate of every node has, and no other certificate of that CA."`

	OIDCIssuer           string `name:"oidc-issuer" env:"CHRONIK_OIDC_ISSUER" placeholder:"URL" help:"Identity provider whose users may log in by its JWTs (OpenID Connect)."`
	OIDCAudience         string `name:"oidc-audience" env:"CHRONIK_OIDC_AUDIENCE" placeholder:"NAME" help:"Audience that a JWT must be for. It is also the console's client id, unless --oidc-client-id is set."`
	OIDCExtraAudiences   string `name:"oidc-extra-audiences" env:"CHRONIK_OIDC_EXTRA_AUDIENCES" placeholder:"NAME,..." help:"Audiences accepted besides --oidc-audience, separated by commas."`
	OIDCAudienceClaim    string `name:"oidc-audience-claim" env:"CHRONIK_OIDC_AUDIENCE_CLAIM" placeholder:"CLAIM" help:"Claim to compare with the audiences if a JWT has no aud: client_id for Amazon Cognito. By default such a JWT is rejected."`
	OIDCClientID         string `name:"oidc-client-id" env:"CHRONIK_OIDC_CLIENT_ID" placeholder:"ID" help:"Client id of the console at the identity provider, if it differs from --oidc-audience."`
	OIDCScopes           string `name:"oidc-scopes" env:"CHRONIK_OIDC_SCOPES" placeholder:"SCOPE,..." help:"Scopes that the console requests instead of openid, profile and email. openid is always included."`
	OIDCCAFile           string `name:"oidc-ca-file" env:"CHRONIK_OIDC_CA_FILE" placeholder:"FILE" help:"CA certificates to trust for the identity provider instead of the system's."`
	OIDCTokenFile        string `name:"oidc-token-file" env:"CHRONIK_OIDC_TOKEN_FILE" placeholder:"FILE" help:"File with a bearer token for the identity provider's discovery and key endpoints, as Kubernetes requires. It is read for each request."`
	OIDCClientSecretFile string `name:"oidc-client-secret-file" env:"CHRONIK_OIDC_CLIENT_SECRET_FILE" placeholder:"FILE" help:"File with the client secret, for an identity provider that wants one when its users log in by a page."`
	OIDCUserClaim        string `name:"oidc-user-claim" env:"CHRONIK_OIDC_USER_CLAIM" default:"sub" help:"Claim with the user's name: his principal is User:oidc:NAME."`
	OIDCGroupsClaim      string `name:"oidc-groups-claim" env:"CHRONIK_OIDC_GROUPS_CLAIM" default:"groups" help:"Claim with his groups, for rules about Role:oidc:GROUP. A dot leads into an object, as in realm_access.roles."`
	OIDCAdminGroup       string `name:"oidc-admin-group" env:"CHRONIK_OIDC_ADMIN_GROUP" placeholder:"GROUP" help:"Group whose members administer the cluster."`

	AllowedHosts []string `name:"allowed-hosts" env:"CHRONIK_ALLOWED_HOSTS" placeholder:"HOST" help:"Host headers accepted besides loopback names and the listen and advertised addresses; * accepts all."`

	AllowedOrigins []string `name:"allowed-origins" env:"CHRONIK_ALLOWED_ORIGINS" placeholder:"SCHEME://HOST" help:"Origins of other web pages that may use the API (CORS). https://*.example.com matches subdomains, http://localhost:* all ports."`

	TraceURL string `name:"trace-url" env:"CHRONIK_TRACE_URL" default:"http://127.0.0.1:16686/trace/{trace_id}" help:"Where the console's links to traces lead, such as a Jaeger; {trace_id} stands for the id. Empty: no links."`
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
