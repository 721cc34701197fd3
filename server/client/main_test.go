package client_test

import (
	"context"
	"log"
	"log/slog"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(withNode{m}) }

// withNode runs the tests next to a real node, which the examples find in CHRONIK_SERVER.
type withNode struct{ m *testing.M }

func (w withNode) Run() int {
	dir, err := os.MkdirTemp("", "chronik-examples")
	if err != nil {
		log.Panic(err)
	}
	defer os.RemoveAll(dir)
	cfg := config.Default()
	cfg.DataDir, cfg.HTTP, cfg.Kafka, cfg.Peer = dir, "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.JournalBytes = 1 << 20
	n, err := node.Start(context.Background(), cfg, node.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Panic(err)
	}
	defer n.Shutdown(context.Background())
	os.Setenv("CHRONIK_SERVER", n.URL())
	return w.m.Run()
}
