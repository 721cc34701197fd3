package objstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/s3test"
)

func putOnce(t *testing.T, s *Store) error {
	r := newRequest(t.Context())
	defer r.end()
	return s.backend.put(r, "key", [][]byte{[]byte("data")})
}

func TestErrorsNameTheFixWithoutCredentials(t *testing.T) {
	t.Parallel()
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect was followed") }))
	defer elsewhere.Close()
	server := s3test.Start(t)
	s := open(t, server.URL(""))
	for _, c := range []struct {
		status             int
		code, region, want string
		retryable          bool
	}{
		{404, "NoSuchBucket", "", `no bucket "backups"`, false},
		{403, "InvalidAccessKeyId", "", "access key ID: check the credentials in " + server.CredentialsFile, false},
		{403, "SignatureDoesNotMatch", "", "secret access key is wrong", false},
		{403, "AccessDenied", "", "allow s3:PutObject", false},
		{400, "ExpiredToken", "", "session token", false},
		{403, "RequestTimeTooSkewed", "", "clock", false},
		{301, "PermanentRedirect", "eu-west-3", "use region=eu-west-3", false},
		{307, "TemporaryRedirect", "", "never followed", false},
		{413, "", "", "16 MiB", false},
		{507, "Full", "", "is full", false},
		{400, "Unheard", "", "400 Unheard", false},
		{400, "BadDigest", "", "BadDigest", true},
		{400, "ThrottlingException", "", "ThrottlingException", true},
		{400, "KMS.ThrottlingException", "", "ThrottlingException", true},
		{400, "InvalidPart", "", "set part_size", false},
		{503, "SlowDown", "", "SlowDown", true},
	} {
		server.Intercept(func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			w.Header().Set("Location", elsewhere.URL)
			w.Header().Set("X-Amz-Bucket-Region", c.region)
			s3test.Fail(w, c.status, c.code, url.QueryEscape(s3test.SecretKey)+"\n"+r.Header.Get("Authorization"))
		})
		err := putOnce(t, s)
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "0123456") || strings.Contains(text, "\n") ||
			errors.Is(err, ErrUnavailable) != c.retryable || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestEncryptionHeadersBeginEveryObject(t *testing.T) {
	server := s3test.Start(t)
	server.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		want := ""
		if query := r.URL.Query(); r.Method == http.MethodPut && !query.Has("partNumber") || query.Has("uploads") {
			want = "aws:kmsalias/a"
		}
		if got := r.Header.Get("X-Amz-Server-Side-Encryption") + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"); got != want {
			t.Errorf("%s %s: %q", r.Method, r.URL, got)
		}
		store.ServeHTTP(w, r)
	})
	s := open(t, server.URL("")+"&kms_key=alias/a")
	must(t, errors.Join(upload(t.Context(), s, "parts", randomBytes(2500)), s.Put(t.Context(), "large", make([]byte, minCRCBytes))))
	_, err := read(s.Get(t.Context(), "parts"))
	must(t, err)
}

func TestPartSizeIsFixedOnRequest(t *testing.T) {
	s, err := Open(s3test.Start(t).URL("") + "&part_size=32MiB")
	must(t, err)
	u := Upload{store: s, parts: maxParts}
	if err := u.sendPart(); u.partSize() != 32<<20 || !strings.Contains(fmt.Sprint(err), "a larger part_size") {
		t.Error(u.partSize(), err)
	}
}

func TestWebServerAsEndpoint(t *testing.T) {
	server := s3test.Start(t)
	server.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { fmt.Fprint(w, "<html></html>") })
	if _, err := open(t, server.URL("")).Get(t.Context(), "key"); !strings.Contains(fmt.Sprint(err), "is an S3 endpoint") {
		t.Error(err)
	}
}

func TestTLSMistakes(t *testing.T) {
	t.Parallel()
	server, secured := s3test.Start(t), httptest.NewTLSServer(http.NotFoundHandler())
	defer secured.Close()
	for endpoint, want := range map[string]string{
		secured.URL: "SSL_CERT_FILE",
		strings.Replace(server.Endpoint, "http", "https", 1): "use http://",
	} {
		if err := putOnce(t, open(t, strings.Replace(server.URL(""), server.Endpoint, endpoint, 1))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}

// No connection is made: the dialer only reports the address.
func TestOnlyTheEndpointIsContacted(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	for query, want := range map[string]string{
		"region=eu-west-1":                             "dial backups.s3.eu-west-1.amazonaws.com:443",
		"region=us-east-1&path_style=true":             "dial s3.us-east-1.amazonaws.com:443",
		"region=eu-wets-1":                             "correct the region",
		"endpoint=http://store.test:9000":              "dial store.test:9000",
		"endpoint=https://store.test&path_style=false": "dial backups.store.test:443",
	} {
		s := open(t, "s3://backups?credentials=env&"+query)
		transport := s.backend.(*bucket).transport
		transport.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
			return nil, errors.New("dial " + address)
		}
		if err := putOnce(t, s); transport.Proxy != nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", query, err)
		}
	}
}

