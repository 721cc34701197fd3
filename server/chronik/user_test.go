package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
)

// asAdmin makes the first administrator by the secret file alone, and has the
// commands that follow come as him.
func asAdmin(t *testing.T, secretFile string) {
	t.Helper()
	password := must(t, "", "user", "create", "alice", "--role", "admin", "--secret-file", secretFile)
	t.Setenv("CHRONIK_USER", "alice")
	t.Setenv("CHRONIK_PASSWORD_FILE", writeTemp(t, password))
	t.Setenv("CHRONIK_CA", beside(secretFile))
}

// as has a command come as somebody else.
func as(name, passwordFile string, args ...string) []string {
	return append(args, "--user", name, "--password-file", passwordFile)
}

func TestUserGetsWhatItNeeds(t *testing.T) {
	node, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	must(t, "", "topic", "create", "orders")
	must(t, "o\n", "produce", "orders")

	made := chronik(t, "", "user", "create", "billing", "--consume", "order*", "--group", "billing*", "--produce", "bills")
	if made.code != exitOK || !regexp.MustCompile(`^\S{20,}\n$`).MatchString(made.out) {
		t.Fatalf("%+v", made)
	}
	password := strings.TrimSpace(made.out)
	for _, want := range []string{
		"allow billing read 'topic:order*'", "allow billing read 'group:billing*'", "allow billing write topic:bills",
		"curl --cacert " + beside(secretFile) + " -u billing https://127.0.0.1:", "ssl.truststore.type=PEM",
		`required username="billing" password="PASSWORD";`, "sasl.username=billing", "security.protocol=SASL_SSL",
	} {
		if !strings.Contains(made.err, want) {
			t.Errorf("the settings lack %q:\n%s", want, made.err)
		}
	}
	file := writeTemp(t, password)
	if got := must(t, "", as("billing", file, "consume", "orders", "--group", "billing-eu", "--limit", "1")...); got != "o\n" {
		t.Errorf("consumed %q", got)
	}
	must(t, "b\n", as("billing", file, "produce", "bills")...)
	must(t, "", as("billing", file, "bench", "produce", "bills", "--server", node.URL, "--duration", "200ms", "--warmup", "0s", "-c", "2")...)
	refused(t, "chronik acl allow billing", as("billing", file, "consume", "bills")...)
	refused(t, "chronik acl allow billing", as("billing", file, "topic", "delete", "orders")...)
	refused(t, "forbidden", as("billing", file, "user", "create", "eve")...)

	// His own password takes the old one; it is known from his login here.
	next := must(t, "", as("billing", file, "user", "alter", "billing", "--new-password")...)
	refused(t, "chronik user alter billing --new-password", as("billing", file, "whoami")...)
	file = writeTemp(t, next)
	must(t, "", as("billing", file, "whoami")...)
	must(t, "a chosen password\n", "user", "alter", "billing", "--password-stdin", "--role", "ops")
	must(t, "", as("billing", writeTemp(t, "a chosen password"), "whoami")...)
	if got := chronik(t, "short\n", "user", "alter", "billing", "--password-stdin"); !strings.Contains(got.err, "weak_password") {
		t.Errorf("%+v", got)
	}
	if got := must(t, "", "user", "list"); !regexp.MustCompile(`(?m)^billing +ops +chosen`).MatchString(got) {
		t.Error(got)
	}
	must(t, "", "user", "alter", "billing", "--no-roles", "--consume", "more")
	var d described
	if err := json.Unmarshal([]byte(must(t, "", "user", "describe", "billing", "-o", "json")), &d); err != nil ||
		d.Name != "billing" || len(d.Roles) != 0 || len(d.ACLs) != 5 {
		t.Errorf("%+v, %v", d, err)
	}
	refused(t, "nothing to change", "user", "alter", "billing")
	refused(t, "unknown_user", "user", "alter", "nobody", "--consume", "x")

	// Whoever gets the name later begins anew.
	must(t, "", "user", "delete", "billing")
	refused(t, "invalid_credentials", as("billing", file, "whoami")...)
	refused(t, "unknown_user", "user", "delete", "billing")
	must(t, "", "user", "delete", "billing", "--if-exists")
	if got := must(t, "", "acl", "list"); got != "" {
		t.Errorf("rules of a deleted user: %s", got)
	}
}

