package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/test/internal/proc"
	"github.com/chroniklog/chronik/test/loopback"
)

// process is a server that runs beside us and ends with us.
type process struct {
	*proc.Process
	name    string
	address string
	mates   []*process // of a cluster, itself included: they share the work
}

// freeAddress is a loopback address whose port was free a moment ago.
func freeAddress() (string, error) { return loopback.Usual().Address() }

// start runs a server; it is killed when this process dies.
func start(dir, name, address, binary string, args ...string) (*process, error) {
	cmd := exec.Command(binary, args...)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p, err := proc.Start(cmd, filepath.Join(dir, name+".log"))
	if err != nil {
		return nil, err
	}
	return &process{Process: p, name: name, address: address}, nil
}

// mate spreads clients evenly over the server's cluster, if it has one.
func (p *process) mate(client int) *process {
	if p.mates == nil {
		return p
	}
	return p.mates[client%len(p.mates)]
}

// cpu is the CPU seconds of the server, or of all of its cluster.
func (p *process) cpu() float64 {
	if p.mates == nil {
		return processCPU(p.PID())
	}
	total := 0.0
	for _, m := range p.mates {
		total += processCPU(m.PID())
	}
	return total
}

// kill and stop wait for the end. p may be nil.
func (p *process) kill() {
	if p != nil {
		p.Kill()
	}
}

func (p *process) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if p != nil {
		_ = p.Stop(ctx) // it may have ended
	}
}

const readyTimeout = 2 * time.Minute

// ready waits until check succeeds or the process ends.
func (p *process) ready(ctx context.Context, check func() error) error {
	return p.Await(ctx, readyTimeout, check)
}

func (p *process) readyHTTP(ctx context.Context, path string) error {
	return p.AwaitHTTP(ctx, readyTimeout, "http://"+p.address+path)
}

// listening waits until an address of the server accepts connections.
func (p *process) listening(ctx context.Context, address string) error {
	return p.ready(ctx, func() error { return dialable(address) })
}

// child runs this program under another name and decodes what it prints.
func child(ctx context.Context, out any, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, args...)
	var said bytes.Buffer
	cmd.Stderr = &said
	text, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("bench %s: %w: %s", args[0], err, said.Bytes())
	}
	return json.Unmarshal(text, out)
}
