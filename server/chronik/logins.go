package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// login is what "chronik login" keeps of a cluster, for each address that it was
// given.
type login struct {
	Server    string    `json:"server"` // with its scheme
	User      string    `json:"user"`
	Token     string    `json:"token"`
	ExpiresAt time.Time `json:"expires_at"`
	CA        string    `json:"ca,omitempty"` // PEM that its nodes are known by
	// CAFile is the absolute path that CA was read from; empty for a pipe, and in logins kept by 0.2.0.
	CAFile string `json:"ca_file,omitempty"`
}

// rereadable returns the absolute path of a file that later commands can read again, or "".
func rereadable(file string) string {
	path, err := filepath.Abs(file)
	if info, serr := os.Stat(file); err != nil || serr != nil || !info.Mode().IsRegular() {
		return ""
	}
	if path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") {
		return ""
	}
	return path
}

// authorities are the CA certificates for a login's nodes. They come from the file, which
// a rotation replaces. If it is gone, the login's copy is used until the login expires.
func (l login) authorities(warnings io.Writer) (ca []byte, copied bool, err error) {
	if _, err := os.Stat(l.CAFile); err == nil {
		if ca, err = (Remote{CA: l.CAFile}).authorities(warnings); err != nil {
			return nil, false, fmt.Errorf("read the CA file of the saved session: %w", err)
		}
		return ca, false, nil
	}
	if time.Now().Before(l.ExpiresAt) {
		ca = []byte(l.CA)
	}
	return ca, l.CA != "", nil
}

// loginFile is where the login for an address is kept.
func loginFile(address string) (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find the directory for saved sessions: %w", err)
	}
	return filepath.Join(dir, "chronik", "logins", url.QueryEscape(strings.TrimSuffix(address, "/"))+".json"), nil
}

// findLogin looks for a login for one of some addresses. One for https is never sent
// to http.
func findLogin(server string) *login {
	for _, address := range textinput.List(server) {
		schemes := []string{""}
		if !strings.Contains(address, "://") {
			schemes = []string{"https://", "http://"}
		}
		for _, scheme := range schemes {
			if l := readLogin(scheme + address); l != nil {
				return l
			}
		}
	}
	return nil
}

// readLogin reads a login; nil if there is none, or none that can be used.
func readLogin(address string) *login {
	file, err := loginFile(address)
	if err != nil {
		return nil // without a home there are no logins
	}
	text, err := os.ReadFile(file)
	l := new(login)
	if err != nil || json.Unmarshal(text, l) != nil || l.Token == "" || l.Server != strings.TrimSuffix(address, "/") {
		return nil
	}
	return l
}

// keep writes the login, for this user of the machine alone.
func (l login) keep() error {
	file, err := loginFile(l.Server)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(file), "new") // 0600
	if err != nil {
		return err
	}
	_, err = tmp.Write(text)
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), file)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}

// forget removes the login, under all addresses that it is kept for.
func (l login) forget() error {
	file, err := loginFile(l.Server)
	if err != nil {
		return err
	}
	files, err := os.ReadDir(filepath.Dir(file))
	if err != nil {
		return err
	}
	for _, f := range files {
		name := filepath.Join(filepath.Dir(file), f.Name())
		var other login
		text, err := os.ReadFile(name)
		if err == nil && json.Unmarshal(text, &other) == nil && other.Token == l.Token {
			if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
