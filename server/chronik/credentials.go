package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxSecret bounds a password or token, in bytes.
const maxSecret = 16 << 10

// readSecret reads a password or a token from a file that only some may read.
func readSecret(flag, name string) (string, error) { return readPrivate(flag, name, readLine) }

// readPrivate calls read with a file, unless every user may read or change it.
func readPrivate(flag, name string, read func(io.Reader) (string, error)) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	if info.Mode().IsRegular() && info.Mode().Perm()&0o006 != 0 {
		return "", fmt.Errorf("%s: every user on this machine can read or change %s (mode %04o); run: chmod 600 %s "+
			"(in Kubernetes, set defaultMode: 0440 on the Secret's volume)", flag, name, info.Mode().Perm(), shellWord(name))
	}
	text, err := read(f)
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", flag, name, err)
	}
	return text, nil
}

var errNoSecret = errors.New("expected one line that contains only the password or token")

// readLine reads the one line that there is. The error never quotes it.
func readLine(in io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxSecret+1))
	if err != nil {
		return "", err
	}
	line, ok := textinput.Line(text)
	if !ok || len(text) > maxSecret {
		return "", errNoSecret
	}
	return line, nil
}

// readPEM reads a file of certificates or keys, and warns if it has damaged blocks.
func readPEM(warnings io.Writer, name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, damage := textinput.PEM(text)
	if damage != nil {
		fmt.Fprintf(warnings, "warning: %s: %v\n", name, damage)
	}
	return text, nil
}

// private takes a new file, which a shell has made for a password or token to go to,
// from everybody else: --token-file and --password-file would refuse it.
func private(out io.Writer) {
	f, ok := out.(*os.File)
	if !ok {
		return
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() == 0 && info.Mode().Perm()&0o077 != 0 {
		_ = f.Chmod(0o600) // where that can't be, reading it says what to do
	}
}

// password is that of --user.
func (r Remote) password(ctx context.Context, streams Streams) (string, error) {
	if strings.Contains(r.User, ":") {
		return "", usagef("--user takes only a name, because other users on this machine can see the command line: use --password-file")
	}
	if r.hasPasswordFile() {
		return readSecret("--password-file", r.PasswordFile)
	}
	return ask(ctx, streams, "Password for "+r.User+": ", true)
}

// hasPasswordFile tells whether the password of --user is in --password-file.
func (r Remote) hasPasswordFile() bool {
	// A file of the environment is about the user of the environment.
	other := os.Getenv("CHRONIK_USER")
	return r.PasswordFile != "" && (r.given["password-file"] || other == "" || other == r.User)
}

// errNobody means that there is no person to ask.
var errNobody = errors.New("cannot prompt for a password without a terminal: use --password-file (CHRONIK_PASSWORD_FILE)")

// ask asks the person at the terminal, also while data are piped in. Hidden answers
// are not shown.
func ask(ctx context.Context, streams Streams, question string, hidden bool) (string, error) {
	in, ok := streams.In.(*os.File)
	if !ok {
		return "", errNobody
	}
	out := streams.Err
	if tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0); err == nil {
		defer tty.Close()
		in, out = tty, tty
	}
	fd := int(in.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", errNobody
	}
	if hidden { // before the question: who answers at once is not shown either
		if _, err := term.MakeRaw(fd); err != nil {
			return "", errNobody
		}
	}
	type answer struct {
		text string
		err  error
	}
	// Nothing ends the read of a terminal: after an interrupt the process does.
	answered := make(chan answer, 1)
	go func() {
		var a answer
		if hidden {
			a.text, a.err = term.NewTerminal(struct {
				io.Reader
				io.Writer
			}{in, out}, "").ReadPassword(question)
		} else {
			fmt.Fprint(out, question)
			_, a.err = fmt.Fscanln(in, &a.text)
		}
		answered <- a
	}()
	var a answer
	select {
	case a = <-answered:
	case <-ctx.Done():
		a.err = io.EOF
	}
	switch err := term.Restore(fd, state); {
	case err != nil:
		return "", fmt.Errorf("restore the terminal: %w", err)
	case errors.Is(a.err, io.EOF): // ^C, too
		fmt.Fprintln(out)
		return "", errInterrupted
	case a.err != nil || a.text == "":
		return "", errors.New("nothing was entered")
	}
	return a.text, nil
}
