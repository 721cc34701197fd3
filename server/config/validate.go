package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/chroniklog/chronik/server/internal/egress/allowlist"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

// ErrInvalid marks a configuration that Validate refuses; its text names the
// flag and says what to write instead.
var ErrInvalid = errors.New("invalid configuration")

// Validate judges the whole configuration and reports every fault at once.
func (c *Config) Validate() error {
	return errors.Join(c.validateNode(), c.validateCluster(), c.validateTopics(), c.validateLimits(),
		c.validateStorage(), c.validateTLS())
}

func invalid(flag, format string, args ...any) error {
	return fmt.Errorf("%w: --%s: %s", ErrInvalid, flag, fmt.Sprintf(format, args...))
}

func (c *Config) validateNode() error {
	var faults []error
	if c.NodeID < 1 {
		faults = append(faults, invalid("node-id", "%d is not a valid node ID: use 1 or more", c.NodeID))
	}
	if strings.TrimSpace(c.DataDir) == "" {
		faults = append(faults, invalid("data-dir", "the path is empty"))
	}
	faults = append(faults, c.validateRack(),
		c.validateListeners("http", c.HTTP, c.HTTPAdvertise),
		c.validateListeners("kafka", c.Kafka, c.KafkaAdvertise),
		c.validateListen("peer", c.Peer))
	if c.Ops != "" {
		faults = append(faults, c.validateListen("ops", c.Ops))
	}
	if c.SchemaRegistry != "" {
		faults = append(faults, c.validateListen("schema-registry", c.SchemaRegistry))
	}
	faults = append(faults,
		validateAdvertise("peer-advertise", c.PeerAdvertise),
		between("shutdown-timeout", c.ShutdownTimeout, time.Millisecond, time.Hour),
		between("shutdown-delay", c.ShutdownDelay, 0, time.Hour),
		between("shutdown-hold", c.ShutdownHold, 0, 24*time.Hour))
	for _, o := range c.AllowedOrigins {
		if _, err := ParseOriginPattern(o); err != nil {
			faults = append(faults, invalid("allowed-origins", "%q %v", o, err))
		}
	}
	if _, err := allowlist.Parse(c.PushAllow); err != nil {
		faults = append(faults, invalid("push-allow", "%v", err))
	}
	if _, err := allowlist.Parse(c.MirrorAllow); err != nil {
		faults = append(faults, invalid("mirror-allow", "%v", err))
	}
	if u, err := url.Parse(c.TraceURL); c.TraceURL != "" && (err != nil || u.Host == "" ||
		u.Scheme != "http" && u.Scheme != "https" || !strings.Contains(c.TraceURL, "{trace_id}")) {
		faults = append(faults, invalid("trace-url", "%q is not an http or https URL that contains {trace_id}, such as "+
			"http://127.0.0.1:16686/trace/{trace_id}", c.TraceURL))
	}
	return errors.Join(faults...)
}

func (c *Config) validateListen(flag, address string) error {
	host, err := splitAddress(flag, address)
	if err != nil {
		return err
	}
	if !c.Insecure && c.SecretFile == "" && !Loopback(host) {
		return invalid(flag, "%s can be reached from other machines and no authentication is configured: "+
			"add --secret-file, listen on 127.0.0.1, or add --insecure (CHRONIK_INSECURE=true) to accept the risk", address)
	}
	return nil
}

// Private tells whether the node listens on addresses of this machine alone.
func (c *Config) Private() bool {
	addresses := []string{c.Peer, c.Ops, c.SchemaRegistry}
	for _, of := range []func() ([]Listener, error){c.HTTPListeners, c.KafkaListeners} {
		list, _ := of() // Validate has judged them
		for _, l := range list {
			addresses = append(addresses, l.Listen)
		}
	}
	return !slices.ContainsFunc(addresses, func(address string) bool {
		host, _, err := net.SplitHostPort(address)
		return err == nil && !Loopback(host)
	})
}

func validateAdvertise(flag, address string) error {
	if address == "" {
		return nil
	}
	host, err := splitAddress(flag, address)
	if err != nil {
		return err
	}
	if ip, err := netip.ParseAddr(host); host == "" || (err == nil && ip.IsUnspecified()) {
		return invalid(flag, "%q is not an address that others can connect to: use a host name or a specific IP address", address)
	}
	return nil
}

