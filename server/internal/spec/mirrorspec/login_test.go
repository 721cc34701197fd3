package mirrorspec

import (
	"strings"
	"testing"
)

const (
	fixedToken  = `"source_tls":true,"source_mechanism":"oauthbearer"`
	oauthClient = `"source_tls":true,"source_token_url":"https://a.test","source_user":"u"`
	accessKey   = `"source_tls":true,"source_mechanism":"aws_msk_iam","source_user":"u"`
)

func TestInvalidTokenLogins(t *testing.T) {
	for fields, want := range map[string]string{
		fixedToken: "a token in source_password",
		fixedToken + `,"source_password":"Bearer SECRET"`:  "only the token",
		fixedToken + `,"source_tls":false`:                 "without TLS",
		fixedToken + `,"source_user":"u"`:                  "needs source_token_url",
		fixedToken + `,"source_token_scope":"s"`:           "need source_token_url",
		fixedToken + `,"source_extensions":{"a":"\u0001"}`: "printable",
		fixedToken + `,"source_session_token":"SECRET"`:    AWSIAM,
		oauthClient: "needs source_password",
		oauthClient + `,"source_token_url":"http://a.test"`:           "without TLS",
		oauthClient + `,"source_token_url":"https://u:SECRET@a.test"`: "must not contain",
		oauthClient + `,"source_mechanism":"PLAIN"`:                   OAuthBearer,
		accessKey + `,"source_user":""`:                               "never used",
	} {
		if _, err := settings(t, fields).Prepare(nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func TestTokenSecretsStayWithTheirDestination(t *testing.T) {
	const password, session = `,"source_password":"p"`, `,"source_password":"p","source_session_token":"s"`
	for _, c := range []struct{ login, secrets, change, want string }{
		{fixedToken, password, "", "p"},
		{fixedToken, password, "," + oauthClient, ""},
		{oauthClient, password, `,"source_token_scope":"s"`, "p"},
		{oauthClient, password, `,"source_token_url":"https://b.test"`, ""},
		{oauthClient, password, `,"source_token_ca":"other"`, ""},
		{oauthClient, password, `,"source":["other:1"]`, ""},
		{accessKey, session, "", "ps"},
		{accessKey, session, `,"source_password":"q"`, "q"},
		{accessKey, session, `,"source_ca":"other"`, ""},
	} {
		old, err := settings(t, c.login+c.secrets).Prepare(nil)
		if shown := old.Redacted(); err != nil || shown.SourceSessionToken != "" || shown.CheckCredentials() == nil {
			t.Fatalf("%+v: %v", shown, err)
		}
		s, err := settings(t, c.login+c.change).Prepare(&old)
		if got := s.SourcePassword + s.SourceSessionToken; got != c.want || (err != nil) != (got == "") {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}
