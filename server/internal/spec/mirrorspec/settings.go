package mirrorspec

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// The SASL mechanisms of a source.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
	AWSIAM      = "AWS_MSK_IAM"
)

const (
	// MaxMirrors limits the mirrors of a cluster.
	MaxMirrors = 32
	// MinThrottle is the lowest throttle, in bytes per second.
	MinThrottle = 1 << 10

	maxName     = 128
	maxSources  = 32
	maxPatterns = 1000
	maxText     = 1024
	maxSecret   = 8 * maxText

	keptSecrets = " (a stored one is kept only if the address, the TLS settings and the login are unchanged)"
)

// Settings define a mirror. They are stored in the metadata.
type Settings struct {
	Source            []string          `json:"source"`
	Topics            []string          `json:"topics"`
	ExcludeTopics     []string          `json:"exclude_topics,omitempty"`
	Groups            []string          `json:"groups"` // nil selects all, and an empty list none
	Schemas           string            `json:"schemas,omitempty"`
	ACLs              bool              `json:"acls,omitempty"`
	ReplicationFactor int16             `json:"replication_factor,omitempty"`
	Configs           map[string]string `json:"configs,omitempty"`
	Throttle          int64             `json:"throttle,omitempty"`
	Adopt             bool              `json:"adopt,omitempty"`
	Standby           bool              `json:"standby,omitempty"`
	AllowPlaintext    bool              `json:"allow_plaintext,omitempty"`

	SourceTLS       bool   `json:"source_tls,omitempty"`
	SourceMechanism string `json:"source_mechanism,omitempty"`
	SourceUser      string `json:"source_user,omitempty"`
	SourcePassword  string `json:"source_password,omitempty"`
	SourceCA        string `json:"source_ca,omitempty"`
	SourceCert      string `json:"source_cert,omitempty"`
	SourceKey       string `json:"source_key,omitempty"`

	SourceTokenURL     string            `json:"source_token_url,omitempty"`
	SourceTokenScope   string            `json:"source_token_scope,omitempty"`
	SourceTokenCA      string            `json:"source_token_ca,omitempty"`
	SourceExtensions   map[string]string `json:"source_extensions,omitempty"`
	SourceSessionToken string            `json:"source_session_token,omitempty"`

	SchemasUser     string `json:"schemas_user,omitempty"`
	SchemasPassword string `json:"schemas_password,omitempty"`
	SchemasCA       string `json:"schemas_ca,omitempty"`
	SchemasCert     string `json:"schemas_cert,omitempty"`
	SchemasKey      string `json:"schemas_key,omitempty"`
}

// Credentials are those of the source or of its registry. CA, Cert and Key are PEM.
type Credentials struct{ User, Password, CA, Cert, Key string }

// SourceCredentials returns the credentials for the brokers.
func (s *Settings) SourceCredentials() Credentials {
	return Credentials{s.SourceUser, s.SourcePassword, s.SourceCA, s.SourceCert, s.SourceKey}
}

// SchemasCredentials returns the credentials for the registry.
func (s *Settings) SchemasCredentials() Credentials {
	return Credentials{s.SchemasUser, s.SchemasPassword, s.SchemasCA, s.SchemasCert, s.SchemasKey}
}

// Redacted returns the settings without passwords, tokens and private keys.
func (s Settings) Redacted() Settings {
	s.SourcePassword, s.SourceKey, s.SourceSessionToken, s.SchemasPassword, s.SchemasKey = "", "", "", "", ""
	return s
}

// Invalidf returns an ErrInvalid.
func Invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// CheckName validates the name of a mirror.
func CheckName(name string) error {
	if name == "" || name == "." || name == ".." || len(name) > maxName || strings.ContainsFunc(name, notInName) {
		return Invalidf("the name %.200q must have 1 to %d ASCII letters, digits, dots, underscores or hyphens", name, maxName)
	}
	return nil
}

func notInName(r rune) bool {
	return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r)
}

