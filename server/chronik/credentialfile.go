package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// rereadEvery is how long the content of a token or password file is cached.
	rereadEvery = 250 * time.Millisecond
	// renewalGrace is how long a rejected command waits for its file to change. With
	// "user alter --new-password > FILE", the old password ends before the new one is written.
	renewalGrace = 10 * time.Second
)

// credentialFile is a token or password file that may be renewed while a command runs,
// as Kubernetes and Vault's agent do. It is opened by name each time, so a rename or a
// swapped symlink is followed.
type credentialFile struct {
	flag, name  string
	credentials func(secret string) client.Credentials
	warnings    io.Writer

	mu       sync.Mutex
	secret   string // the last usable content
	read     time.Time
	rejected string // the header whose grace has been used up
	problem  error  // of the last read
	warned   string // the problem that was reported last
}

// reread makes w follow changes of a file whose content is secret. A pipe can be read only once.
func (w *way) reread(warnings io.Writer, flag, name, secret string, credentials func(secret string) client.Credentials) {
	w.Credentials = credentials(secret)
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return
	}
	f := &credentialFile{flag: flag, name: name, credentials: credentials, warnings: warnings, secret: secret, read: time.Now()}
	w.Renewal = f.renewed
	w.Credentials = func(*tls.ConnectionState) (string, error) { return f.header(rereadEvery) }
}

// header returns the Authorization header for content that is at most maxAge old. While
// the file is missing, empty or otherwise unusable, the last content stays in use.
func (f *credentialFile) header(maxAge time.Duration) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.read) >= maxAge {
		f.read = time.Now()
		secret, err := readSecret(f.flag, f.name)
		switch f.problem = err; {
		case err == nil:
			f.secret, f.warned = secret, ""
		case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errNoSecret): // those are normal during a renewal
			f.warn()
		}
	}
	return f.credentials(f.secret)(nil)
}

// warn says once why the file is not used. The caller holds mu.
func (f *credentialFile) warn() {
	if f.problem != nil && f.problem.Error() != f.warned {
		f.warned = f.problem.Error()
		fmt.Fprintf(f.warnings, "warning: still using the file's earlier content: %v\n", f.problem)
	}
}

// renewed implements client.Renewal.
func (f *credentialFile) renewed(ctx context.Context, rejected string, running bool) bool {
	f.mu.Lock()
	deadline := time.Now()
	if running && rejected != f.rejected { // a file that is wrong from the start fails at once
		deadline = deadline.Add(renewalGrace)
	}
	f.mu.Unlock()
	for {
		if header, err := f.header(0); err == nil && header != rejected {
			return true
		}
		if !time.Now().Before(deadline) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if rejected != f.rejected && strings.TrimSpace(f.secret) != f.secret { // echo in cmd.exe adds a space
				fmt.Fprintf(f.warnings, "warning: %s: the line in %s begins or ends with white space, which is not removed\n", f.flag, f.name)
			}
			f.rejected = rejected
			f.warn()
			return false
		}
		if !retry.Sleep(ctx, rereadEvery) {
			return false
		}
	}
}
