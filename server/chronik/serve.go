package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/telemetry"
)

// ServeCmd runs a node.
type ServeCmd struct {
	config.Config `embed:""`
}

// Help shows examples.
func (ServeCmd) Help() string {
	return `You can also set each flag with an environment variable or in the YAML file given by
--config. Flags override environment variables, which override the file.

On SIGTERM or SIGINT the node shuts down gracefully: it fails its readiness check, closes
streams, finishes requests and syncs everything to disk. A second signal stops it
immediately. Acknowledged records are not lost in either case.

Examples:

    chronik serve
    chronik serve --data-dir /var/lib/chronik --http 127.0.0.1:9000
    chronik serve --config /etc/chronik.yaml`
}

// Run starts the node and returns when ctx has ended and everything is closed.
// A node that cannot go on ends the process: it must answer nothing more.
func (c ServeCmd) Run(ctx context.Context, streams Streams, strange []stranger) error {
	logger, err := telemetry.NewLogger(streams.Err, c.LogLevel, c.LogFormat)
	if err != nil {
		return err
	}
	telemetry.AdoptLog(logger)
	for _, s := range strange {
		if s.meant != "" {
			logger.Warn("this variable has no effect", "variable", s.name, "did_you_mean", s.meant)
		} else {
			logger.Warn("this variable has no effect", "variable", s.name)
		}
	}
	for _, warning := range c.Warnings() {
		logger.Warn("part of the configuration has no effect", "cause", warning)
	}
	memory, err := limitMemory(c.MemoryLimit)
	if err != nil {
		return err
	}
	cfg := c.Fit(memory)
	if cfg.ObjectStore != "" {
		reserveOutsideHeap(memory, int64(cfg.ObjectStoreReadBytes))
	}
	logger.Info("build", "version", buildVersion(), "commit", buildCommit())
	logger.Info("memory", "limit", config.Bytes(memory&^(1<<20-1)).String(), "in_flight", cfg.MaxInFlightBytes.String(),
		"tail_cache", cfg.TailCacheBytes.String(), "unwritten", cfg.MaxUnwrittenBytes.String(),
		"compaction", cfg.CompactionBytes.String())
	o := node.Options{Version: buildVersion(), Logger: logger, Fatal: func(error) { os.Exit(exitFailed) }}
	o.Tuning.QueueMemoryBytes = config.QueueMemory(memory)
	o.Tuning.KeyIndexBytes = config.KeyIndexMemory(memory)
	if c.SecretFile != "" { // without it SIGHUP ends the node, as ever
		reload := make(chan os.Signal, 1)
		signal.Notify(reload, syscall.SIGHUP)
		defer signal.Stop(reload)
		o.Reload = reload
	}
	if isTerminal(streams.Err) {
		o.Ready = func(n *node.Node) { greet(streams, n.URL(), c.DataDir, c.SecretFile) }
	}
	var releasing sync.WaitGroup
	defer releasing.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	releasing.Go(func() { releaseMemoryAfterBursts(running) })
	return node.Run(ctx, cfg, o)
}

// greet tells a person where to go on.
func greet(streams Streams, url, dataDir, secretFile string) {
	if secretFile != "" {
		url = strings.Replace(url, "http://", "https://", 1)
		fmt.Fprintf(streams.Err, `
Chronik %s is ready, data in %s
  HTTP API      %s/v1/topics
  first user    chronik user create NAME --role admin --secret-file %s --server %[3]s
  then          curl --cacert %[5]s -u NAME %[3]s/v1/topics

`, buildVersion(), dataDir, url, shellWord(secretFile), shellWord(beside(secretFile)))
		return
	}
	fmt.Fprintf(streams.Err, `
Chronik %s is ready, data in %s
  HTTP API      %s/v1/topics
  OpenAPI       %s/openapi.json
  try           curl -d hello %s/v1/topics/greetings/records

`, buildVersion(), dataDir, url, url, url)
}
