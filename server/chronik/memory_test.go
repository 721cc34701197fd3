package main

import (
	"testing"

	"github.com/chroniklog/chronik/server/config"
)

func TestConfiguredLimitIncludesMappedFiles(t *testing.T) {
	for _, tt := range []struct {
		configured, limit, want int64 // MiB
		store                   string
	}{
		{0, 460, 0, ""}, {256, 256, 64, ""}, {4096, 4096, 128, ""}, {512, 512, 160, "s3://b"}, {0, 512, 32, "s3://b"},
	} {
		var c config.Config
		c.MemoryLimit, c.ObjectStore = config.Bytes(tt.configured<<20), tt.store
		if got := outsideHeap(c.Fit(tt.limit<<20), tt.limit<<20) >> 20; got != tt.want {
			t.Errorf("%+v: got %d MiB", tt, got)
		}
	}
}