func TestCredentialSources(t *testing.T) {
	server := s3test.Start(t)
	signedWith := func(s *Store, id string) {
		t.Helper()
		server.Intercept(func(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
			if got := r.Header.Get("Authorization"); !strings.Contains(got, "="+id+"/") || r.Header.Get("Content-MD5") == "" {
				t.Errorf("signed with %q, want %s and a checksum", got, id)
			}
		})
		must(t, putOnce(t, s))
	}
	from := "s3://backups?endpoint=" + server.Endpoint + "&credentials="
	t.Setenv("AWS_ACCESS_KEY_ID", " env-id\r\n")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	if _, err := Open(from + "env"); !strings.Contains(fmt.Sprint(err), "AWS_SECRET_ACCESS_KEY is not set") {
		t.Error(err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	signedWith(open(t, from+"env"), "env-id")

	s := open(t, server.URL(""))
	signedWith(s, s3test.AccessKey)
	must(t, os.WriteFile(server.CredentialsFile, []byte("aws_access_key_id=rotated\naws_secret_access_key=key"), 0o600))
	signedWith(s, "rotated")
	must(t, os.Chmod(server.CredentialsFile, 0o644))
	if _, err := Open(server.URL("")); !strings.Contains(fmt.Sprint(err), "chmod 600") {
		t.Error(err)
	}

	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"AccessKeyId":"role-id","SecretAccessKey":"key","Expiration":%q}`, time.Now().Add(time.Hour).Format(time.RFC3339))
	}))
	defer role.Close()
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
	signedWith(open(t, from+"instance"), "role-id")
}

func TestParseCredentials(t *testing.T) {
	const clean = "[default]\naws_access_key_id = id\naws_secret_access_key = a#b;c=\n"
	for _, text := range []string{
		clean,
		"\ufeff" + strings.ReplaceAll(clean, "\n", " \r\n"),
		strings.ReplaceAll(clean, "\n", "\r\t"),
		"\xff\xfe" + strings.Join(strings.Split(clean, ""), "\x00") + "\x00",
		"# keys\n[other]\naws_access_key_id=x\n\ufeff" + clean,
		"export AWS_ACCESS_KEY_ID=id # the backup user\nAWS_SECRET_ACCESS_KEY=\"a#b;c=\"",
	} {
		if v, err := parseCredentials([]byte(text), "default"); err != nil || v.AccessKeyID != "id" || v.SecretAccessKey != "a#b;c=" {
			t.Errorf("%q: %+v, %v", text, v, err)
		}
	}
	for text, want := range map[string]string{
		"HIDDEN":                              "expected the lines",
		"[prod]\naws_access_key_id=HIDDEN":    "AWS_PROFILE",
		"[default]\ncredential_process=a b c": "AWS_ACCESS_KEY_ID is not set",
	} {
		if _, err := parseCredentials([]byte(text), "default"); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(err.Error(), "HIDDEN") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzParseCredentials(f *testing.F) {
	f.Add([]byte("[default]\naws_access_key_id = id\naws_secret_access_key = key\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		v, err := parseCredentials(text, "default")
		if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "" || strings.ContainsAny(v.AccessKeyID+v.SessionToken, "\r\n")) {
			t.Errorf("%+v", v)
		}
	})
}

func TestListingShowsArchivedObjects(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	s := open(t, server.URL(""))
	for class, want := range map[string]bool{"STANDARD": false, "GLACIER_IR": false, "GLACIER": true, "DEEP_ARCHIVE": true} {
		server.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>a</Key><StorageClass>%s</StorageClass></Contents></ListBucketResult>", class)
		})
		if got, err := s.List(t.Context(), "", "", 1); err != nil || len(got) != 1 || got[0].Archived != want {
			t.Errorf("%s: %+v, %v", class, got, err)
		}
	}
}
