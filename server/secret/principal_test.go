package secret

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/testcert"
)

// value is an attribute of a subject with its ASN.1 kind of string.
func value(kind int, text string, oid ...int) attribute {
	return attribute{Type: oid, Value: asn1.RawValue{Tag: kind, Bytes: []byte(text)}}
}

func utf8Value(text string, oid ...int) attribute { return value(asn1.TagUTF8String, text, oid...) }

// subject is a certificate with a subject, encoded as it is given.
func subject(t *testing.T, name ...relativeNameSET) *x509.Certificate {
	t.Helper()
	raw, err := asn1.Marshal(name)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{RawSubject: raw}
	if len(name) == 0 {
		template.DNSNames = []string{"somebody"}
	}
	return testcert.SelfSigned(t, template).Leaf
}

// The names are what Java 17 writes for the same certificates.
func TestPrincipalIsJavas(t *testing.T) {
	t.Parallel()
	cn, o, c := []int{2, 5, 4, 3}, []int{2, 5, 4, 10}, []int{2, 5, 4, 6}
	for _, tc := range principals(cn, o, c) {
		t.Run(tc.name, func(t *testing.T) {
			got, err := Principal(subject(t, tc.subject...))
			if err != nil || got != tc.want {
				t.Errorf("%q, %v; Java writes %q", got, err, tc.want)
			}
		})
	}
}

type principalCase struct {
	name    string
	subject []relativeNameSET
	want    string
}

func principals(cn, o, c []int) []principalCase {
	one := func(a ...attribute) relativeNameSET { return a }
	return []principalCase{
		{
			"the last comes first", []relativeNameSET{
				one(value(asn1.TagPrintableString, "DE", c...)), one(utf8Value("Example", o...)), one(utf8Value("alice", cn...)),
			}, "CN=alice,O=Example,C=DE",
		},
		{"two common names", []relativeNameSET{one(utf8Value("admin", cn...)), one(utf8Value("alice", cn...))}, "CN=alice,CN=admin"},
		{
			"several in one", []relativeNameSET{one(utf8Value("alice", cn...), utf8Value("Example", o...))},
			"CN=alice+O=Example",
		},
		{"a comma is no border", []relativeNameSET{one(utf8Value("alice,O=Example", cn...))}, `CN=alice\,O\=Example`},
		{"all that is escaped", []relativeNameSET{one(utf8Value(`,=+<>#;"\`, cn...))}, `CN=\,\=\+\<\>\#\;\"\\`},
		{"blanks at the ends", []relativeNameSET{one(utf8Value("  a b ", cn...))}, `CN=\ \ a b\ `},
		{"only blanks", []relativeNameSET{one(utf8Value("  ", cn...))}, `CN=\ \ `},
		{"empty", []relativeNameSET{one(utf8Value("", cn...))}, `CN=`},
		{"a null", []relativeNameSET{one(utf8Value("alice\x00.example", cn...))}, `CN=alice\00.example`},
		{"UTF-8", []relativeNameSET{one(utf8Value("Zoë 大", cn...))}, "CN=Zoë 大"},
		{
			"attributes without a keyword", []relativeNameSET{
				one(value(asn1.TagIA5String, "a@b.c", 1, 2, 840, 113549, 1, 9, 1)), one(utf8Value("7", 2, 5, 4, 5)),
			}, "2.5.4.5=#0c0137,1.2.840.113549.1.9.1=#16056140622e63",
		},
		{
			"domain and user", []relativeNameSET{
				one(value(asn1.TagIA5String, "com", 0, 9, 2342, 19200300, 100, 1, 25)),
				one(utf8Value("al", 0, 9, 2342, 19200300, 100, 1, 1)), one(utf8Value("Main St", 2, 5, 4, 9)),
			}, "STREET=Main St,UID=al,DC=com",
		},
		{"two bytes a letter", []relativeNameSET{one(value(asn1.TagBMPString, "\x00a\x00b", cn...))}, `CN=\00a\00b`},
	}
}

// Who has no name, or one that others might get, too, is nobody.
func TestPrincipalOfNobody(t *testing.T) {
	t.Parallel()
	for name, cert := range map[string]*x509.Certificate{
		"no subject":   subject(t),
		"not UTF-8":    subject(t, relativeNameSET{value(asn1.TagT61String, "M\xfcller", 2, 5, 4, 3)}),
		"damaged":      {RawSubject: []byte{0x30, 5, 1}},
		"more than it": {RawSubject: []byte{0x30, 0, 0}},
	} {
		if got, err := Principal(cert); !errors.Is(err, ErrPrincipal) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func FuzzPrincipal(f *testing.F) {
	raw, err := asn1.Marshal([]relativeNameSET{{utf8Value("alice", 2, 5, 4, 3), utf8Value("a,b", 2, 5, 4, 10)}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		name, err := Principal(&x509.Certificate{RawSubject: raw})
		if err != nil && !errors.Is(err, ErrPrincipal) || err == nil && !strings.Contains(name, "=") {
			t.Errorf("%q, %v", name, err)
		}
	})
}
