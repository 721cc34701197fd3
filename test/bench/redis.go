package main

import (
	"bytes"
	"context"
	"os/exec"
	"strconv"
	"strings"
)

// startRedis starts the redis-server of this machine, which syncs every command; nil:
// there is none.
func (b *bench) startRedis(ctx context.Context) (*process, error) {
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		b.say("redis-server is not installed: its row is left out")
		return nil, nil
	}
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	host, port, _ := strings.Cut(address, ":")
	p, err := b.start("redis", address, binary, "--bind", host, "--port", port, "--dir", b.dir, "--save", "",
		"--appendonly", "yes", "--appendfsync", "always")
	if err != nil {
		return nil, err
	}
	return p, p.listening(ctx, address)
}

// redisCommand is a command as RESP has it: an array of strings.
func redisCommand(args ...string) []byte {
	text := []byte("*" + strconv.Itoa(len(args)) + "\r\n")
	for _, arg := range args {
		text = append(text, "$"+strconv.Itoa(len(arg))+"\r\n"+arg+"\r\n"...)
	}
	return text
}

// redisAnswers are the ids of records, or errors of one line.
var redisAnswers = answers{
	whole: func(in []byte) (bool, error) {
		lines := 1
		if in[0] == '$' {
			lines = 2
		}
		return bytes.Count(in, []byte("\r\n")) == lines, nil
	},
	good: func(in []byte) bool { return in[0] == '$' },
}
