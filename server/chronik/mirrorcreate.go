package main

import (
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// MirrorCreateCmd creates one mirror or replaces its settings.
type MirrorCreateCmd struct {
	Remote            `embed:""`
	Name              string        `arg:"" name:"mirror" help:"Name of the mirror."`
	Source            patterns      `name:"source" required:"" placeholder:"HOST:PORT,..." help:"Kafka bootstrap addresses of the source. The nodes must allow its brokers with --mirror-allow."`
	Topics            patterns      `name:"topic" short:"t" placeholder:"PATTERN,..." help:"Topics to copy, in which * matches anything. Required without --standby."`
	Standby           bool          `name:"standby" help:"Copy a whole Chronik cluster into this empty one, with its users, queues and schedules."`
	ExcludeTopics     patterns      `name:"exclude-topic" placeholder:"PATTERN,..." help:"Topics to omit."`
	Groups            patterns      `name:"group" placeholder:"PATTERN,..." help:"Consumer groups whose offsets are copied, or '' for none. Default: all."`
	Schemas           string        `name:"schemas" placeholder:"URL" help:"Import the schemas of this registry with their ids."`
	ACLs              bool          `name:"acls" help:"Copy the ACLs of the mirrored topics and groups."`
	ReplicationFactor replicas      `name:"replication-factor" short:"R" placeholder:"N" help:"Number of local replicas."`
	Config            topicSettings `name:"config" short:"c" placeholder:"NAME=VALUE" help:"Override a topic config of the source, such as retention.ms=7d. Repeatable."`
	Throttle          config.Bytes  `name:"throttle" placeholder:"BYTES" help:"Limit the bytes per second that are copied or verified, such as 20MiB. 0 means no limit."`
	Adopt             bool          `name:"adopt" help:"Continue existing local topics that match the source, as in a failback."`
	Replace           bool          `name:"replace" xor:"exists" help:"If the mirror exists, replace its settings."`
	IfNotExists       bool          `name:"if-not-exists" xor:"exists" help:"Succeed if the mirror already exists, and leave it unchanged."`
	AllowPlaintext    bool          `name:"allow-plaintext" help:"Allow credentials to be sent without TLS."`
	SourceTLS         bool          `name:"source-tls" help:"Connect to the brokers with TLS. --source-ca and --source-cert imply it."`
	SourceMechanism   string        `name:"source-mechanism" placeholder:"NAME" help:"SASL mechanism: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM. Default: SCRAM-SHA-512."`
	SourceLogin       MirrorLogin   `embed:"" prefix:"source-" set:"peer=the brokers"`
	SourceTokens      MirrorTokens  `embed:"" prefix:"source-"`
	SchemasLogin      MirrorLogin   `embed:"" prefix:"schemas-" set:"peer=the registry"`
}

// Help shows examples.
func (MirrorCreateCmd) Help() string {
	return `Tests the connection, and then copies the matching topics, including later ones, into read-only
topics with the same names and offsets. The command sends the contents of the credential files,
and the cluster stores them.

With --replace, omitted flags get their defaults. An omitted password or key is kept if the
address, the TLS settings and the login are unchanged.

With OAUTHBEARER, the password file has a fixed token. With --source-token-url, the user and the
password are a client id and its secret. With AWS_MSK_IAM, they are an access key id and its secret.

Examples:

    chronik mirror create old --source kafka1:9092 --topic 'orders*' --schemas http://registry:8081
    chronik mirror create dr --source primary1:9092 --standby
    chronik mirror create eu --source eu1:9093 -t '*' --source-tls --source-user mirror --source-password-file pw.txt
    chronik mirror create old --source kafka1:9092 --topic 'orders*' --throttle 20MiB --replace`
}

// Run reads the credentials and sends the settings.
func (c MirrorCreateCmd) Run(ctx context.Context, streams Streams) error {
	if err := mirrorspec.CheckName(c.Name); err != nil {
		return usageError{err}
	}
	if c.Topics == nil && !c.Standby {
		return usagef("missing flags: --topic=PATTERN,... or --standby")
	}
	s, err := c.settings(streams)
	if err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if s.SourcePassword+s.SourceKey+s.SourceSessionToken+s.SchemasPassword+s.SchemasKey != "" && !c.AllowPlaintext {
		for _, at := range append(textinput.List(c.Server), api.Server()) {
			if plain := strings.HasPrefix(at, "http://") || strings.HasPrefix(api.Server(), "http://"); plain && !local(at) {
				return usagef("the credentials would be sent to the node without TLS: use https:// in --server, " +
					"or add --allow-plaintext on a trusted network")
			}
		}
	}
	put, result := api.CreateMirror, "created"
	if c.Replace {
		put, result = api.PutMirror, "configured"
	}
	m, err := put(ctx, c.Name, s)
	if isCode(err, "mirror_exists") {
		if !c.IfNotExists {
			return fmt.Errorf("mirror %s already exists: add --replace to change it, or --if-not-exists", c.Name)
		}
		m, err = api.Mirror(ctx, c.Name)
		result = "already exists"
	}
	if err != nil {
		return err
	}
	if !c.JSON() {
		for _, warning := range m.Warnings {
			fmt.Fprintln(streams.Err, "warning:", printable(warning))
		}
	}
	if m.TopicCount == 0 && !c.Standby && !c.JSON() {
		fmt.Fprintln(streams.Err, "warning: no topic of the source matches yet; patterns are names in which only * is special")
	}
	return MirrorSelection{Name: c.Name}.report(streams, c.JSON(), &m, result+"; to see its progress, run: chronik mirror describe "+c.Name)
}

func (c *MirrorCreateCmd) settings(streams Streams) (client.MirrorSettings, error) {
	if c.SourceLogin.PasswordFile == "-" && c.SchemasLogin.PasswordFile == "-" {
		return client.MirrorSettings{}, usagef("only one password can be read from stdin")
	}
	source, sourceErr := c.SourceLogin.read("--source-", streams)
	schemas, schemasErr := c.SchemasLogin.read("--schemas-", streams)
	tokens := &c.SourceTokens
	tokenCA, sessionToken, tokensErr := tokens.read(streams)
	return client.MirrorSettings{
		Source: c.Source, Topics: c.Topics, ExcludeTopics: c.ExcludeTopics, Groups: c.Groups, Schemas: c.Schemas, ACLs: c.ACLs,
		ReplicationFactor: int16(c.ReplicationFactor), Configs: c.Config, Throttle: int64(c.Throttle), Adopt: c.Adopt, Standby: c.Standby,
		AllowPlaintext: c.AllowPlaintext, SourceTLS: c.SourceTLS, SourceMechanism: c.SourceMechanism,

		SourceUser: source.User, SourcePassword: source.Password, SourceCA: source.CA, SourceCert: source.Cert, SourceKey: source.Key,
		SchemasUser: schemas.User, SchemasPassword: schemas.Password, SchemasCA: schemas.CA, SchemasCert: schemas.Cert, SchemasKey: schemas.Key,

		SourceTokenURL: tokens.URL, SourceTokenScope: tokens.Scope, SourceTokenCA: tokenCA, SourceExtensions: tokens.Extensions, SourceSessionToken: sessionToken,
	}, cmp.Or(sourceErr, schemasErr, tokensErr)
}

// MirrorTokens has the flags of OAUTHBEARER and AWS_MSK_IAM.
type MirrorTokens struct {
	URL         string            `name:"token-url" placeholder:"URL" help:"OAuth endpoint that issues tokens for the brokers. Implies OAUTHBEARER. The nodes must allow it with --mirror-allow."`
	Scope       string            `name:"token-scope" placeholder:"SCOPES" help:"Scopes to request from the token endpoint, separated by spaces."`
	CA          string            `name:"token-ca" placeholder:"FILE" help:"CA certificates for verifying the token endpoint. Default: the system CAs of the nodes."`
	Extensions  map[string]string `name:"extension" mapsep:"," placeholder:"NAME=VALUE" help:"SASL extension for OAUTHBEARER. Repeatable."`
	SessionFile string            `name:"session-token-file" placeholder:"FILE" help:"File containing the session token of temporary credentials for AWS_MSK_IAM."`
}

// read returns the contents of the files.
func (t *MirrorTokens) read(streams Streams) (ca, sessionToken string, err error) {
	ca, err = readBlocks(streams.Err, "--source-token-ca", t.CA, "CERTIFICATE")
	if err == nil && t.SessionFile != "" {
		sessionToken, err = readSecret("--source-session-token-file", t.SessionFile)
	}
	return ca, sessionToken, err
}

// MirrorLogin has the credential flags of the source or of its registry.
type MirrorLogin struct {
	User         string `name:"user" placeholder:"NAME" help:"User name for ${peer}."`
	PasswordFile string `name:"password-file" placeholder:"FILE" help:"File containing the password for ${peer}. Use - for stdin."`
	CA           string `name:"ca" placeholder:"FILE" help:"CA certificates for verifying ${peer}. Default: the system CAs of the nodes."`
	Cert         string `name:"cert" placeholder:"FILE" help:"Client certificate for ${peer}."`
	Key          string `name:"key" placeholder:"FILE" help:"Private key of the client certificate for ${peer}."`
}

// read returns the contents of the files. prefix is that of the flags.
func (l *MirrorLogin) read(prefix string, streams Streams) (c mirrorspec.Credentials, err error) {
	if c.User = l.User; l.PasswordFile == "-" {
		if c.Password, err = readLine(streams.In); err != nil {
			err = fmt.Errorf("%spassword-file: stdin: %w", prefix, err)
		}
	} else if l.PasswordFile != "" {
		c.Password, err = readSecret(prefix+"password-file", l.PasswordFile)
	}
	if err == nil {
		c.CA, err = readBlocks(streams.Err, prefix+"ca", l.CA, "CERTIFICATE")
	}
	if err == nil {
		c.Cert, err = readBlocks(streams.Err, prefix+"cert", l.Cert, "CERTIFICATE")
	}
	if err == nil {
		c.Key, err = readBlocks(streams.Err, prefix+"key", l.Key, "PRIVATE KEY")
	}
	return c, err
}

// readBlocks returns only the PEM blocks of one kind, because a file of certificates may also
// have a private key, which must not be sent with them. An empty name has no blocks.
func readBlocks(warnings io.Writer, flag, name, kind string) (string, error) {
	if name == "" {
		return "", nil
	}
	text, err := readPEM(warnings, name)
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	var blocks []byte
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		if !strings.HasSuffix(b.Type, kind) {
			continue
		}
		if strings.Contains(b.Type+b.Headers["Proc-Type"], "ENCRYPTED") {
			return "", fmt.Errorf("%s: %s is encrypted: decrypt it with: openssl pkey -in %s", flag, name, shellWord(name))
		}
		blocks = append(blocks, pem.EncodeToMemory(b)...)
	}
	if blocks == nil {
		return "", fmt.Errorf("%s: %s contains no %s in PEM format: convert a JKS, PKCS #12 or DER file first", flag, name, strings.ToLower(kind))
	}
	return string(blocks), nil
}

// patterns is a repeatable list with commas, in which \, is a comma. It is nil only if the flag is not given.
type patterns []string

// Decode is called by kong.
func (p *patterns) Decode(ctx *kong.DecodeContext) error {
	var text string
	if err := ctx.Scan.PopValueInto("list", &text); err != nil {
		return err
	}
	if *p == nil {
		*p = patterns{}
	}
	for _, item := range kong.SplitEscaped(strings.ReplaceAll(text, "\n", ","), ',') {
		if item = textinput.Trim(item); item != "" {
			*p = append(*p, item)
		}
	}
	return nil
}
