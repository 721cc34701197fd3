package browser

import (
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/servertest"
)

// The console shows a queue with its dead letters, pauses it and redrives it. Names, reasons and values stay text.
func TestBrowserQueues(t *testing.T) {
	t.Parallel()
	browser(t) // skip before a node is started
	const markup = `<img src=x>&amp;`
	c := servertest.StartCluster(t, 1)
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c}
	cells := func(row string, want ...string) {
		t.Helper()
		s.await(`document.querySelector("` + row + `")`)
		got := value[[]string](s.tab, `[...document.querySelectorAll("`+row+` > td")].map((e) => e.innerText.trim())`)
		if got = slices.DeleteFunc(got, func(cell string) bool { return !slices.Contains(want, cell) }); !slices.Equal(got, want) {
			t.Errorf("%s has %q of %q:\n%s", row, got, want, s.text())
		}
	}

	s.show("queues")
	s.awaitText("No queues yet", "/v1/topics/jobs/records", "/v1/queues/workers/receive")
	s.shot("no queues")

	api, err := client.New(c.Nodes[0].URL)
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	for _, job := range []string{markup, "second", "third"} {
		if _, err := api.Append(t.Context(), "jobs", client.OutRecord{Value: []byte(job)}, "", client.ProduceOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	got, err := api.Receive(t.Context(), "workers", client.Receive{Topics: []string{"jobs"}, WaitMs: 60_000})
	if err != nil || len(got.Records) != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	reject := client.Reject{Receipt: got.Records[0].Receipt, Reason: "bad " + markup}
	if _, err := api.Ack(t.Context(), "workers", client.Acks{Reject: []client.Reject{reject}}); err != nil {
		t.Fatal(err)
	}

	s.show("queues")
	cells("[data-queue=workers]", "active", "2", "0", "0", "1", "0", "jobs")
	s.checkAccessibility("queues")
	s.shot("queues")

	s.press("workers")
	cells("[data-job=dead]", "bad "+markup, "1", markup)
	s.checkAccessibility("queue")
	s.shot("queue")

	s.press("Pause")
	s.awaitText("paused", "Resume")
	s.press("Redrive")
	s.awaitText("This delivers 1 dead record again")
	s.press("Deliver again")
	s.awaitText("Redriven records: 1")
	if q, err := api.Queue(t.Context(), "workers"); err != nil || !q.Paused || q.Dead != 0 || q.Waiting != 3 {
		t.Errorf("%+v, %v", q, err)
	}
	s.await(`!document.querySelector(".title [aria-disabled=true]")`)
	s.press("Resume")
	s.awaitText("Pause")

	const phone = 375
	s.do(chromedp.EmulateViewport(phone, 720, chromedp.EmulateMobile))
	if width := value[int](s.tab, `document.documentElement.scrollWidth`); width > phone {
		t.Errorf("the page is %d px wide on a phone", width)
	}
	s.shot("queue on a phone")

	const odd = markup + `/é?#%2F'`
	if _, err := api.CreateQueue(t.Context(), odd, client.QueueSpec{Topics: []string{"jobs"}, NoDeadLetters: true}); err != nil {
		t.Fatal(err)
	}
	s.show("queues")
	s.awaitText(odd)
	value[bool](s.tab, `document.querySelector("[data-queue^='<'] a").click(), true`)
	s.awaitText(odd, "This queue has no dead-letter topic")
}

// A change with warnings waits for a confirmation, which an edit of the form withdraws.
func TestBrowserConfirmsARepeatOfJobs(t *testing.T) {
	t.Parallel()
	browser(t)
	c := servertest.StartCluster(t, 1)
	s := &site{tab: openTab(t, c.Nodes[0].URL), cluster: c}
	api, err := client.New(c.Nodes[0].URL)
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	if _, err := api.Append(t.Context(), "jobs", client.OutRecord{Value: []byte("job")}, "", client.ProduceOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.CreateQueue(t.Context(), "old", client.QueueSpec{Topics: []string{"jobs"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.PurgeQueue(t.Context(), "old", false); err != nil {
		t.Fatal(err)
	}

	s.show("queues")
	s.press("New queue")
	s.await(`document.querySelector("dialog[open]")`)
	s.fill("name", "new")
	s.fill("topics", "jobs")
	s.press("Create")
	s.awaitText("Nothing has changed yet", "will deliver 1 existing record of topic jobs")
	s.checkAccessibility("confirmation")
	s.shot("confirmation")
	s.fill("stateFrom", "old")
	s.await(`!document.querySelector("[data-confirmation]")`)
	s.press("Create")
	s.awaitText("is not paused")
	if q, err := api.Queue(t.Context(), "new"); !client.IsStatus(err, 404) {
		t.Fatalf("before the confirmation: %+v, %v", q, err)
	}
	s.press("Create anyway")
	s.await(`!document.querySelector("dialog[open]")`)
	if q, err := api.Queue(t.Context(), "new"); err != nil || q.Waiting != 0 {
		t.Errorf("%+v, %v", q, err)
	}

	s.show("topics")
	s.press("New topic")
	s.await(`document.querySelector("dialog[open]")`)
	s.fill("name", "brief")
	s.fill("configs", "retention.ms=7")
	s.press("Create")
	s.awaitText("Nothing has changed yet", "keeps records for 7 milliseconds")
}
