package mirrorspec

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// The syntax of OAUTHBEARER's first message (RFC 7628).
var (
	bearerToken    = regexp.MustCompile(`^[!-~]+$`)
	extensionName  = regexp.MustCompile(`^[A-Za-z]+$`)
	extensionValue = regexp.MustCompile(`^[ -~]+$`)
)

// HasTokenLogin reports whether the settings need format.MirrorLogins.
func (s *Settings) HasTokenLogin() bool {
	return s.SourceMechanism == OAuthBearer || s.SourceMechanism == AWSIAM
}

// hasStaticToken reports whether SourcePassword is a bearer token.
func (s *Settings) hasStaticToken() bool {
	return s.SourceMechanism == OAuthBearer && s.SourceTokenURL == ""
}

func (s *Settings) checkLogin() error {
	mechanisms := []string{Plain, ScramSHA256, ScramSHA512, OAuthBearer, AWSIAM}
	switch m := s.SourceMechanism; {
	case m != "" && !slices.Contains(mechanisms, m):
		return Invalidf("source_mechanism %.40q is not supported: use one of %s", m, strings.Join(mechanisms, ", "))
	case m != OAuthBearer && (s.SourceTokenURL != "" || len(s.SourceExtensions) > 0):
		return Invalidf("source_token_url and source_extensions need the source_mechanism %s", OAuthBearer)
	case m != AWSIAM && s.SourceSessionToken != "":
		return Invalidf("source_session_token needs the source_mechanism %s", AWSIAM)
	case len(s.SourceSessionToken) > maxSecret:
		return Invalidf("source_session_token can have at most %d bytes", maxSecret)
	case s.hasStaticToken() && s.SourceUser != "":
		return Invalidf("with %s, source_user is a client id and needs source_token_url; for a fixed token, set only source_password", m)
	case m == AWSIAM && s.SourceUser == "":
		return Invalidf("%s needs an access key id in source_user, and its secret in source_password; the nodes' own credentials are never used", m)
	case s.SourceTokenURL != "" && s.SourceUser == "":
		return Invalidf("source_token_url needs a client id in source_user, and its secret in source_password")
	case m != "" && m != OAuthBearer && s.SourceUser == "":
		return Invalidf("source_mechanism needs source_user")
	case m != "" && !s.SourceTLS && !s.AllowPlaintext:
		return Invalidf("the login would be sent without TLS: set source_tls, or allow_plaintext on a trusted network")
	}
	for name, value := range s.SourceExtensions {
		if name == "auth" || !extensionName.MatchString(name) || !extensionValue.MatchString(value) {
			return Invalidf("source_extensions: %.40q needs a name of ASCII letters other than auth, and a value of printable ASCII", name)
		}
	}
	return s.checkTokenURL()
}

func (s *Settings) checkTokenURL() error {
	if s.SourceTokenURL == "" {
		if s.SourceTokenScope+s.SourceTokenCA != "" {
			return Invalidf("source_token_scope and source_token_ca need source_token_url")
		}
		return nil
	}
	switch u, err := url.Parse(s.SourceTokenURL); { // The URL is not quoted, because it may contain a secret.
	case err != nil || len(s.SourceTokenURL) > maxText || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Fragment != "":
		return Invalidf("source_token_url must be one URL, such as https://login.example.com/oauth2/token")
	case u.User != nil || u.Query().Has("client_secret"):
		return Invalidf("source_token_url must not contain credentials: set source_user and source_password")
	case u.Scheme == "http" && s.SourceTokenCA != "":
		return Invalidf("source_token_ca needs an https URL in source_token_url")
	case u.Scheme == "http" && !s.AllowPlaintext:
		return Invalidf("the client secret would be sent without TLS: use an https URL in source_token_url, or set allow_plaintext on a trusted network")
	case strings.Contains(s.SourceTokenCA, "PRIVATE KEY"): // This field is returned.
		return Invalidf("source_token_ca must not contain a private key")
	}
	return nil
}

func (s *Settings) checkSourceCredentials() error {
	c := s.SourceCredentials()
	switch {
	case !s.hasStaticToken():
	case c.Password == "":
		return Invalidf("%s needs source_token_url, or a token in source_password%s", OAuthBearer, keptSecrets)
	case len(c.Password) > maxSecret || !bearerToken.MatchString(c.Password):
		return Invalidf("source_password must be only the token, without the word Bearer or spaces, and have at most %d bytes", maxSecret)
	default:
		c.Password = "" // A token needs no user.
	}
	return c.check("source")
}

// inheritLogin keeps the omitted secrets for the same brokers.
func (s *Settings) inheritLogin(old *Settings) {
	password, key := s.SourceCredentials().inherit(old.SourceCredentials())
	s.SourceKey = key
	if s.SourcePassword != "" || password == "" || s.SourceTokenURL != old.SourceTokenURL || s.SourceTokenCA != old.SourceTokenCA {
		return
	}
	s.SourcePassword = password
	if s.SourceSessionToken == "" { // A session token is valid only with its secret.
		s.SourceSessionToken = old.SourceSessionToken
	}
}
