package storeurl

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParse(t *testing.T) {
	aws := URL{Bucket: "backups", Prefix: "a/b/", Region: "eu-west-1", Host: "s3.eu-west-1.amazonaws.com", TLS: true, Credentials: Env}
	for text, want := range map[string]URL{
		"s3://backups/a/b?region=eu-west-1&credentials=env":                aws,
		"\ufeff S3://backups//a/b/?Region=EU-WEST-1&credentials=ENV& \r\n": aws,
		`"s3://backups/a%2Fb?credentials=env&region=eu-west-1"`:            aws,
		"s3://backups?region=cn-north-1&credentials=instance": {
			Bucket: "backups", Region: "cn-north-1", Host: "s3.cn-north-1.amazonaws.com.cn", TLS: true, Credentials: Instance,
		},
		"s3://backups/März 1+2?endpoint=HTTP://Store:80/&path_style=True&credentials=file:/a+b": {
			Bucket: "backups", Prefix: "März 1+2/", Region: "us-east-1", Host: "store", PathStyle: new(true),
			Credentials: File, CredentialsFile: "/a+b",
		},
		"s3://backups?endpoint=https://a.r2.cloudflarestorage.com&credentials=env&encryption=aes256": {
			Bucket: "backups", Region: "us-east-1", Host: "a.r2.cloudflarestorage.com", TLS: true, Credentials: Env, Encryption: "AES256", PartBytes: 16 << 20,
		},
		"file:///mnt/a%20b/":   {Dir: "/mnt/a b"},
		"FILE://localhost/mnt": {Dir: "/mnt"},
	} {
		got, err := Parse(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" || !IsURL(text) {
			t.Errorf("%q: %v\n%s", text, err, diff)
		}
	}
}

func TestErrorsNameTheFixAndQuoteNothing(t *testing.T) {
	const valid = "s3://backups?region=r&credentials=env"
	for text, want := range map[string]string{
		"s3://id:HIDDEN@backups":                   "must not contain an access key",
		"s3://id:HID/DEN@backups":                  "must not contain an access key",
		"s3://HIDDEN:12/34@backups":                "bucket name",
		"s3://localhost:9000/backups":              "endpoint=",
		valid + "&encryption=HIDDEN":               "encryption must be",
		valid + "&kms_key=HIDDEN%0Ax":              "kms_key must be",
		valid + "&part_size=4MiB":                  "part_size must be",
		"s3://backups?region=r":                    "in quotes",
		"s3://backups?credentials=env":             "add region=",
		"s3://backups?region=r&credentials=HIDDEN": "not a key",
		"s3://backups?region=r&credentials=file:":  "file:PATH",
		"s3://backups/../x":                        `".."`,
		"s3://backups/a%0Ab":                       "control characters",
		"s3://backups/a#HIDDEN":                    "%23",
		"s3://backups/" + strings.Repeat("a", 512): "512 bytes",
		valid + strings.Repeat("&", 4096):          "4096 bytes",
		valid + "&secret_key=HIDDEN":               "use only credentials",
		valid + "&HIDDEN":                          "unknown parameter",
		valid + "&pathstyle=true":                  "did you mean path_style",
		valid + "&path_style=HIDDEN":               "true or false",
		valid + "&REGION=s":                        "more than once",
		valid + "&endpoint=":                       "endpoint is empty",
		valid + "&endpoint=store:9000":             "https://HOST",
		valid + "&endpoint=https://a:HIDDEN@store": "without a path or credentials",
		valid + "&endpoint=https://store/backups":  "without a path",
		valid + ";endpoint=HIDDEN":                 "separate them with &",
		"s3:backups/a":                             "begin with s3://",
		"backups/a?credentials=env":                "begin with s3://",
		"s3://a..b":                                "bucket name",
		valid + "&endpoint=http://store:99999":     "65535",
		"s3//backups":                              "begin with s3://",
		"gs://backups":                             "s3:// or file://",
		"file://mnt/backup":                        "three slashes",
		"file:///mnt?HIDDEN":                       "no parameters",
	} {
		_, err := Parse(text)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "HID") || !IsURL(text) {
			t.Errorf("%.80q: %v, want %q", text, err, want)
		}
	}
}

func TestPathsAreNotURLs(t *testing.T) {
	for _, path := range []string{"", "backups/monday", "backup-12:30", "C://backups", "./s3://x", "file:monday", "/a&region=eu", "s3"} {
		if IsURL(path) {
			t.Errorf("%q is taken for a URL", path)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("s3://backups/a?endpoint=http://store:9000&credentials=file:/x&path_style=true")
	f.Add("file:///mnt")
	f.Fuzz(func(t *testing.T, text string) {
		u, err := Parse(text)
		if err == nil && (!IsURL(text) || (u.Dir == "") == (u.Bucket == "") || !fs.ValidPath(u.Prefix+"key")) {
			t.Errorf("%+v", u)
		}
	})
}