// A password or token is in no output but its own.
func TestSecretsAreShownOnce(t *testing.T) {
	_, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	const chosen = "canary-of-a-password"
	var secrets []string
	var said strings.Builder
	note := func(got result) {
		t.Helper()
		if got.code != exitOK {
			t.Errorf("%+v", got)
		}
		secrets = append(secrets, strings.TrimSpace(got.out))
		said.WriteString(got.err)
	}
	note(chronik(t, "", "user", "create", "bob"))
	note(chronik(t, "", "user", "alter", "bob", "--new-password"))
	note(chronik(t, "", "token", "create", "--for", "bob", "--note", "n"))
	for _, args := range [][]string{
		{"user", "create", "carol", "--password-stdin"}, {"user", "create", "carol", "--password-stdin"},
		{"user", "alter", "carol", "--password-stdin", "-o", "json"}, {"user", "alter", "nobody", "--password-stdin"},
		as("carol", writeTemp(t, chosen), "login"), as("carol", writeTemp(t, chosen), "topic", "delete", "x"),
		as("carol", writeTemp(t, chosen+"x"), "whoami"), {"whoami", "--user", "carol:" + chosen},
		{"whoami", "--token-file", writeTemp(t, chosen)}, {"user", "list"}, {"user", "list", "-o", "json"},
		{"user", "describe", "bob"}, {"token", "list", "-o", "json"}, {"whoami", "--token-file", writeTemp(t, secrets[2])},
		{"token", "delete", secrets[2]}, {"whoami", "--token-file", writeTemp(t, secrets[2])},
		as("carol", writeTemp(t, chosen), "whoami", "--server", "http://127.0.0.1:1"),
	} {
		got := chronik(t, chosen+"\n", args...)
		said.WriteString(got.out + got.err)
	}
	for _, secret := range append(secrets, chosen) {
		if len(secret) < 20 || strings.Contains(said.String(), secret) {
			t.Errorf("%q was said again, or is none:\n%s", secret, &said)
		}
	}
}

