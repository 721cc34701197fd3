package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

const (
	tokenTimeout = 7 * time.Second
	// tokenRetry spaces the requests to a failing token endpoint.
	tokenRetry = 2 * time.Second
	// maxTokenReuse limits how long a revoked token is presented. unknownLifetime applies without expires_in.
	maxTokenReuse   = 10 * time.Minute
	unknownLifetime = time.Minute
)

// loginOf returns nil if there is no login. It uses only the credentials in s, never those of the node's environment.
func loginOf(s *mirrorspec.Settings, dial Dial) (sasl.Mechanism, error) {
	switch user, password := s.SourceUser, s.SourcePassword; s.SourceMechanism {
	case mirrorspec.Plain:
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case mirrorspec.ScramSHA256:
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case mirrorspec.ScramSHA512:
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	case mirrorspec.AWSIAM:
		return aws.Auth{AccessKey: user, SecretKey: password, SessionToken: s.SourceSessionToken, UserAgent: clientID}.AsManagedStreamingIAMMechanism(), nil
	case mirrorspec.OAuthBearer:
		return bearerLogin(s, dial)
	}
	return nil, nil
}

func bearerLogin(s *mirrorspec.Settings, dial Dial) (sasl.Mechanism, error) {
	extensions := s.SourceExtensions
	if s.SourceTokenURL == "" {
		return bearer{oauth.Auth{Token: s.SourcePassword, Extensions: extensions}.AsMechanism()}, nil
	}
	config, err := tlsConfig("source_token", mirrorspec.Credentials{CA: s.SourceTokenCA})
	if err != nil {
		return nil, err
	}
	tokens := &tokenCache{client: httpClient(config, dial), config: clientcredentials.Config{
		ClientID: s.SourceUser, ClientSecret: s.SourcePassword, TokenURL: s.SourceTokenURL, Scopes: strings.Fields(s.SourceTokenScope),
	}}
	return bearer{oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := tokens.get(ctx)
		return oauth.Auth{Token: token, Extensions: extensions}, err
	})}, nil
}

// bearer reports a rejected token as a failed login. A broker sends that as a challenge (RFC 7628), which franz-go calls unexpected.
type bearer struct{ sasl.Mechanism }

func (b bearer) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	_, first, err := b.Mechanism.Authenticate(ctx, host)
	return b, first, err
}

func (bearer) Challenge(rejection []byte) (done bool, _ []byte, _ error) {
	if len(rejection) > 0 {
		return false, nil, fmt.Errorf("the source has rejected the token: %w", kerr.SaslAuthenticationFailed)
	}
	return true, nil, nil
}

// tokenCache gets tokens with OAuth's client credentials grant.
type tokenCache struct {
	client *http.Client
	config clientcredentials.Config

	mu              sync.Mutex
	token           string
	renewAt, expiry time.Time
	err             error // of the last request
}

// get renews a token after half of its lifetime, so that the other half covers an outage of the endpoint.
func (c *tokenCache) get(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !time.Now().Before(c.renewAt) {
		c.renew(ctx)
	}
	if c.err != nil && !time.Now().Before(c.expiry) {
		return "", c.err
	}
	return c.token, nil
}

func (c *tokenCache) renew(ctx context.Context) {
	limited, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, c.client), tokenTimeout)
	defer cancel()
	defer c.client.CloseIdleConnections()
	token, err := c.config.Token(limited)
	now := time.Now()
	if err != nil {
		c.err = tokenError(err)
		if ctx.Err() == nil { // A closed client says nothing about the endpoint.
			c.renewAt = now.Add(tokenRetry)
		}
		return
	}
	c.token, c.expiry, c.err = token.AccessToken, cmp.Or(token.Expiry, now.Add(unknownLifetime)), nil
	c.renewAt = now.Add(min(c.expiry.Sub(now)/2, maxTokenReuse))
}

// tokenError omits the response's body, which may repeat the secret. It wraps nothing, so that it is not taken for a broker's failure.
func tokenError(err error) error {
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := strings.TrimSpace(fmt.Sprintf("%d %.40s", rejected.Response.StatusCode, rejected.ErrorCode))
		return fmt.Errorf("source_token_url responds with %s; check the URL, the client id, the secret and the scope", status)
	}
	return errors.New("request a token from source_token_url: " + err.Error())
}
