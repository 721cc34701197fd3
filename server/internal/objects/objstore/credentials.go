package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

const (
	maxCredentialsFile = 1 << 20
	instanceTimeout    = 5 * time.Second
	// refreshPause follows a failed refresh of valid keys, because all requests wait during an attempt.
	refreshPause = 30 * time.Second
	// maxQuoted limits the characters of a response that an error repeats.
	maxQuoted = 300
)

// provider gets credentials from the URL's one source. The client's own file provider is not
// used, because a profile can make it run a program or contact an SSO portal.
type provider struct {
	url      storeurl.URL
	instance *credentials.IAM // nil for other sources
	now      func() time.Time
	log      *slog.Logger

	mu                sync.Mutex
	current, previous credentials.Value
	retryAt           time.Time // zero unless the last refresh of the instance's keys has failed
}

func newProvider(u storeurl.URL, transport http.RoundTripper) (*provider, error) {
	p := &provider{url: u, now: time.Now, log: slog.New(slog.DiscardHandler)}
	if u.Credentials == storeurl.Instance {
		p.instance = &credentials.IAM{Region: u.Region, Client: &http.Client{
			Transport: transport, Timeout: instanceTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}}
		return p, nil
	}
	var err error
	p.current, err = p.load(nil)
	return p, err
}

// String names the source for errors.
func (p *provider) String() string {
	switch p.url.Credentials {
	case storeurl.File:
		return "the credentials in " + p.url.CredentialsFile
	case storeurl.Instance:
		return "the role of this instance or pod"
	}
	return "the AWS_* environment variables"
}

// IsExpired makes every request read the file again, so that a rotation needs no restart.
func (p *provider) IsExpired() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.retryAt.IsZero() {
		return !p.now().Before(p.retryAt) || !p.now().Before(p.current.Expiration)
	}
	return p.url.Credentials == storeurl.File || p.instance != nil && p.instance.IsExpired()
}

func (p *provider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

func (p *provider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := p.load(cc)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && p.instance != nil {
		// A refresh starts well before the keys expire.
		p.retryAt = p.now().Add(refreshPause)
		if p.now().Before(p.current.Expiration) {
			p.log.Warn("the object store's credentials were not refreshed", "valid_until", p.current.Expiration, "error", err)
			return p.current, nil
		}
	}
	if err != nil {
		return v, fmt.Errorf("%w: %v", ErrUnavailable, err) // a file may be in the middle of a rotation
	}
	p.retryAt = time.Time{}
	if v != p.current {
		p.previous, p.current = p.current, v
	}
	return v, nil
}

func (p *provider) load(cc *credentials.CredContext) (v credentials.Value, err error) {
	switch p.url.Credentials {
	case storeurl.Env:
		if v, err = staticKeys(os.Getenv); err != nil {
			err = fmt.Errorf("credentials=env: %w", err)
		}
	case storeurl.File:
		if v, err = readCredentials(p.url.CredentialsFile); err != nil {
			err = fmt.Errorf("credentials=file:%s: %w", p.url.CredentialsFile, err)
		}
	case storeurl.Instance:
		if v, err = p.instance.RetrieveWithCredContext(cc); err != nil || v.AccessKeyID == "" {
			err = fmt.Errorf("credentials=instance: %s: check %s, or use another source", p.instanceCause(err), p)
		}
	}
	return v, err
}

// instanceCause says why the credentials service gave no key. Its response may repeat the token of the request.
func (p *provider) instanceCause(err error) string {
	cause := "the credentials service returned no key"
	if e, ok := errors.AsType[*url.Error](err); ok {
		cause = e.Err.Error()
	} else if e, ok := errors.AsType[credentials.ErrorResponse](err); ok {
		cause = fmt.Sprintf("AWS STS responded with %s (%s)", e.STSError.Code, e.STSError.Message)
	} else if err != nil {
		cause += ": " + err.Error()
	}
	tokens := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN")
	for _, variable := range []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"} {
		token, _ := os.ReadFile(os.Getenv(variable)) // a token that cannot be read was not sent
		tokens += " " + string(token)
	}
	return p.redactWith(cause, tokens)
}