func TestTokens(t *testing.T) {
	_, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	must(t, "", "topic", "create", "orders")
	must(t, "", "topic", "create", "other")
	var made client.NewToken
	text := must(t, "", "token", "create", "--topic", "ord*", "--operation", "read,write", "--expires", "2d", "-o", "json")
	if err := json.Unmarshal([]byte(text), &made); err != nil || made.Token == "" || made.ExpiresAt == nil {
		t.Fatalf("%s: %v", text, err)
	}
	file := writeTemp(t, made.Token+"\n")
	must(t, "x\n", "produce", "orders", "--token-file", file)
	refused(t, "forbidden", "topic", "describe", "other", "--token-file", file)
	refused(t, "a token cannot create tokens", "token", "create", "--token-file", file)
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	refused(t, "run: chmod 600 "+file, "whoami", "--token-file", file)
	if err := os.Chmod(file, 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "", "token", "create", "--expires", "never", "--note", "for ever")

	// chronik token create > file; chronik whoami --token-file file
	into, err := os.OpenFile(filepath.Join(t.TempDir(), "token"), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer into.Close()
	if code := runRecycling(t.Context(), []string{"token", "create"}, Streams{Out: into, Err: t.Output()}); code != exitOK {
		t.Errorf("exit code %d", code)
	}
	must(t, "", "whoami", "--token-file", into.Name())

	list := must(t, "", "token", "list")
	if !strings.Contains(list, "Read,Write topic:ord*") || !regexp.MustCompile(`never +for ever +all of the user's`).MatchString(list) {
		t.Error(list)
	}
	must(t, "", "token", "delete", made.ID)
	refused(t, `"chronik token create"`, "whoami", "--token-file", file)
	for _, bad := range []string{"90", "0d", "soon", "-1d"} {
		refused(t, "--expires", "token", "create", "--expires="+bad)
	}
}

func TestRules(t *testing.T) {
	_, secretFile := withSecured(t)
	refused(t, "name the token's user with --for", "token", "create", "--secret-file", secretFile)
	asAdmin(t, secretFile)
	must(t, "", "user", "create", "bob")
	refused(t, "grant it with: chronik acl allow bob read topic:orders", "acl", "check", "bob", "read", "topic:orders")
	must(t, "", "acl", "allow", "bob", "read,describe-configs", "topic:ord*")
	if got := must(t, "", "acl", "check", "bob", "read", "topic:orders"); got != "allowed\n" {
		t.Error(got)
	}
	must(t, "", "acl", "deny", "bob", "read", "topic:orders", "--host", "127.0.0.9")
	must(t, "", "acl", "allow", "bob", "read", "topic:orders")
	must(t, "", "acl", "allow", "bob", "alter", "cluster")
	listed := must(t, "", "acl", "list", "bob")
	for _, want := range []string{
		"chronik acl allow bob read 'topic:ord*'\n", "chronik acl allow bob describeconfigs 'topic:ord*'\n",
		"chronik acl deny bob read topic:orders --host 127.0.0.9\n", "chronik acl allow bob alter cluster\n",
	} {
		if !strings.Contains(listed, want) {
			t.Errorf("the list lacks %q:\n%s", want, listed)
		}
	}
	// Deleting a permission must not take a denial with it unseen.
	refused(t, "deny bob read topic:orders", "acl", "delete", "bob", "read", "topic:orders")
	if got := must(t, "", "acl", "list", "bob"); got != listed {
		t.Errorf("something was deleted: %s", got)
	}
	must(t, "", "acl", "delete", "bob", "read", "topic:orders", "--all")
	must(t, "", "acl", "delete", "bob", "read", "topic:ord*")
	refused(t, "no ACL matches", "acl", "delete", "bob", "read", "topic:ord*")
	// What is listed can be pasted.
	must(t, "", "acl", "delete", "bob")
	for line := range strings.Lines(listed) {
		words, err := splitWords(strings.TrimSpace(line))
		if err != nil {
			t.Fatal(err)
		}
		must(t, "", words[1:]...)
	}
	if got := must(t, "", "acl", "list", "bob"); len(got) != len(listed) {
		t.Errorf("pasted:\n%s\nwant\n%s", got, listed)
	}
	for _, bad := range []string{"orders", "topic:", "topic:a*b", "tropic:x", "group"} {
		refused(t, ": use ", "acl", "allow", "bob", "read", bad)
	}
	refused(t, "is not a valid operation", "acl", "allow", "bob", "raed", "topic:x")
}

func TestSecurityCommands(t *testing.T) {
	node, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	if got := must(t, "", "security", "status"); !strings.Contains(got, "enforced") || !strings.Contains(got, "administrators  alice") {
		t.Error(got)
	}
	must(t, "", "security", "open")
	anonymous := func(want int, args ...string) {
		t.Helper()
		for _, name := range []string{"CHRONIK_USER", "CHRONIK_PASSWORD_FILE", "CHRONIK_CA"} {
			defer os.Setenv(name, os.Getenv(name))
			os.Unsetenv(name)
		}
		if got := chronik(t, "", append(args, "--server", node.URL)...); got.code != want {
			t.Errorf("%v: %+v", args, got)
		}
	}
	anonymous(exitOK, "topic", "create", "t")
	anonymous(exitOK, "group", "list")
	anonymous(exitOK, "cluster", "status")
	anonymous(exitFailed, "security", "enforce")
	password := must(t, "", "user", "create", "bob")
	must(t, "", as("bob", writeTemp(t, password), "topic", "describe", "t")...)
	served, refused, _ := strings.Cut(must(t, "", "security", "status"), "denied requests")
	if !strings.Contains(served, "chronik acl allow bob describe topic:t") || strings.Count(served, "authenticate the client") != 1 ||
		strings.Count(refused, "authenticate the client") != 1 {
		t.Error(served, refused)
	}
	if got := chronik(t, "", "security", "enforce"); got.code != exitOK || !strings.Contains(got.err, "allow bob describe topic:t") {
		t.Errorf("%+v", got)
	}
	anonymous(exitFailed, "topic", "describe", "t")
}

func TestQuotaCommands(t *testing.T) {
	_, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	out := must(t, "", "quota", "set", "--for", "loader", "producer_byte_rate=10MiB", "request_rate=100")
	for _, want := range []string{"10485760", "request_rate", "loader"} {
		if !strings.Contains(out, want) {
			t.Errorf("lacks %s:\n%s", want, out)
		}
	}
	must(t, "", "quota", "set", "--client-id", "<default>", "consumer_byte_rate=5")
	if out := must(t, "", "quota", "delete", "--for", "loader"); strings.Contains(out, "loader") || !strings.Contains(out, "<default>") {
		t.Errorf("after one is gone:\n%s", out)
	}
	refused(t, "--client-id", "quota", "set", "producer_byte_rate=1")
	refused(t, "NAME=AMOUNT", "quota", "set", "--for", "a", "producer_byte_rate=much")
	refused(t, "unknown quota", "quota", "set", "--for", "a", "request_percentages=1")
}
