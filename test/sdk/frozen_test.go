package sdk

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// frozenNode pauses the controller, which every client uses. The clients' token has no permission on the cluster.
//
// No wait is longer than the clients' timeouts or the members' sessions, so a client must leave the node to pass.
func frozenNode(w *world) {
	spec := client.TokenSpec{Scope: []client.Grant{
		{Operations: []string{"Read", "Write"}, Pattern: client.Pattern{Type: "Topic", Name: "*"}},
		{Operations: []string{"Read"}, Pattern: client.Pattern{Type: "Group", Name: "*"}},
	}}
	w.must(func(ctx context.Context) error {
		token, err := w.admin.CreateToken(ctx, spec)
		w.token = token.Token
		return err
	})
	var all []*traffic
	var readers []*process // They are idle between the steps, so the pause finds them in long polls.
	for _, d := range w.drivers {
		topic := d.name + "-idle"
		w.createTopic(topic, 3, nil)
		w.createQueue(topic)
		readers = append(readers,
			w.start(d, "member").begin(command{Op: "consume", Topic: topic, Group: topic + "-readers", SessionMs: 300_000}),
			w.start(d, "worker").begin(command{Op: "work", Topic: topic}))
	}
	for _, d := range w.drivers {
		all = append(all, w.startTraffic(d))
	}
	idle := sequence{name: "idle"}
	awaitAll := func() {
		awaitProgress(all)
		records := idle.next(sequenceKeys)
		for _, d := range w.drivers {
			check(w, w.write(w.step(), d.name+"-idle", records))
		}
		for _, p := range readers {
			p.await("gets the new records", func() bool { return idle.distinct(p.printed()) == idle.count() })
		}
	}
	w.awaitInSync()
	first := w.cluster.Members[0]
	w.must(func(ctx context.Context) error {
		_, err := w.admin.MoveController(ctx, int32(first.ID))
		return err
	})
	awaitAll()
	check(w, w.cluster.Pause(first))
	awaitAll()
	// The node now gets to the requests that the clients have abandoned and repeated.
	check(w, w.cluster.Resume(first))
	w.awaitInSync()
	awaitAll()

	for _, tr := range all {
		for _, stop := range tr.stops {
			stop()
		}
		tr.producer.run(command{Op: "flush", Topic: tr.topic})
		stored := w.stored(tr.topic)
		tr.written.checkOnceInOrder(w.T, "topic "+tr.topic, stored)
		tr.sent.checkOnceInOrder(w.T, "topic "+tr.topic, stored)
		tr.follower.awaitRecords(len(stored))
		checkSameRecords(w.T, tr.follower.name, tr.follower.printed(), stored)
	}
}

// awaitInSync is awaitHealthy for a secured cluster.
func (w *world) awaitInSync() {
	w.Helper()
	wait.UntilState(w, "all nodes are alive and in sync", func() (bool, any) {
		c, err := w.admin.Cluster(w.Context())
		down := slices.ContainsFunc(c.Nodes, func(n client.Node) bool { return !n.Alive })
		return err == nil && !down && c.OfflinePartitions+c.UnderReplicatedPartitions == 0, []any{c, err}
	})
}