func staticKeys(lookup func(name string) string) (credentials.Value, error) {
	var values [3]string
	for i, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
		switch values[i] = textinput.Trim(lookup(name)); {
		case values[i] == "" && name != "AWS_SESSION_TOKEN":
			return credentials.Value{}, fmt.Errorf("%s is not set", name)
		case strings.ContainsFunc(values[i], unicode.IsControl):
			return credentials.Value{}, fmt.Errorf("%s contains a line break or another control character", name)
		}
	}
	return credentials.Value{
		AccessKeyID: values[0], SecretAccessKey: values[1], SessionToken: values[2], SignerType: credentials.SignatureV4,
	}, nil
}

func readCredentials(name string) (v credentials.Value, err error) {
	if rest, ok := strings.CutPrefix(name, "~/"); ok { // a shell does not expand it inside a URL
		home, err := os.UserHomeDir()
		if err != nil {
			return v, err
		}
		name = filepath.Join(home, rest)
	}
	switch info, err := os.Stat(name); {
	case err != nil:
		return v, err
	case !info.Mode().IsRegular() || info.Size() > maxCredentialsFile:
		return v, errors.New("expected a regular file of at most 1 MiB")
	case info.Mode().Perm()&0o006 != 0:
		return v, fmt.Errorf("every user on this machine can read or change the file (mode %04o); run chmod 600 on it "+
			"(in Kubernetes, set defaultMode: 0440 on the Secret's volume)", info.Mode().Perm())
	}
	f, err := os.Open(name)
	if err != nil {
		return v, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxCredentialsFile))
	if err != nil {
		return v, err
	}
	return parseCredentials(text, cmp.Or(textinput.Trim(os.Getenv("AWS_PROFILE")), "default"))
}

// parseCredentials reads an AWS credentials file, or an environment file, which has no profiles.
func parseCredentials(text []byte, profile string) (v credentials.Value, err error) {
	if text, err = textinput.UTF8(text); err != nil {
		return v, err
	}
	clean := strings.NewReplacer("\r", "\n", textinput.BOM, "").Replace(string(text))
	file, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true, SpaceBeforeInlineComment: true, IgnoreContinuation: true}, []byte(clean))
	if err != nil { // it quotes the line
		return v, errors.New("expected the lines aws_access_key_id = ID and aws_secret_access_key = KEY")
	}
	sections := file.Sections() // the first has the lines before any profile
	i := 1 + slices.IndexFunc(sections[1:], func(s *ini.Section) bool {
		return strings.TrimPrefix(strings.TrimSpace(s.Name()), "profile ") == profile
	})
	if i == 0 && len(sections) > 1 {
		return v, fmt.Errorf("the file has no profile [%s]: select one with AWS_PROFILE", profile)
	}
	keys := sections[i].KeysHash()
	return staticKeys(func(name string) string {
		name = strings.ToLower(name)
		return cmp.Or(keys[name], keys["export "+name])
	})
}

// redact makes text from the store safe to print. It drops each word that has a piece of a
// credential, because the whole may have been escaped or truncated.
func (p *provider) redact(text string) string { return p.redactWith(text, "") }

// redactWith is redact with further secrets, which are separated by spaces.
func (p *provider) redactWith(text, secrets string) string {
	const piece = 12
	p.mu.Lock()
	defer p.mu.Unlock()
	words := strings.FieldsFunc(fmt.Sprintf("%.*s", 2*maxQuoted, text), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	for _, v := range []credentials.Value{p.current, p.previous, {SessionToken: secrets}} {
		for _, secret := range strings.Fields(v.AccessKeyID + " " + v.SecretAccessKey + " " + v.SessionToken) {
			n := min(piece, len(secret))
			for at := 0; at+n <= len(secret); at++ {
				for i, word := range words {
					if strings.Contains(word, secret[at:at+n]) {
						words[i] = "***"
					}
				}
			}
		}
	}
	return fmt.Sprintf("%.*s", maxQuoted, strings.Join(words, " "))
}
