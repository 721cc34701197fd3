package secret

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// ErrPrincipal: a certificate names nobody.
var ErrPrincipal = errors.New("the certificate identifies no principal")

// Principal is who a client's certificate names: its subject as Java writes it
// (X500Principal.getName), so that Kafka's rules for it hold here. It judges no
// signature: the certificate is that of a connection that was accepted.
func Principal(cert *x509.Certificate) (string, error) {
	var name []relativeNameSET
	rest, err := asn1.Unmarshal(cert.RawSubject, &name)
	if err != nil || len(rest) > 0 {
		return "", fmt.Errorf("%w: its subject can't be read", ErrPrincipal)
	}
	if len(name) == 0 {
		return "", fmt.Errorf("%w: its subject is empty", ErrPrincipal)
	}
	var b strings.Builder
	for i := len(name) - 1; i >= 0; i-- { // the last comes first (RFC 2253, 2.1)
		if len(name[i]) == 0 {
			return "", fmt.Errorf("%w: a part of its subject is empty", ErrPrincipal)
		}
		for j, a := range name[i] {
			if j > 0 {
				b.WriteByte('+')
			}
			if err := a.write(&b); err != nil {
				return "", err
			}
		}
		if i > 0 {
			b.WriteByte(',')
		}
	}
	return b.String(), nil
}

// Client is who the client of a connection is, by the certificate that it has
// shown and the CAs and revocation lists in force now: ErrPrincipal if it has shown
// none, or one that names nobody.
func (k *Keeper) Client(cs *tls.ConnectionState) (string, error) {
	ca := k.state.Load().clientCA.value
	if ca == nil || len(cs.PeerCertificates) == 0 {
		return "", ErrPrincipal
	}
	if err := ca.judge(cs.PeerCertificates, k.o.Now(), x509.ExtKeyUsageClientAuth); err != nil {
		return "", err
	}
	name, err := Principal(cs.PeerCertificates[0])
	if err != nil {
		k.logNameless(cs.PeerCertificates[0], err)
	}
	return name, err
}

// logNameless logs at most once a minute. Kafka's protocol has no way to tell the
// client why its connection is closed.
func (k *Keeper) logNameless(cert *x509.Certificate, err error) {
	now, last := k.o.Now().Unix(), k.namelessAt.Load()
	if now >= last && now < last+60 || !k.namelessAt.CompareAndSwap(last, now) {
		return
	}
	k.o.Logger.Warn("a client certificate has no usable name and authenticates no user; issue one with a subject, such as CN=billing",
		"issuer", cert.Issuer.String(), "serial", cert.SerialNumber.Text(16), "dns_names", cert.DNSNames, "error", err)
}

// relativeNameSET is read as an ASN.1 SET because of its name.
type relativeNameSET []attribute

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// keywords are the attributes that RFC 2253 has names for. Java writes others by
// their numbers, with the value in hex.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

func (a attribute) write(b *strings.Builder) error {
	keyword := keywords[a.Type.String()]
	if keyword == "" || !textual(a.Value) {
		keyword = cmp.Or(keyword, a.Type.String())
		b.WriteString(keyword + "=#" + hex.EncodeToString(a.Value.FullBytes))
		return nil
	}
	b.WriteString(keyword + "=")
	// Java takes the bytes of every kind of string for UTF-8. Where they are not, it
	// replaces them, so that several names become one.
	text := string(a.Value.Bytes)
	if !utf8.ValidString(text) {
		return fmt.Errorf("%w: its %s is not UTF-8", ErrPrincipal, keyword)
	}
	inner := strings.Trim(text, " \r")
	first := strings.Index(text, inner)
	for i, r := range text {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, r), i < first, i >= first+len(inner):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return nil
}

// textual tells whether a value is one of the strings that Java writes as text.
func textual(v asn1.RawValue) bool {
	if v.Class != asn1.ClassUniversal {
		return false
	}
	switch v.Tag {
	case asn1.TagPrintableString, asn1.TagUTF8String, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString,
		asn1.TagBMPString, 28: // UniversalString
		return true
	}
	return false
}