// Prepare normalizes and validates the settings of a request. old are those that they replace, or nil.
// A secret that s omits is kept only if it would be sent to the same place, with the same protection.
func (s Settings) Prepare(old *Settings) (Settings, error) {
	s.normalize()
	if err := s.normalizeStandby(); err != nil {
		return s, err
	}
	if old != nil {
		if slices.Equal(s.Source, old.Source) && s.SourceTLS == old.SourceTLS && s.SourceMechanism == old.SourceMechanism {
			s.inheritLogin(old)
		}
		if s.Schemas == old.Schemas {
			s.SchemasPassword, s.SchemasKey = s.SchemasCredentials().inherit(old.SchemasCredentials())
		}
	}
	return s, cmp.Or(s.checkSource(), s.checkLogin(), s.checkSelection(), s.checkSchemas(), s.checkConfigs(), s.CheckCredentials())
}

func (c Credentials) inherit(old Credentials) (password, key string) {
	if c.CA == old.CA && c.User == old.User {
		c.Password = cmp.Or(c.Password, old.Password)
	}
	if c.CA == old.CA && c.Cert == old.Cert {
		c.Key = cmp.Or(c.Key, old.Key)
	}
	return c.Password, c.Key
}

func (s *Settings) normalize() {
	s.Source, s.Topics, s.ExcludeTopics = splitList(s.Source), splitList(s.Topics), splitList(s.ExcludeTopics)
	for i := range s.Source {
		s.Source[i] = strings.ToLower(s.Source[i])
	}
	slices.Sort(s.Source)
	s.Source = slices.Compact(s.Source)
	if s.Groups == nil {
		s.Groups = []string{"*"}
	}
	groups := []string{}
	for _, pattern := range s.Groups { // a group's name may contain commas and spaces
		if pattern = textinput.Trim(pattern); pattern != "" {
			groups = append(groups, pattern)
		}
	}
	s.Groups = groups
	s.Schemas = strings.TrimRight(textinput.Trim(s.Schemas), "/")
	s.SourceUser, s.SchemasUser = textinput.Trim(s.SourceUser), textinput.Trim(s.SchemasUser)
	s.SourceMechanism = strings.ReplaceAll(strings.ToUpper(textinput.Trim(s.SourceMechanism)), "_", "-")
	s.SourceTokenURL, s.SourceTokenScope = textinput.Trim(s.SourceTokenURL), textinput.Trim(s.SourceTokenScope)
	switch {
	case s.SourceMechanism == "AWS-MSK-IAM":
		s.SourceMechanism = AWSIAM
	case s.SourceTokenURL != "":
		s.SourceMechanism = cmp.Or(s.SourceMechanism, OAuthBearer)
	case s.SourceUser != "":
		s.SourceMechanism = cmp.Or(s.SourceMechanism, ScramSHA512)
	}
	s.SourceTLS = s.SourceTLS || s.SourceCA != "" || s.SourceCert != ""
}

// normalizeStandby drops the settings that a standby implies, and rejects those that would make it differ from its source.
func (s *Settings) normalizeStandby() error {
	if !s.Standby {
		return nil
	}
	all := []string{"*"}
	if len(s.Topics) > 0 && !slices.Equal(s.Topics, all) || !slices.Equal(s.Groups, all) || len(s.ExcludeTopics)+len(s.Configs) > 0 {
		return Invalidf("a standby copies the whole cluster as it is: omit topics, exclude_topics, groups and configs")
	}
	s.Topics, s.ACLs = all, false
	s.Schemas, s.SchemasUser, s.SchemasPassword, s.SchemasCA, s.SchemasCert, s.SchemasKey = "", "", "", "", "", ""
	return nil
}

func splitList(list []string) []string { return textinput.Words(strings.Join(list, ",")) }

