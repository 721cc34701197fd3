// Package proc runs servers and other programs beside a test or benchmark, and measures what they use.
package proc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

const tailBytes = 3000

// Main runs a command with a context that SIGINT and SIGTERM cancel. After an error, it exits with code 1.
func Main(name string, run func(context.Context) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, name+":", err)
		os.Exit(1)
	}
}

// Process is a program that has been started.
type Process struct {
	Cmd  *exec.Cmd
	Log  *os.File      // open until the program ends; nil if it has no log file
	Done chan struct{} // closed when the program has ended
	Err  error         // of its exit; read it after Done
}

// Start runs cmd. Unless log is empty, the program's output is appended to that file.
func Start(cmd *exec.Cmd, log string) (p *Process, err error) {
	p = &Process{Cmd: cmd, Done: make(chan struct{})}
	if log != "" {
		if p.Log, err = os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
			return nil, err
		}
		cmd.Stdout, cmd.Stderr = p.Log, p.Log
	}
	if err := cmd.Start(); err != nil {
		p.Log.Close()
		return nil, err
	}
	go func() {
		defer close(p.Done)
		p.Err = cmd.Wait()
		p.Log.Close()
	}()
	return p, nil
}

// PID is the process id.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Kill sends SIGKILL, and returns when the program has ended.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // it may have ended
	<-p.Done
}

// Stop sends SIGTERM, and kills the program if ctx ends before it does. It returns nil only for the exit code 0.
func (p *Process) Stop(ctx context.Context) error {
	err := p.Cmd.Process.Signal(syscall.SIGTERM)
	if err == nil {
		select {
		case <-p.Done:
			return p.Err
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	p.Kill()
	return errors.Join(fmt.Errorf("stop: %w", err), p.Err)
}

// Await calls check until it succeeds, or the program ends. It polls often, because benchmarks time it.
func (p *Process) Await(ctx context.Context, timeout time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-p.Done:
			return fmt.Errorf("the process ended before it was ready: %s", p.Tail())
		case <-ctx.Done():
			return fmt.Errorf("the process is not ready: %w: %w\n%s", ctx.Err(), err, p.Tail())
		case <-time.After(time.Millisecond):
		}
	}
}

// AwaitHTTP waits until a GET request has the status 200.
func (p *Process) AwaitHTTP(ctx context.Context, timeout time.Duration, url string) error {
	client := &http.Client{Timeout: 2 * time.Second}
	defer client.CloseIdleConnections()
	return p.Await(ctx, timeout, func() error {
		resp, err := httpcall.Get(ctx, client, url)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
}

// Tail returns the name and the end of the log file.
func (p *Process) Tail() string {
	if p.Log == nil {
		return ""
	}
	text, err := os.ReadFile(p.Log.Name())
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s ends with:\n%s", filepath.Base(p.Log.Name()), text[max(0, len(text)-tailBytes):])
}

// Memory returns the resident bytes of a process, and their peak. It works only on Linux.
func Memory(pid int) (resident, peak int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscanf(rest, "%d kB\nVmRSS: %d kB", &peak, &resident)
	return resident << 10, peak << 10, err
}

// DiskBytes is what the files below a directory take on disk.
func DiskBytes(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // a file that a compaction has removed
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			total += allocated(info)
		}
		return nil
	})
	return total
}
