package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// pushSpec returns the push settings that were given, and reads their files.
func (f *QueueFlags) pushSpec(stdin io.Reader, removedHeaders []string) (push client.PushSpec, err error) {
	push = client.PushSpec{
		URL: string(f.PushURL), Concurrency: int(f.PushConcurrency), TimeoutMs: int64(f.PushTimeout), ContentType: string(f.PushContentType),
	}
	if f.Decode {
		push.Value = client.ValueDecoded
	}
	files := privateFiles{stdin: stdin}
	if f.AuthorizationFile != "" {
		if push.Authorization, err = files.read("--push-authorization-file", string(f.AuthorizationFile), readLine); err != nil {
			return push, err
		}
	}
	if f.PushSecretFile != "" {
		secret, err := files.read("--push-secret-file", string(f.PushSecretFile), readLine)
		if err != nil {
			return push, err
		}
		push.Secret = textinput.Trim(secret)
	}
	lines := slices.Clone(f.PushHeaders)
	for i, line := range lines { // NAME=VALUE, as for records. Not in a file, where such a line may be a bare base64 secret.
		if name, value, ok := strings.Cut(line, "="); ok && !strings.Contains(name, ":") {
			lines[i] = name + ":" + value
		}
	}
	if f.PushHeaderFile != "" {
		text, err := files.read("--push-header-file", string(f.PushHeaderFile), readHeaderLines)
		if err != nil {
			return push, err
		}
		for line := range strings.Lines(text) {
			if textinput.Trim(line) != "" {
				lines = append(lines, line)
			}
		}
	}
	headers, err := parsePushHeaders(lines, removedHeaders)
	if len(headers) > 0 {
		push.Headers = &headers
	}
	return push, err
}

// privateFiles reads the files of flags that carry secrets. One of them can be stdin.
type privateFiles struct {
	stdin     io.Reader
	stdinFlag string // the flag that has read stdin
}

func (p *privateFiles) read(flag, name string, read func(io.Reader) (string, error)) (string, error) {
	switch {
	case name != "-":
		return readPrivate(flag, name, read)
	case p.stdinFlag != "":
		return "", usagef("%s and %s cannot both read stdin: use a file for one of them", p.stdinFlag, flag)
	}
	p.stdinFlag = flag
	text, err := read(p.stdin)
	if err != nil {
		return "", fmt.Errorf("%s: stdin: %w", flag, err)
	}
	return text, nil
}

func readHeaderLines(in io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxSecret+1))
	if err != nil {
		return "", err
	}
	if len(text) > maxSecret {
		return "", fmt.Errorf("the headers exceed %d bytes", maxSecret)
	}
	if text, err = textinput.UTF8(text); err == nil && textinput.Trim(string(text)) == "" {
		return "", errors.New("expected one header on each line, such as X-Tenant: acme")
	}
	return string(text), err
}

// parsePushHeaders parses lines of the form "Name: value". Its errors never include a value, which may be a secret.
func parsePushHeaders(lines, removed []string) (client.PushHeaders, error) {
	headers := client.PushHeaders{}
	for _, name := range removed {
		headers[http.CanonicalHeaderKey(textinput.Trim(name))] = nil
	}
	for i, line := range lines {
		name, value, ok := strings.Cut(line, ":")
		if name = http.CanonicalHeaderKey(textinput.Trim(name)); !ok || name == "" || strings.ContainsAny(name, "= \t") {
			return nil, usagef("push header %d is not of the form 'Name: value', such as 'X-Tenant: acme'", i+1)
		}
		if _, twice := headers[name]; twice {
			return nil, usagef("the push header %q is named twice: set it or remove it once", name)
		}
		headers[name] = new(textinput.Trim(value))
	}
	return headers, nil
}
