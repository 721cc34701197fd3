package config

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"unicode"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxPEMBytes limits the files that Warnings reads. A node accepts no larger one.
const maxPEMBytes = 16 << 20

// Warnings returns the parts of the settings, and of the PEM files that they name, that have no
// effect. They do not keep a node from starting, because the rest works without them.
func (c *Config) Warnings() (warnings []error) {
	for _, entry := range c.AllowedHosts {
		if advice := hostAdvice(entry); advice != "" {
			warnings = append(warnings, fmt.Errorf("--allowed-hosts: %q matches no request: %s", entry, advice))
		}
	}
	for _, file := range []struct{ flag, name string }{
		{"secret-file", c.SecretFile}, {"oidc-ca-file", c.OIDCCAFile},
		{"tls-cert", c.TLSCert}, {"tls-key", c.TLSKey}, {"tls-client-ca", c.TLSClientCA},
		{"peer-tls-cert", c.PeerTLSCert}, {"peer-tls-key", c.PeerTLSKey}, {"peer-tls-ca", c.PeerTLSCA},
	} {
		if err := skippedBlocks(file.name); err != nil {
			warnings = append(warnings, fmt.Errorf("--%s: %s: %w", file.flag, file.name, err))
		}
	}
	return warnings
}

// hostAdvice says how to correct an entry of --allowed-hosts that cannot match. It is empty for any other.
func hostAdvice(host string) string {
	switch {
	case strings.Contains(host, "#"):
		return "remove the comment, or use a YAML list"
	case strings.ContainsAny(host, `;|"'“”‘’{}`), strings.ContainsAny(host, "[]") && !strings.Contains(host, ":") && host != "[]":
		return "separate names with commas, without quotes or brackets"
	case host != "*" && strings.Contains(strings.TrimPrefix(host, "*."), "*"), strings.HasPrefix(host, "."):
		return "use *.example.com for subdomains, or * for all names"
	case strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }):
		return "use Punycode for an internationalized name"
	}
	return ""
}

// skippedBlocks reports the unusable blocks of a PEM file. An unreadable file is left to the code
// that needs it, and so is a pipe, which can be read only once.
func skippedBlocks(name string) error {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxPEMBytes {
		return nil
	}
	text, _ := os.ReadFile(name)
	text, damage := textinput.PEM(text)
	if damage != nil {
		return damage
	}
	for n := 1; ; n++ {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return nil
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return fmt.Errorf("the certificate in PEM block %d cannot be parsed: %w", n, err)
		}
	}
}