// splitAddress returns the host of HOST:PORT.
func splitAddress(flag, address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || strings.ContainsFunc(host, unicode.IsSpace) {
		return "", invalid(flag, "%q is not HOST:PORT, such as 127.0.0.1:8080", address)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || strings.HasPrefix(port, "+") {
		return "", invalid(flag, "port %q of %q is not a number from 0 to 65535", port, address)
	}
	return host, nil
}

// Loopback says whether host names this machine only. An empty host listens
// everywhere, so it does not.
func Loopback(host string) bool {
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

func (c *Config) validateCluster() error {
	if len(c.Peers) > 0 && c.Join != "" {
		return invalid("join", "--peers starts a new cluster and --join joins an existing one: use only one of them")
	}
	_, peersErr := c.PeerAddresses()
	var joinErr error
	if c.Join != "" {
		_, joinErr = splitAddress("join", c.Join)
	}
	_, idErr := c.ExpectedClusterID()
	return errors.Join(peersErr, joinErr, idErr)
}

// PeerAddresses parses --peers: peer addresses by node id, empty without it.
func (c *Config) PeerAddresses() (map[int32]string, error) {
	peers := make(map[int32]string, len(c.Peers))
	for _, p := range c.Peers {
		text, address, found := strings.Cut(p, "@")
		id, err := strconv.ParseInt(text, 10, 32)
		if !found || err != nil || id < 1 {
			return nil, invalid("peers", "%q is not ID@HOST:PORT, such as 1@127.0.0.1:7071", p)
		}
		if _, err := splitAddress("peers", address); err != nil {
			return nil, err
		}
		if _, twice := peers[int32(id)]; twice {
			return nil, invalid("peers", "node ID %d appears twice", id)
		}
		peers[int32(id)] = address
	}
	if _, self := peers[c.NodeID]; len(peers) > 0 && !self {
		return nil, invalid("peers", "the list must include this node (--node-id %d)", c.NodeID)
	}
	return peers, nil
}

// validateTLS finds flags that need another one. The files are the node's to read.
func (c *Config) validateTLS() error {
	var faults []error
	for _, f := range []struct{ flag, value, needs, with, why string }{
		{"tls-cert", c.TLSCert, "secret-file", c.SecretFile, "nodes use it to authenticate each other"},
		{"tls-client-ca", c.TLSClientCA, "secret-file", c.SecretFile, "nodes use it to authenticate each other"},
		{"peer-tls-ca", c.PeerTLSCA, "secret-file", c.SecretFile, "nodes authenticate with it until all have their certificates"},
		{"oidc-issuer", c.OIDCIssuer, "secret-file", c.SecretFile, "nodes use it to sign sessions"},
		{"oidc-issuer", c.OIDCIssuer, "oidc-audience", c.OIDCAudience, "otherwise JWTs for other applications would be accepted"},
		{"oidc-audience", c.OIDCAudience, "oidc-issuer", c.OIDCIssuer, "JWTs are verified against that issuer"},
		{"oidc-admin-group", c.OIDCAdminGroup, "oidc-issuer", c.OIDCIssuer, "it is a group of the identity provider"},
		{"oidc-client-secret-file", c.OIDCClientSecretFile, "oidc-issuer", c.OIDCIssuer, "it is a secret of the identity provider"},
		{"oidc-extra-audiences", c.OIDCExtraAudiences, "oidc-issuer", c.OIDCIssuer, "it is a setting of the identity provider"},
		{"oidc-audience-claim", c.OIDCAudienceClaim, "oidc-issuer", c.OIDCIssuer, "it is a setting of the identity provider"},
		{"oidc-client-id", c.OIDCClientID, "oidc-issuer", c.OIDCIssuer, "it is a setting of the identity provider"},
		{"oidc-scopes", c.OIDCScopes, "oidc-issuer", c.OIDCIssuer, "it is a setting of the identity provider"},
		{"oidc-ca-file", c.OIDCCAFile, "oidc-issuer", c.OIDCIssuer, "it is a setting of the identity provider"},
		{"oidc-token-file", c.OIDCTokenFile, "oidc-issuer", c.OIDCIssuer, "it is a setting of the identity provider"},
		{"tls-cert", c.TLSCert, "tls-key", c.TLSKey, "a certificate cannot be used without its key"},
		{"tls-key", c.TLSKey, "tls-cert", c.TLSCert, "a key cannot be used without its certificate"},
		{"peer-tls-cert", c.PeerTLSCert, "peer-tls-key", c.PeerTLSKey, "a certificate cannot be used without its key"},
		{"peer-tls-key", c.PeerTLSKey, "peer-tls-cert", c.PeerTLSCert, "a key cannot be used without its certificate"},
		{"peer-tls-cert", c.PeerTLSCert, "peer-tls-ca", c.PeerTLSCA, "other nodes' certificates must be accepted first"},
		{"peer-tls-ca", c.PeerTLSCA, "peer-tls-name", c.PeerTLSName, "otherwise any certificate from that CA " +
			"would be accepted as a node"},
		{"peer-tls-name", c.PeerTLSName, "peer-tls-ca", c.PeerTLSCA, "the name is checked in certificates from that CA"},
	} {
		if f.value != "" && f.with == "" {
			faults = append(faults, invalid(f.flag, "requires --%s: %s", f.needs, f.why))
		}
	}
	return errors.Join(append(faults, c.validateIssuer())...)
}

// validateIssuer refuses an identity provider whose keys others could replace on
// the way.
func (c *Config) validateIssuer() error {
	if c.OIDCIssuer == "" {
		return nil
	}
	u, err := url.Parse(c.OIDCIssuer)
	if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" ||
		u.Scheme != "https" && (u.Scheme != "http" || !Loopback(u.Hostname())) {
		return invalid("oidc-issuer", "use https://HOST[/PATH], as in the iss claim of the JWTs; http is allowed only on loopback")
	}
	if c.OIDCTokenFile != "" && u.Scheme != "https" {
		return invalid("oidc-token-file", "the token is sent only over TLS, so --oidc-issuer must begin with https://")
	}
	return nil
}

func (c *Config) validateTopics() error {
	return errors.Join(
		between("default-partitions", int(c.DefaultPartitions), 1, c.MaxPartitions),
		between("default-replication-factor", c.DefaultReplicationFactor, 0, 16),
		between("min-insync-replicas", c.MinInsyncReplicas, 0, 16),
		c.validateSessionTimeouts())
}

// validateSessionTimeouts takes zero for the default: a Config made in Go may leave them unset.
func (c *Config) validateSessionTimeouts() error {
	const most = math.MaxInt32 * time.Millisecond // the protocol's limit
	shortest, longest := cmp.Or(c.GroupMinSessionTimeout, 6*time.Second), cmp.Or(c.GroupMaxSessionTimeout, 30*time.Minute)
	err := errors.Join(between("group-min-session-timeout", shortest, time.Millisecond, most),
		between("group-max-session-timeout", longest, time.Millisecond, most),
		between("group-offset-retention", cmp.Or(c.GroupOffsetRetention, time.Minute), time.Minute, 100*365*24*time.Hour))
	if err == nil && shortest > longest {
		return invalid("group-min-session-timeout", "%s is more than --group-max-session-timeout %s", shortest, longest)
	}
	return err
}

func (c *Config) validateLimits() error {
	faults := []error{
		between("max-record-bytes", c.MaxRecordBytes, 1, 512<<20),
		between("max-batch-bytes", c.MaxBatchBytes, 1<<10, 1<<30),
		between("max-batch-records", c.MaxBatchRecords, 1, 1_000_000),
		orOpen("memory-limit", c.MemoryLimit, 64<<20, 1<<50),
		orOpen("max-in-flight-bytes", c.MaxInFlightBytes, leastSize, 1<<40),
		orOpen("client-state-bytes", c.ClientStateBytes, 64<<10, mostClientState),
		between("body-timeout", c.BodyTimeout, time.Millisecond, 24*time.Hour),
		between("lines-timeout", c.LinesTimeout, time.Millisecond, 365*24*time.Hour),
		between("max-connections", c.MaxConnections, 1, 1_000_000),
		between("max-partitions", c.MaxPartitions, 1, 1_000_000),
	}
	if c.MaxBatchBytes < c.MaxRecordBytes {
		faults = append(faults, invalid("max-batch-bytes", "%s is less than the maximum record size (--max-record-bytes %s)",
			c.MaxBatchBytes, c.MaxRecordBytes))
	}
	if c.MaxInFlightBytes != 0 && c.MaxInFlightBytes < c.MaxBatchBytes {
		faults = append(faults, invalid("max-in-flight-bytes", "%s is less than the maximum batch size (--max-batch-bytes %s)",
			c.MaxInFlightBytes, c.MaxBatchBytes))
	}
	return errors.Join(faults...)
}

func (c *Config) validateObjectStore() error {
	const day = 24 * time.Hour
	faults := []error{
		between("object-store-upload-interval", c.ObjectStoreUploadInterval, 100*time.Millisecond, day),
		orOpen("object-store-object-bytes", c.ObjectStoreObjectBytes, 1<<10, 1<<30),
		orOpen("object-store-read-bytes", c.ObjectStoreReadBytes, 1<<20, 1<<40),
		orOpen("object-store-bandwidth", c.ObjectStoreBandwidth, 64<<10, 1<<40),
		orOpen("restore-point-verify-bandwidth", c.RestorePointVerifyBandwidth, 1<<20, 1<<40),
		between("restore-point-retention", c.RestorePointRetention, 100*time.Millisecond, 3660*day),
	}
	if _, err := storeurl.Parse(c.ObjectStore); err != nil {
		faults = append(faults, invalid("object-store", "%v", err))
	}
	if c.RestorePointVerifyInterval != 0 {
		faults = append(faults, between("restore-point-verify-interval", c.RestorePointVerifyInterval, 100*time.Millisecond, 366*day))
	}
	if c.RestorePointInterval != 0 {
		faults = append(faults, between("restore-point-interval", c.RestorePointInterval, 100*time.Millisecond, 7*day))
	}
	return errors.Join(faults...)
}

func (c *Config) validateStorage() error {
	faults := []error{
		orOpen("tail-cache-bytes", c.TailCacheBytes, leastSize, 1<<40),
		between("commit-depth", c.CommitDepth, 0, 8),
		between("journal-bytes", c.JournalBytes, 1<<20, 4<<30),
		orOpen("max-unwritten-bytes", c.MaxUnwrittenBytes, leastSize, 1<<40),
		orOpen("compaction-bytes", c.CompactionBytes, leastSize, 1<<40),
		orOpen("idempotency-bytes", c.IdempotencyBytes, leastSize, 1<<40),
		between("max-open-files", c.MaxOpenFiles, 16, 1_000_000),
		between("retention-check-interval", c.RetentionCheckInterval, 10*time.Millisecond, 24*time.Hour),
	}
	if c.ObjectStore != "" {
		faults = append(faults, c.validateObjectStore())
	}
	if c.MaxUnwrittenBytes != 0 && c.MaxUnwrittenBytes < c.MaxBatchBytes {
		faults = append(faults, invalid("max-unwritten-bytes", "%s is less than the maximum batch size (--max-batch-bytes %s)",
			c.MaxUnwrittenBytes, c.MaxBatchBytes))
	}
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, c.LogLevel) {
		faults = append(faults, invalid("log-level", "%q is not one of debug, info, warn, error", c.LogLevel))
	}
	if !slices.Contains([]string{"text", "json"}, c.LogFormat) {
		faults = append(faults, invalid("log-format", "%q is not one of text, json", c.LogFormat))
	}
	return errors.Join(faults...)
}

// orOpen is between for a size that Fit chooses when it is 0.
func orOpen(flag string, value, low, high Bytes) error {
	if value == 0 {
		return nil
	}
	return between(flag, value, low, high)
}

// between checks low ≤ value ≤ high; both bounds are part of the message.
func between[T interface {
	~int | ~int16 | ~int32 | ~int64
}](flag string, value, low, high T) error {
	if value < low || value > high {
		return invalid(flag, "%v is out of range: use %v to %v", value, low, high)
	}
	return nil
}
