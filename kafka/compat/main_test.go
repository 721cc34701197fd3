package compat

import (
	"os"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/test/chaos"
)

// built is the binary that all tests share.
var built struct {
	once     sync.Once
	dir, bin string
	err      error
}

func TestMain(m *testing.M) {
	m.Run()
	_ = os.RemoveAll(built.dir) // it is a temporary directory
}

func buildChronik(t *testing.T) string {
	t.Helper()
	built.once.Do(func() {
		built.dir, built.err = os.MkdirTemp("", "chronik-compat-")
		if built.err == nil {
			built.bin, built.err = chaos.Build(built.dir)
		}
	})
	noError(t, built.err)
	return built.bin
}
