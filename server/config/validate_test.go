package config

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestValidateRefuses(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"node id":             {func(c *Config) { c.NodeID = 0 }, "--node-id: 0 is not a valid node ID"},
		"origin":              {func(c *Config) { c.AllowedOrigins = []string{"console"} }, "--allowed-origins"},
		"trace script":        {func(c *Config) { c.TraceURL = "javascript:alert({trace_id})" }, "--trace-url"},
		"trace without id":    {func(c *Config) { c.TraceURL = "http://jaeger/trace/" }, "--trace-url"},
		"no data dir":         {func(c *Config) { c.DataDir = " " }, "--data-dir"},
		"no port":             {func(c *Config) { c.HTTP = "127.0.0.1" }, "not HOST:PORT"},
		"bad port":            {func(c *Config) { c.HTTP = "127.0.0.1:65536" }, "port \"65536\""},
		"named port":          {func(c *Config) { c.HTTP = "127.0.0.1:http" }, "port \"http\""},
		"everywhere":          {func(c *Config) { c.HTTP = ":8080" }, "--insecure"},
		"any address":         {func(c *Config) { c.HTTP = "0.0.0.0:8080" }, "--insecure"},
		"public registry":     {func(c *Config) { c.SchemaRegistry = "10.0.0.1:1" }, "--schema-registry"},
		"ops beyond loopback": {func(c *Config) { c.Ops = "10.0.0.1:1" }, "--ops"},
		"advertise wildcard":  {func(c *Config) { c.HTTPAdvertise = "0.0.0.0:1" }, "use a host name"},
		"advertise no host":   {func(c *Config) { c.PeerAdvertise = ":1" }, "use a host name"},
		"peers and join":      {func(c *Config) { c.Peers, c.Join = []string{"1@a:1"}, "b:1" }, "use only one of them"},
		"peer syntax":         {func(c *Config) { c.Peers = []string{"a:1"} }, "not ID@HOST:PORT"},
		"peer twice":          {func(c *Config) { c.Peers = []string{"1@a:1", "1@b:1"} }, "twice"},
		"peers without self":  {func(c *Config) { c.Peers = []string{"2@a:1"} }, "include this node"},
		"join syntax":         {func(c *Config) { c.Join = "a" }, "--join"},
		"sessions reversed":   {func(c *Config) { c.GroupMinSessionTimeout = time.Hour }, "more than --group-max-session-timeout 30m"},
		"negative session":    {func(c *Config) { c.GroupMaxSessionTimeout = -time.Second }, "--group-max-session-timeout: -1s is out of range"},
		"tiny retention":      {func(c *Config) { c.GroupOffsetRetention = time.Second }, "--group-offset-retention: 1s is out of range"},
		"no partitions":       {func(c *Config) { c.DefaultPartitions = 0 }, "use 1 to"},
		"negative factor":     {func(c *Config) { c.DefaultReplicationFactor = -1 }, "out of range"},
		"record over batch":   {func(c *Config) { c.MaxRecordBytes = 20 << 20 }, "less than the maximum record size"},
		"batch over memory":   {func(c *Config) { c.MaxInFlightBytes = 1 << 20 }, "less than the maximum batch size"},
		"batch over journal":  {func(c *Config) { c.MaxUnwrittenBytes = 1 << 20 }, "--max-unwritten-bytes"},
		"no time":             {func(c *Config) { c.RetentionCheckInterval = 0 }, "--retention-check-interval"},
		"no shutdown":         {func(c *Config) { c.ShutdownTimeout = -time.Second }, "--shutdown-timeout"},
		"TLS without secret":  {func(c *Config) { c.TLSClientCA = "ca" }, "--tls-client-ca: requires --secret-file"},
		"certificate alone":   {func(c *Config) { c.SecretFile, c.TLSCert = "s", "c" }, "--tls-cert: requires --tls-key"},
		"key alone":           {func(c *Config) { c.SecretFile, c.PeerTLSKey = "s", "k" }, "--peer-tls-key: requires --peer-tls-cert"},
		"peers of no CA":      {func(c *Config) { c.SecretFile, c.PeerTLSCert, c.PeerTLSKey = "s", "c", "k" }, "requires --peer-tls-ca"},
		"peers of every name": {func(c *Config) { c.SecretFile, c.PeerTLSCA = "s", "ca" }, "--peer-tls-ca: requires --peer-tls-name"},
		"issuer alone":        {func(c *Config) { c.SecretFile, c.OIDCIssuer = "s", "https://id" }, "--oidc-issuer: requires --oidc-audience"},
		"issuer, no secret":   {func(c *Config) { c.OIDCIssuer, c.OIDCAudience = "https://id", "a" }, "--oidc-issuer: requires --secret-file"},
		"audience alone":      {func(c *Config) { c.OIDCAudience = "a" }, "--oidc-audience: requires --oidc-issuer"},
		"client secret alone": {func(c *Config) { c.OIDCClientSecretFile = "a" }, "--oidc-client-secret-file: requires --oidc-issuer"},
		"client id alone":     {func(c *Config) { c.OIDCClientID = "a" }, "--oidc-client-id: requires --oidc-issuer"},
		"token without TLS": {
			func(c *Config) {
				c.SecretFile, c.OIDCIssuer, c.OIDCAudience, c.OIDCTokenFile = "s", "http://localhost", "a", "t"
			},
			"--oidc-token-file: the token is sent only over TLS",
		},
		"group alone":       {func(c *Config) { c.OIDCAdminGroup = "a" }, "--oidc-admin-group: requires --oidc-issuer"},
		"plaintext issuer":  {func(c *Config) { c.SecretFile, c.OIDCAudience, c.OIDCIssuer = "s", "a", "http://id" }, "use https"},
		"issuer with query": {func(c *Config) { c.SecretFile, c.OIDCAudience, c.OIDCIssuer = "s", "a", "https://id?a" }, "use https"},
		"log level":         {func(c *Config) { c.LogLevel = "loud" }, "not one of debug"},
		"log format":        {func(c *Config) { c.LogFormat = "" }, "not one of text"},
	} {
		t.Run(name, func(t *testing.T) {
			c := Default()
			tc.change(&c)
			err := c.Validate()
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

func TestValidateAccepts(t *testing.T) {
	c := Default()
	c.HTTP, c.Ops, c.Insecure = "0.0.0.0:8080", "[::1]:0", true
	c.HTTPAdvertise = "logs.example.com:80"
	c.AllowedOrigins = []string{"https://console.example.com:8443"}
	c.SecretFile, c.TLSCert, c.TLSKey, c.TLSClientCA = "s", "c", "k", "ca"
	c.PeerTLSCert, c.PeerTLSKey, c.PeerTLSCA, c.PeerTLSName = "c", "k", "ca", "node.example.com"
	c.OIDCIssuer, c.OIDCAudience = "http://127.0.0.1:5556/dex", "chronik"
	c.Peers = []string{"1@127.0.0.1:7071", "2@127.0.0.1:7072"}
	if err := c.Validate(); err != nil {
		t.Error(err)
	}
	peers, err := c.PeerAddresses()
	if err != nil || peers[2] != "127.0.0.1:7072" || len(peers) != 2 {
		t.Errorf("%v, %v", peers, err)
	}
}

func TestValidateReportsEveryFault(t *testing.T) {
	c := Default()
	c.NodeID, c.LogLevel = -1, "x"
	if err := c.Validate(); strings.Count(err.Error(), ErrInvalid.Error()) != 2 {
		t.Errorf("got %v", err)
	}
}

func TestLoopback(t *testing.T) {
	for host, want := range map[string]bool{
		"127.0.0.1": true, "::1": true, "localhost": true, "LOCALHOST": true, "127.8.8.8": true,
		"": false, "0.0.0.0": false, "::": false, "example.com": false,
	} {
		if Loopback(host) != want {
			t.Errorf("Loopback(%q) = %v", host, !want)
		}
	}
}
