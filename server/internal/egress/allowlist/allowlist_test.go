package allowlist

import (
	"net/netip"
	"strings"
	"testing"
)

func TestPermits(t *testing.T) {
	for _, tc := range []struct {
		list, name, to string
		want           bool
	}{
		{"", "", "8.8.8.8:443", false},
		{"*", "a.example", "8.8.8.8:8443", true},
		{"*:443", "", "[2606:4700::1]:443", true},
		{"*:443", "", "8.8.8.8:80", false},
		{"*", "", "[64:ff9b::808:808]:443", true},
		{"\uFEFF Hooks.Example.COM.:443 ,\r\n other:1", "hooks.example.com", "10.0.0.1:443", true},
		{"hooks.example.com:443", "hooks.example.com", "8.8.8.8:444", false},
		{"hooks.example.com", "", "8.8.8.8:443", false},
		{"*.example.com:*", "a.b.example.com", "8.8.8.8:1", true},
		{"*.example.com", "example.com", "8.8.8.8:1", false},
		{"*.example.com", "badexample.com", "8.8.8.8:1", false},
		{"*.example.com", "a.example.com", "10.0.0.1:1", false},
		{"localhost:3000", "localhost", "[::1]:3000", true},
		{"127.0.0.1:3000", "localhost", "[::ffff:127.0.0.1]:3000", true},
		{"::ffff:10.0.0.0/104", "", "10.1.1.1:80", true},
		{"10.1.2.3/16", "any", "10.1.9.9:80", true},
		{"10.1.0.0/16", "any", "10.2.0.1:80", false},
		{"10.0.0.0/8:8080", "", "10.0.0.1:80", false},
		{"[fd00::/8]:80", "", "[fd00::1]:80", true},
		{"fd00::/8:80", "", "[fd00::1]:80", true},
		{"[::1]:80", "", "[::1]:80", true},
		{"::1", "", "[::1]:80", true},
		{"0.0.0.0/0", "", "8.8.8.8:80", true},
	} {
		l, err := Parse([]string{tc.list})
		if err != nil {
			t.Fatal(err)
		}
		if got := l.Permits(tc.name, netip.MustParseAddrPort(tc.to)); got != tc.want {
			t.Errorf("%q permits %q at %s: %v", tc.list, tc.name, tc.to, got)
		}
	}
}

func TestAddressesThatAreNotPublic(t *testing.T) {
	wildcards, _ := Parse([]string{"*", "*.example", "0.0.0.0/0", "0.0.0.0/1", "::/0"})
	named, _ := Parse([]string{"a.example"})
	for forbidden, list := range map[bool]string{
		false: "127.0.0.1 127.9.9.9 ::1 10.0.0.1 172.31.0.1 192.168.1.1 100.64.0.1 198.18.0.1 240.0.0.1 192.0.2.1 fd12::1 fec0::1 " +
			"2001:db8::1 ::ffff:127.0.0.1 ::ffff:10.0.0.1 64:ff9b::a00:1",
		true: "169.254.169.254 ::ffff:169.254.169.254 64:ff9b::a9fe:a9fe 64:ff9b:1::a9fe:a9fe 2002:a9fe:a9fe::1 ::a9fe:a9fe 2001::1 " +
			"fe80::1 fe80::1%eth0 ::1%lo 0.0.0.0 :: 224.0.0.1 ff02::1 255.255.255.255 fd00:ec2::254 100.100.100.200 168.63.129.16",
	} {
		for text := range strings.FieldsSeq(list) {
			to := netip.AddrPortFrom(netip.MustParseAddr(text), 80)
			if wildcards.Permits("a.example", to) {
				t.Errorf("a wildcard permits %s", text)
			}
			if got := named.Permits("a.example", to); got == forbidden {
				t.Errorf("a listed name permits %s: %v", text, got)
			}
		}
	}
}

func TestParseErrors(t *testing.T) {
	for entry, want := range map[string]string{
		"https://a.example/hook": "only its host and port",
		"a.example:0":            "invalid port",
		"a.example:http":         "invalid port",
		"a.example/hook":         "not an address range",
		"10.0.0.0/33":            "not an address range",
		"*example.com":           "misplaced *",
		"10.0.*":                 "not a host",
		"10.0.0":                 "not a host",
		":80":                    "not a host",
		"bücher.example":         "Punycode",
		"169.254.0.0/16":         "always denied",
		"0.0.0.0:80":             "always denied",
	} {
		if _, err := Parse([]string{entry}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", entry, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("*.example.com:443, 10.0.0.0/8 [::1]:3000")
	f.Add("169.0.0.0/8")
	f.Fuzz(func(t *testing.T, text string) {
		if l, _ := Parse([]string{text}); l.Permits(Name(text), netip.MustParseAddrPort("169.254.169.254:80")) {
			t.Errorf("%q permits a link-local address", text)
		}
	})
}
