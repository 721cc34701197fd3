// Package storeurl parses the URL of an object store. It has two forms:
//
//	file:///DIR
//	s3://BUCKET/PREFIX?region=R&credentials=env|file:PATH|instance[&endpoint=URL][&path_style=BOOL]
//
// A valid URL has no credentials. An invalid one may, so errors never quote any part of it.
package storeurl

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/internal/base/suggest"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// ErrInvalid is matched by every error of Parse.
var ErrInvalid = errors.New("invalid object store URL")

// Source is where credentials come from.
type Source string

// The values of the credentials parameter.
const (
	Env      Source = "env"
	File     Source = "file"
	Instance Source = "instance"
)

// URL locates a store. Either Dir or Bucket is set.
type URL struct {
	Dir string // absolute

	Bucket             string
	Prefix             string // empty, or ends with a slash
	Region             string
	Host               string // of the endpoint, with its port unless that is the default
	TLS                bool
	PathStyle          *bool // nil: chosen by the endpoint
	Credentials        Source
	CredentialsFile    string
	Encryption, KMSKey string // as in the headers of an upload
	PartBytes          int    // of all parts of a multipart upload; 0 lets them grow
}

const (
	maxLength = 4096
	// maxPrefix leaves half of S3's key length for the names below the prefix.
	maxPrefix = 512

	sources = "credentials=env, credentials=file:PATH or credentials=instance"
)

