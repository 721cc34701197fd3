package main

import (
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// followBackup makes the trial restore with a full backup, a continuous backup in S3, and one in a directory.
func followBackup(p *pastedPage) {
	p.withStore()
	p.onSecondMachine()
	p.take(`cluster backup "$BACKUP"`) // TestBackupPages runs it
	serve, serveTrial, restore := p.take("--object-store \"$STORE\""), p.take("chronik serve"), p.take("cluster restore")
	trial := func(backup, records string) {
		p.t.Helper()
		p.start(2, serveTrial)
		if got := p.do(strings.Replace(restore, "backups/monday", backup, 1)); !strings.HasSuffix("\n"+got, records) {
			p.t.Errorf("the trial restore of %s prints %s", backup, got)
		}
		p.wipe(2)
	}

	p.start(1, serve)
	p.do("seq 2 | chronik produce orders")
	p.run("--verify")
	p.do("echo 3 | chronik produce orders")
	p.run("storage backup")
	trial("backups/monday", "\n1\n2\n")
	trial(`"$STORE"`, "\n1\n2\n3\n")

	directory := "file://" + p.t.TempDir()
	p.stop(1)
	p.start(1, "chronik serve --object-store "+directory)
	p.do("echo 4 | chronik produce orders\nchronik storage backup")
	trial(directory, "\n1\n2\n3\n4\n")
	p.run("storage verify", "completely")
	p.run("confirm owner")

	p.stop(1)
	p.start(1, "chronik serve")
	p.run("confirm settings")
}

// followRestore restores a cluster from a restore point, first by copying it and then in place.
func followRestore(p *pastedPage) {
	store := p.withStore()
	p.replace("2026-12-29 09:00", time.Now().Add(2*time.Hour).Format("2006-01-02 15:04"))
	serve := "STORE='s3://backups/chronik?endpoint=" + store.Endpoint + "&credentials=env'\nchronik serve --object-store \"$STORE\""
	p.start(1, serve)
	p.do("seq 2 | chronik produce orders\nchronik storage backup")

	p.wipe(1)
	p.start(1, "chronik serve") // without a store, so that only one cluster has points
	p.run(`storage points "$STORE"`)
	p.do("chronik consume orders", "1\n2\n")

	p.wipe(1)
	p.start(1, serve)
	p.run("--attach")
	p.do("chronik consume orders", "1\n2\n")

	// TestBackupPages and TestDamagedBackupPage run these.
	for _, text := range []string{"restore backups/monday", "points --topic", "--as ", "--from ", "--allow-gaps", "--copies"} {
		p.take(text)
	}
}

func followObjectStorage(p *pastedPage) {
	store := p.withStore()
	p.run("storage check")
	if left := store.Objects(); len(left) > 0 {
		p.t.Errorf("the check left %d objects", len(left))
	}

	n := servertest.Start(p.t, servertest.WithConfig(func(c *config.Config) { c.ObjectStore = store.URL("chronik") }))
	p.do("CHRONIK_SERVER=" + n.URL)
	p.run("topic create", "remote.storage.enable")
	p.run("remote.log.copy.disable")
	p.run("remote.storage.enable=false")
}
