package auth

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// This test replays the example SCRAM-SHA-256 exchange from RFC 7677, section 3.
func TestSCRAM(t *testing.T) {
	t.Parallel()
	salt, err := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	if err != nil {
		t.Fatal(err)
	}
	v, err := NewVerifier(SCRAMSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	const (
		theirs = "rOprNGfwEbeRWgbNEkqO"
		ours   = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
		final  = "c=biws,r=" + theirs + ours + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
	)
	begin := func() *Exchange {
		e, answer, err := First(SCRAMSHA256, []byte("n,,n=user,r="+theirs), ours, func(user string, token bool) *Verifier {
			if user != "user" || token {
				t.Errorf("asked for %q, token %v", user, token)
			}
			return v
		})
		if err != nil {
			t.Fatal(err)
		}
		if want := "r=" + theirs + ours + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"; string(answer) != want {
			t.Errorf("answered %s, want %s", answer, want)
		}
		return e
	}
	answer, err := begin().Final([]byte(final))
	if err != nil || string(answer) != "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("answered %s, %v", answer, err)
	}
	// Old librdkafka versions send the client nonce twice, and the nonce check must accept that. This login still
	// fails, with ErrCredentials, because the test changes the message without recomputing its proof.
	if _, err := begin().Final([]byte(strings.Replace(final, "r=", "r="+theirs, 1))); !errors.Is(err, ErrCredentials) {
		t.Errorf("old librdkafka's nonce: %v", err)
	}
	for name, message := range map[string]string{
		"the nonce of another login": strings.Replace(final, "hNlF$k0", "hNlF$k1", 1),
		"only the client's nonce":    strings.Replace(final, ours, "", 1),
		"another header":             strings.Replace(final, "c=biws", "c=eSws", 1),
		"another proof":              strings.Replace(final, "p=dHz", "p=eHz", 1),
		"a short proof":              final[:len(final)-8],
		"no proof":                   "c=biws,r=" + theirs + ours,
		"nothing":                    "",
	} {
		if answer, err := begin().Final([]byte(message)); err == nil {
			t.Errorf("%s: answered %s", name, answer)
		}
	}
}

func TestFirstMessages(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		message, user string
		token         bool
		err           string
	}{
		{message: "n,,n=alice,r=x", user: "alice"},
		{message: "y,,n=alice,r=x", user: "alice"},
		{message: "n,a=alice,n=alice,r=x", user: "alice"},
		{message: "n,,n=a=2Cb=3Dc,r=x", user: "a,b=c"},
		{message: "n,,n=id,r=x,tokenauth=true", user: "id", token: true},
		{message: "n,a=bob,n=alice,r=x", err: "must match"},
		{message: "p=tls-exporter,,n=alice,r=x", err: "expected n,,"},
		{message: "n,,n=,r=x", err: "is missing"},
		{message: "n,,n=alice,r=", err: "nonce is missing"},
		{message: "n,,n=a=b,r=x", err: "escape"},
		{message: "n,,m=ext,n=alice,r=x", err: "is missing"},
		{message: "", err: "expected n,,"},
		{message: "n,,n=" + strings.Repeat("a", maxMessage) + ",r=x", err: "bytes"},
	} {
		e, _, err := First(SCRAMSHA512, []byte(c.message), "ours", func(string, bool) *Verifier { return &Verifier{} })
		switch {
		case c.err != "":
			if !errors.Is(err, ErrSASL) || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%.40q: %v, want %s", c.message, err, c.err)
			}
		case err != nil || e.User != c.user || e.Token != c.token:
			t.Errorf("%q: %+v, %v", c.message, e, err)
		}
	}
}

func TestPlain(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"\x00alice\x00secret":      "alice secret",
		"alice\x00alice\x00secret": "alice secret",
		"bob\x00alice\x00secret":   "",
		"\x00alice\x00":            "",
		"\x00\x00secret":           "",
		"alice":                    "",
		"\x00alice\x00a\x00b":      "",
	} {
		user, password, err := Plain([]byte(message))
		if got := strings.TrimSpace(user + " " + password); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", message, got, err)
		}
	}
}

func FuzzSCRAM(f *testing.F) {
	v := Pretended([]byte("secret"), "alice").SHA256
	f.Add("n,,n=alice,r=x", "c=biws,r=xours,p=AAAA")
	f.Add("n,a=b,n=b,r=x,tokenauth=true", "")
	f.Fuzz(func(t *testing.T, first, final string) {
		e, _, err := First(SCRAMSHA256, []byte(first), "ours", func(string, bool) *Verifier { return v })
		if err != nil {
			return
		}
		if answer, err := e.Final([]byte(final)); err == nil {
			t.Errorf("%q, %q proved a password that nobody has: %s", first, final, answer)
		}
	})
}

func TestCredentials(t *testing.T) {
	t.Parallel()
	salt := []byte(strings.Repeat("s", saltSize))
	made := RandomText([]byte("01234567890123456789"))
	random, err := RandomCredentials(made, salt)
	if err != nil {
		t.Fatal(err)
	}
	chosen, err := ChosenCredentials("correct horse battery", salt)
	if err != nil {
		t.Fatal(err)
	}
	if chosen.Digest != nil || chosen.SHA256.Iterations != MostIterations {
		t.Error("a chosen password can be guessed quickly")
	}
	fake := Pretended([]byte("secret"), "nobody")
	for _, c := range []struct {
		c        *Credentials
		password string
		want     bool
	}{
		{random, made, true},
		{random, made + "x", false},
		{chosen, "correct horse battery", true},
		{chosen, "correct horse batterz", false},
		{&Credentials{SHA512: chosen.SHA512}, "correct horse battery", true},
		{&Credentials{SHA512: chosen.SHA512}, "wrong", false},
		{fake, "", false},
		{fake, "correct horse battery", false},
		{nil, "", false},
		{&Credentials{}, "", false},
	} {
		if got := c.c.Prove(c.password); got != c.want {
			t.Errorf("%q: %v, want %v", c.password, got, c.want)
		}
	}
	if again := Pretended([]byte("secret"), "nobody"); fmt.Sprint(again.SHA256) != fmt.Sprint(fake.SHA256) {
		t.Error("a user that does not exist looks different each time")
	}
	for password, weak := range map[string]bool{
		"short": true, "aaaaaaaaaaaaaaaa": true, "pässword-with-umlaut": true, "tab\there-and-there": true,
		strings.Repeat("ab", 200): true, "twelve chars": false,
	} {
		if err := CheckPassword(password); errors.Is(err, ErrWeakPassword) != weak {
			t.Errorf("%q: %v", password, err)
		}
	}
}
