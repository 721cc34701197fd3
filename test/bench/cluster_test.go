package main

import (
	"os"
	"strings"
	"testing"
)

func TestFirstStartReportsTheNodeThatHasExited(t *testing.T) {
	b := &bench{dir: t.TempDir()}
	// The third argument is the node id. The other nodes wait, as they do for a missing peer.
	const script = "#!/bin/sh\n[ \"$3\" = 3 ] && echo address already in use && exit 1\nexec sleep 600\n"
	if err := os.WriteFile(b.file("chronik"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := b.startTrio(t.Context(), b.file("chronik"), "node")
	for _, p := range b.servers {
		p.kill()
	}
	if err == nil || !strings.Contains(err.Error(), "node3.log ends with:\naddress already in use") {
		t.Errorf("the error does not have the log of node 3: %v", err)
	}
}
