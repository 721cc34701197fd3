package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// Commands that wait for records continue after their token or password was replaced.
func TestCommandsFollowRenewedCredentials(t *testing.T) {
	_, secretFile := withSecured(t)
	root := func(args ...string) string { return must(t, "x\n", append(args, "--secret-file", secretFile)...) }
	password := writeTemp(t, root("user", "create", "shop", "--consume", "t", "--group", "g"))
	first := root("token", "create", "--for", "shop")
	token := writeTemp(t, first)
	root("produce", "t")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var outputs []*lockedBuffer
	commands := [][]string{
		{"--token-file", token}, {"--token-file", token, "--group", "g"}, {"--user", "shop", "--password-file", password},
	}
	ended := make(chan result, len(commands))
	for _, flags := range commands {
		out := new(lockedBuffer)
		outputs = append(outputs, out)
		go func() {
			var log lockedBuffer
			code := runRecycling(ctx, append([]string{"consume", "t", "--follow", "--limit", "2"}, flags...), Streams{Out: out, Err: &log})
			ended <- result{code, out.String(), log.String()}
		}()
	}
	defer func() {
		for range commands {
			if got := <-ended; got.code != exitOK || got.out != "x\nx\n" {
				t.Errorf("%+v", got)
			}
		}
		cancel()
	}()
	for _, out := range outputs {
		wait.Until(t, "the first record is read", func() bool { return out.String() != "" })
	}
	// The token is written before the old one ends, the password afterwards.
	err := errors.Join(os.WriteFile(token, []byte(root("token", "create", "--for", "shop")), 0o600), os.Truncate(password, 0))
	root("token", "delete", strings.TrimSpace(first))
	if err = errors.Join(err, os.WriteFile(password, []byte(root("user", "alter", "shop", "--new-password")), 0o600)); err != nil {
		t.Error(err)
	}
	root("produce", "t")
}

func TestCredentialFile(t *testing.T) {
	t.Parallel()
	link, second := filepath.Join(t.TempDir(), "token"), writeTemp(t, "second\n")
	if err := os.Symlink(writeTemp(t, "first"), link); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var w way
		w.reread(io.Discard, "--token-file", link, "first", client.Bearer)
		for _, step := range []struct {
			name, want string
			change     func() error
		}{
			{"swapped symlink", "second", func() error { return errors.Join(os.Symlink(second, link+"~"), os.Rename(link+"~", link)) }},
			{"empty", "second", func() error { return os.Truncate(second, 0) }},
			{"missing", "second", func() error { return os.Remove(second) }},
			{"written again", "third", func() error { return os.WriteFile(second, []byte("third\r\n"), 0o600) }},
		} {
			if err := step.change(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(rereadEvery)
			if got, err := w.Credentials(nil); got != "Bearer "+step.want || err != nil {
				t.Errorf("%s: %q, %v", step.name, got, err)
			}
		}
		for _, c := range []struct {
			rejected string
			want     bool
			waits    time.Duration
		}{
			{"second", true, 0},
			{"third", false, renewalGrace},
			{"third", false, 0}, // a command's last requests don't wait again
		} {
			began := time.Now()
			if got := w.Renewal(t.Context(), "Bearer "+c.rejected, true); got != c.want || time.Since(began) != c.waits {
				t.Errorf("%+v: %v after %v", c, got, time.Since(began))
			}
		}
	})
}

func TestUnusableCredentialFileIsReported(t *testing.T) {
	t.Parallel()
	file := writeTemp(t, "first")
	synctest.Test(t, func(t *testing.T) {
		var w way
		var warnings strings.Builder
		w.reread(&warnings, "--token-file", file, "first", client.Bearer)
		for _, step := range []struct {
			change          func() error
			cause           string
			atOnce, finally int // warnings before and after a node has rejected the earlier content
		}{
			{func() error { return os.Chmod(file, 0o644) }, "chmod 600", 1, 1},
			{func() error { return os.Remove(file) }, "no such file", 0, 1},
		} {
			if err := step.change(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(rereadEvery)
			header, _ := w.Credentials(nil)
			atOnce := strings.Count(warnings.String(), step.cause)
			if w.Renewal(t.Context(), header, true) || atOnce != step.atOnce || strings.Count(warnings.String(), step.cause) != step.finally {
				t.Errorf("%s: %d warnings at once, then %q", step.cause, atOnce, warnings.String())
			}
		}
	})
}

func TestDeleteAllTokensOfAUser(t *testing.T) {
	_, secretFile := withSecured(t)
	password := withPassword(t, secretFile, "alice")
	withPassword(t, secretFile, "bob")
	tokenOf := func(user string) string {
		return writeTemp(t, must(t, "", "token", "create", "--for", user, "--secret-file", secretFile))
	}
	alices, bobs := tokenOf("alice"), []string{tokenOf("bob"), tokenOf("bob")}
	refused(t, "either token IDs", "token", "delete")
	refused(t, "does not exist", "token", "delete", "--all-of", "bbo", "--secret-file", secretFile)
	refused(t, "requires the admin role", "token", "delete", "--all-of", "bob", "--user", "alice", "--password-file", password)
	refused(t, "a token cannot", "token", "delete", "--all-of", "bob", "--token-file", bobs[0])
	must(t, "", "token", "delete", "--all-of", "bob", "--secret-file", secretFile)
	for _, file := range bobs {
		refused(t, "invalid_credentials", "whoami", "--token-file", file)
	}
	must(t, "", "whoami", "--token-file", alices)
	must(t, "", "token", "delete", "--all-of", "alice", "--user", "alice", "--password-file", password)
	refused(t, "invalid_credentials", "whoami", "--token-file", alices)
}