func (s *Settings) checkSource() error {
	if len(s.Source) == 0 || len(s.Source) > maxSources {
		return Invalidf("source must list 1 to %d bootstrap addresses, such as kafka1:9092", maxSources)
	}
	for _, address := range s.Source {
		if strings.Contains(address, "@") { // not quoted, because it may contain a password
			return Invalidf("source must not contain a user or password: set source_user and source_password")
		} else if strings.Contains(address, "://") {
			return Invalidf("source %.200q is a URL: write only HOST:PORT of a Kafka listener, and set source_tls for TLS", address)
		}
		host, port, err := net.SplitHostPort(address)
		if n, _ := strconv.Atoi(port); err != nil || host == "" || len(host) > maxText || n < 1 || n > 65535 {
			return Invalidf("source %.200q must have the form HOST:PORT, such as kafka1:9092", address)
		}
	}
	if s.Throttle != 0 && s.Throttle < MinThrottle {
		return Invalidf("throttle must be at least %d bytes per second, or 0 for no limit", MinThrottle)
	}
	return nil
}

func (s *Settings) checkSelection() error {
	if len(s.Topics) == 0 {
		return Invalidf(`topics must list at least one name or pattern, such as "orders*"`)
	}
	if len(s.Topics)+len(s.ExcludeTopics)+len(s.Groups) > maxPatterns {
		return Invalidf("a mirror can have at most %d names and patterns: use * to match several names", maxPatterns)
	}
	for _, pattern := range slices.Concat(s.Topics, s.ExcludeTopics) {
		if len(pattern) > 249 || strings.ContainsFunc(pattern, func(r rune) bool { return r != '*' && notInName(r) }) {
			return Invalidf("%.300q cannot match a topic: write a name in which * matches anything, not a regular expression", pattern)
		}
	}
	return nil
}

func (s *Settings) checkSchemas() error {
	c := s.SchemasCredentials()
	if s.Schemas == "" {
		if c != (Credentials{}) {
			return Invalidf("the credentials for a schema registry need schemas, its URL")
		}
		return nil
	}
	switch u, err := url.Parse(s.Schemas); { // the URL is not quoted, because it may contain a password
	case err != nil || len(s.Schemas) > maxText || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.RawQuery+u.Fragment != "":
		return Invalidf("schemas must be one URL without a query, such as http://registry:8081")
	case u.User != nil:
		return Invalidf("schemas must not contain a user or password: set schemas_user and schemas_password")
	case u.Scheme == "http" && c.CA+c.Cert != "":
		return Invalidf("schemas_ca and schemas_cert need an https URL in schemas")
	case u.Scheme == "http" && c.User != "" && !s.AllowPlaintext:
		return Invalidf("the registry's password would be sent without TLS: use an https URL, or set allow_plaintext on a trusted network")
	}
	return nil
}

func (s *Settings) checkConfigs() error {
	if s.ReplicationFactor < 0 {
		return Invalidf("replication_factor must be at least 1")
	}
	if _, set := s.Configs[topicconfig.Mirror]; set {
		return Invalidf("configs must not set %s", topicconfig.Mirror)
	}
	if err := topicconfig.Check(s.Configs, int32(s.ReplicationFactor)); err != nil {
		return Invalidf("configs: %v", err)
	}
	return nil
}

// CheckCredentials rejects incomplete credentials. A mirror has such if it was restored without its secrets.
func (s *Settings) CheckCredentials() error {
	return cmp.Or(s.checkSourceCredentials(), s.SchemasCredentials().check("schemas"))
}

func (c Credentials) check(prefix string) error {
	switch {
	case len(c.User) > maxText || len(c.Password) > maxSecret:
		return Invalidf("%[1]s_user can have at most %[2]d bytes, and %[1]s_password %[3]d", prefix, maxText, maxSecret)
	case c.User != "" && c.Password == "":
		return Invalidf("%[1]s_user needs %[1]s_password%[2]s", prefix, keptSecrets)
	case c.User == "" && c.Password != "":
		return Invalidf("%[1]s_password needs %[1]s_user", prefix)
	case c.Cert != "" && c.Key == "":
		return Invalidf("%[1]s_cert needs %[1]s_key%[2]s", prefix, keptSecrets)
	case c.Cert == "" && c.Key != "":
		return Invalidf("%[1]s_key needs %[1]s_cert", prefix)
	case strings.Contains(c.CA+c.Cert, "PRIVATE KEY"): // these fields are returned
		return Invalidf("%[1]s_ca and %[1]s_cert must not contain a private key: put it in %[1]s_key", prefix)
	}
	return nil
}