var (
	urlLike    = regexp.MustCompile(`(?i)^([a-z][a-z0-9+.-]+://|s3:|file:/|(s3|file)//|[^/.].*[?&](credentials|endpoint|region)=)`)
	bucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$`)
	keyName    = regexp.MustCompile(`^[A-Za-z0-9:/._-]+$`)
	regionName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
)

// IsURL reports whether text is meant as a URL rather than a path, even if it is invalid.
func IsURL(text string) bool { return urlLike.MatchString(unquote(text)) }

// unquote removes the quotes that a shell needs around a URL, and that an environment file may pass on.
func unquote(text string) string {
	text = textinput.Trim(text)
	if n := len(text); n > 1 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		return text[1 : n-1]
	}
	return text
}

// String returns the location without parameters.
func (u URL) String() string {
	if u.Dir != "" {
		return "file://" + u.Dir
	}
	return strings.TrimSuffix("s3://"+u.Bucket+"/"+u.Prefix, "/")
}

// Parse validates text without any I/O.
func Parse(text string) (URL, error) {
	u, err := parse(unquote(text))
	if err != nil {
		return URL{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return u, nil
}

func parse(text string) (URL, error) {
	if len(text) > maxLength {
		return URL{}, fmt.Errorf("it is longer than %d bytes", maxLength)
	}
	u, err := url.Parse(text)
	switch {
	case err != nil && strings.Contains(text, "@"), err == nil && u.User != nil:
		return URL{}, errors.New("it must not contain an access key or password: use " + sources)
	case err != nil, strings.Contains(text, "#"):
		return URL{}, errors.New("it is malformed: expected s3://BUCKET/PREFIX?PARAMETERS or file:///DIR, with %25 for % and %23 for #")
	case !utf8.ValidString(u.Path) || strings.ContainsFunc(u.Path, unicode.IsControl):
		return URL{}, errors.New("the path must be UTF-8 without control characters")
	case u.Scheme == "s3" && u.Opaque == "":
		return parseS3(u)
	case u.Scheme != "file":
		return URL{}, errors.New("it must begin with s3:// or file://; for an S3-compatible service, " +
			"use s3://BUCKET/PREFIX?endpoint=https://HOST&credentials=env")
	case u.Host != "" && !strings.EqualFold(u.Host, "localhost"), !path.IsAbs(u.Path):
		return URL{}, errors.New("a file URL needs an absolute path and thus three slashes, as in file:///mnt/backup")
	case u.RawQuery != "":
		return URL{}, errors.New("a file URL takes no parameters")
	}
	return URL{Dir: path.Clean(u.Path)}, nil
}

func parseS3(u *url.URL) (URL, error) {
	out := URL{Bucket: u.Host}
	if !bucketName.MatchString(out.Bucket) || strings.Contains(out.Bucket, "..") {
		return out, errors.New("s3:// must be followed by a bucket name of 3 to 63 lowercase letters, digits, dots and hyphens; " +
			"the server's address belongs in endpoint=https://HOST:PORT")
	}
	for name := range strings.FieldsFuncSeq(u.Path, func(r rune) bool { return r == '/' }) {
		if name == "." || name == ".." {
			return out, errors.New(`the prefix must not have "." or ".." as an element`)
		}
		out.Prefix += name + "/"
	}
	if len(out.Prefix) > maxPrefix {
		return out, fmt.Errorf("the prefix, with its final slash, is longer than %d bytes", maxPrefix)
	}
	params, err := parameters(u.RawQuery)
	if err != nil {
		return out, err
	}
	if text, ok := params["path_style"]; ok {
		style, err := strconv.ParseBool(strings.ToLower(text))
		if err != nil {
			return out, errors.New("path_style must be true or false")
		}
		out.PathStyle = &style
	}
	err = cmp.Or(out.setCredentials(params["credentials"]), out.setEndpoint(params["endpoint"], params["region"]),
		out.setEncryption(params["encryption"], params["kms_key"]), out.setPartSize(params["part_size"]))
	return out, err
}

func (u *URL) setEncryption(name, key string) error {
	u.Encryption, u.KMSKey = strings.ToLower(name), key
	if name == "" && key != "" {
		u.Encryption = "aws:kms"
	}
	switch {
	case !slices.Contains([]string{"", "aes256", "aws:kms", "aws:kms:dsse"}, u.Encryption):
		return errors.New("encryption must be AES256, aws:kms or aws:kms:dsse")
	case key != "" && (u.Encryption == "aes256" || !keyName.MatchString(key)):
		return errors.New("kms_key must be the ARN, id or alias of a key, and does not apply to encryption=AES256")
	case u.Encryption == "aes256":
		u.Encryption = "AES256"
	}
	return nil
}

// setPartSize must follow setEndpoint, because Cloudflare R2 rejects parts of different sizes.
func (u *URL) setPartSize(text string) error {
	if text == "" && strings.HasSuffix(u.Host, ".r2.cloudflarestorage.com") {
		text = "16MiB"
	} else if text == "" {
		return nil
	}
	number, hasUnit := strings.CutSuffix(strings.TrimSuffix(strings.ToLower(text), "b"), "mi")
	mib, err := strconv.Atoi(strings.TrimSpace(number))
	if err != nil || !hasUnit || mib < 5 || mib > 512 {
		return errors.New("part_size must be 5MiB to 512MiB, in whole MiB")
	}
	u.PartBytes = mib << 20
	return nil
}

func parameters(query string) (map[string]string, error) {
	values, err := url.ParseQuery(strings.ReplaceAll(query, "+", "%2B")) // a plus sign in a file name is no space
	if err != nil {
		return nil, errors.New("the parameters are malformed: separate them with &, and write %25 for %")
	}
	known := []string{"credentials", "encryption", "endpoint", "kms_key", "part_size", "path_style", "region"}
	params := map[string]string{}
	for _, given := range slices.Sorted(maps.Keys(values)) {
		name, distance := suggest.Closest(strings.ToLower(textinput.Trim(given)), known, func(s string) string { return s })
		value := textinput.Trim(values[given][0])
		switch {
		case distance > 2:
			return nil, fmt.Errorf("it has an unknown parameter: use only %s", strings.Join(known, ", "))
		case distance > 0:
			return nil, fmt.Errorf("it has an unknown parameter; did you mean %s?", name)
		case len(values[given]) > 1 || params[name] != "":
			return nil, fmt.Errorf("%s is given more than once", name)
		case value == "": // an unset shell variable as the endpoint must not send data to AWS
			return nil, fmt.Errorf("%s is empty", name)
		}
		params[name] = value
	}
	return params, nil
}

func (u *URL) setCredentials(text string) error {
	source, file, _ := strings.Cut(text, ":")
	u.Credentials, u.CredentialsFile = Source(strings.ToLower(source)), file
	switch {
	case text == "":
		return errors.New("add " + sources + "; in a shell, put the URL in quotes")
	case u.Credentials == File && file != "", (u.Credentials == Env || u.Credentials == Instance) && file == "":
		return nil
	}
	return errors.New("credentials must name a source, not a key: use " + sources)
}

func (u *URL) setEndpoint(endpoint, region string) error {
	if endpoint == "" && region == "" {
		return errors.New("add region=REGION for AWS, or endpoint=https://HOST for another service; in a shell, put the URL in quotes")
	}
	if u.Region = cmp.Or(region, "us-east-1"); !regionName.MatchString(u.Region) {
		return errors.New("region must be a name such as eu-central-1")
	}
	if endpoint == "" {
		u.Region = strings.ToLower(u.Region)
		if endpoint = "https://s3." + u.Region + ".amazonaws.com"; strings.HasPrefix(u.Region, "cn-") {
			endpoint += ".cn"
		}
	}
	e, err := url.Parse(endpoint)
	if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Hostname() == "" || e.User != nil ||
		strings.Trim(e.Path, "/")+e.RawQuery+e.Fragment != "" {
		return errors.New("endpoint must be https://HOST or http://HOST with an optional port, and without a path or credentials")
	}
	if port, err := strconv.ParseUint(cmp.Or(e.Port(), "1"), 10, 16); err != nil || port == 0 {
		return errors.New("the endpoint's port must be 1 to 65535")
	}
	defaultPort := ":80"
	if u.TLS = e.Scheme == "https"; u.TLS {
		defaultPort = ":443"
	}
	u.Host = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(e.Host), ":"), defaultPort)
	return nil
}
