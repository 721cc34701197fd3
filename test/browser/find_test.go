package browser

import (
	"encoding/json"
	"fmt"
	"strings"
)

// traceID is that of a record in the topic of the searches.
const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"

// search looks into keys, values and headers, beyond one read, in one partition
// and in all.
func (s *site) search() {
	s.topic("haystack", 1)
	s.write("haystack", 0, 0, 2500)
	s.call("POST", "/v1/topics/haystack/batches", `{"records":[
		{"key":"Needle-1","value":"a"}, {"value":"b needle"}, {"value":"c","headers":[{"name":"x-needle","value":"y"}]},
		{"value":"bmVlZGxl/w==","encoding":"base64"}, {"value":"hay",
		 "headers":[{"name":"traceparent","value":"00-`+traceID+`-00f067aa0ba902b7-01"}]}]}`)
	s.show("topics/haystack")
	s.awaitRows("0/2504", "0/2455", 50)
	s.key("/")
	s.await(`document.activeElement.name === "q"`)
	s.fill("q", "NEEDLE\r")
	s.awaitRows("0/2503", "0/2500", 4)
	s.await(`document.activeElement.name === "q"`) // though its toolbar is another one
	s.await(`location.hash === "#/topics/haystack?q=NEEDLE" && document.querySelector("[data-scanned='2505']")`)
	s.await(`document.querySelector(".key mark")?.innerText === "Needle"`)
	s.fill("q", "record 2\r")
	s.awaitRows("0/2499", "0/2400", 100)
	s.press("Continue search")
	s.awaitRows("0/2499", "0/2300", 200)
	s.fill("q", "nowhere\r")
	s.awaitText("No record contains “nowhere”.")
	s.topic("hay2", 2)
	s.write("hay2", 0, 0, 30)
	s.write("hay2", 1, 0, 30)
	s.show("topics/hay2?q=record+17")
	s.await(`document.querySelectorAll("[data-record]").length === 2`)
	s.show("topics/haystack?q=record&time=1")
	s.awaitRows("0/0", "0/99", 100)
	s.press("Continue search")
	s.awaitRows("0/0", "0/199", 200)
	s.show("topics/hay2?q=record+17&partition=1&offset=17")
	s.awaitRows("1/17", "1/17", 1)
	s.show("topics/hay2?q=record+17&partition=1&offset=18")
	s.awaitText("No record contains")
	s.searchCut()
	s.searchStopped()
}

// first has the page get an answer to its first search that a script makes, from then on
// the node's.
func first(answer string) string {
	return `(() => {
		const ask = window.fetch;
		let first = true;
		window.fetch = (address, options) => {
			if (!first || !String(address).includes("format=ndjson")) return ask(address, options);
			first = false;
			return Promise.resolve(` + answer + `);
		};
	})()`
}

// searchCut: a node that shuts down has not seen all, and the search goes on.
func (s *site) searchCut() {
	s.t.Helper()
	s.with(first(`new Response('{"end":{"reason":"shutdown","next_offset":2505,"search":'+
		'{"scanned_records":0,"scanned_bytes":0,"left_records":2505,"failed":0}}}\n')`), func() {
		s.show("topics/haystack?q=NEEDLE")
		s.awaitRows("0/2503", "0/2500", 4)
	})
}

// searchStopped tells how far it is, and can be stopped and taken up again.
func (s *site) searchStopped() {
	s.t.Helper()
	s.with(first(`new Response(new ReadableStream({start: (out) => out.enqueue(new TextEncoder().encode(
		'{"heartbeat":{"next_offset":2505,"search":{"scanned_records":137000,"scanned_bytes":1,"left_records":375000,"failed":0}}}\n'))}))`),
		func() {
			s.show("topics/haystack?q=NEEDLE")
			s.awaitText("137,000 of 512,000 records")
			s.press("■ Stop")
			s.await(`document.querySelector("[data-search-state=stopped]")`)
			s.press("Continue search")
			s.awaitRows("0/2503", "0/2500", 4)
		})
}

// trace leads from a record to where its trace is shown.
func (s *site) trace() {
	s.show("topics/haystack?partition=0&offset=2504&open=2504")
	s.await(`document.querySelector("[data-trace]")`)
	got := value[string](s.tab, `document.querySelector("[data-trace]").href`)
	if want := "http://127.0.0.1:16686/trace/" + traceID; got != want {
		s.t.Errorf("the trace is at %s, want %s", got, want)
	}
}

// replay copies a record, bytes and headers too.
func (s *site) replay() {
	s.topic("again", 1)
	s.show("topics/values?partition=0&offset=0&open=0")
	s.press("Replay")
	s.fill("target", "again")
	s.press("Replay")
	s.awaitText("Written to partition 0 at offset 0")
	s.show("topics/values?partition=0&offset=1&open=1")
	s.press("Replay")
	s.fill("target", "no such/topic")
	s.expect("400")
	s.press("Replay")
	s.awaitText("Nothing was changed")
	s.fill("target", "again")
	s.press("Replay")
	s.awaitText("Written to partition 0 at offset 1")
	s.show("topics/values?partition=0&offset=0&open=0")
	s.awaitLoaded()
	s.task(effort{clicks: 2, entries: 2}, func() {
		s.press("Replay")
		s.fill("target", "again")
		s.fill("value", `{"id":7}`)
		s.press("Replay")
		s.awaitText("Written to partition 0 at offset 2")
	})
	if got := s.call("GET", "/v1/topics/again/partitions/0/records/2", ""); got != `{"id":7}` {
		s.t.Errorf("the changed record is %s", got)
	}
	var from, to struct{ Records []map[string]any }
	for topic, page := range map[string]any{"values": &from, "again": &to} {
		text := s.call("GET", "/v1/topics/"+topic+"/partitions/0/records?offset=0&limit=2", "")
		if err := json.Unmarshal([]byte(text), page); err != nil {
			s.t.Fatal(err)
		}
	}
	for i := range 2 {
		for _, member := range []string{"key", "key_encoding", "value", "encoding", "headers"} {
			want, got := fmt.Sprint(from.Records[i][member]), fmt.Sprint(to.Records[i][member])
			if want != got {
				s.t.Errorf("record %d: %s is %s, want %s", i, member, got, want)
			}
		}
	}
}

// returned sends records that failed back to where they came from, all at once.
func (s *site) returned() {
	s.topic("failed", 2)
	s.topic("origin", 1)
	var list []string
	for i := range 70 {
		list = append(list, fmt.Sprintf(`{"partition":%d,"key":"k%d","value":"%d","headers":[
			{"name":"kafka_dlt-original-topic","value":"origin"},{"name":"source","value":"web"}]}`, i%2, i, i))
	}
	s.call("POST", "/v1/topics/failed/batches", `{"records":[`+strings.Join(list, ",")+`,{"value":"of nowhere"}]}`)
	s.show("topics/failed")
	s.awaitText("of nowhere")
	s.task(effort{clicks: 3}, func() {
		s.unfold("more")
		s.press("Replay dead letters")
		s.await(`document.querySelector("[data-back=origin]")?.innerText.includes("70")`)
		s.awaitText("Skipped (no original topic header): 1")
		s.checkAccessibility("sent back")
		s.press("Replay")
		s.awaitText("70 of 70 records were written")
	})
	got := s.call("GET", "/v1/topics/origin/records?from=earliest&limit=100", "")
	if strings.Count(got, `"name":"source"`) != 70 || strings.Contains(got, "kafka_dlt") {
		s.t.Errorf("what was sent back: %.500s", got)
	}
	s.press("Close")
	s.await(`document.activeElement.innerText === "Replay dead letters"`) // the returning focus scrolls the page
	s.press("Next")
	s.await(`location.hash.includes("cursor")`)
	s.await(`!document.querySelector(".stale") && document.querySelectorAll("[data-record]").length === 21`)
	s.unfold("more")
	s.press("Replay dead letters")
	s.await(`/\b2[01]\b/.test(document.querySelector("[data-back=origin]")?.innerText)`)
}

// importCSV imports a file without rows, one as strings and one with types, and finds only the last by a number.
func (s *site) importCSV() {
	s.topic("imported", 1)
	s.show("topics/imported")
	s.press("Import CSV")
	upload := func(text, want string) {
		s.await(fmt.Sprintf(`(() => {
			const files = new DataTransfer(), input = document.querySelector("input[name=file]");
			files.items.add(new File([%q], "a.csv"));
			return input && (input.files = files.files).length;
		})()`, text))
		s.press("Import")
		s.awaitText(want)
	}
	upload("id,note\n", "only a header row")
	upload("id,note\n1,a\n2,b\n", "Records written: 2.")
	s.await(`document.querySelector("[name=infer_types]").click() ?? true`)
	upload("id,note\n2,=c\n", "Records written: 1.")
	s.press("Close")
	s.show("topics/imported?where=json.id%3D%3D2&cols=note")
	s.awaitRows("0/2", "0/2", 1)
	s.awaitText(`the string "2" does not equal the number 2`)
	got := s.call("GET", value[string](s.tab, `document.querySelector("[data-export-csv]").getAttribute("href")`), "")
	if !strings.HasPrefix(got, "\ufeffpartition,offset,timestamp,key,value,json.note,key_encoding,encoding,schema_error\n0,2,") ||
		!strings.Contains(got, ",'=c,") {
		s.t.Errorf("the export is %q", got)
	}
}

// export downloads what the page shows and all after it.
func (s *site) export() {
	s.show("topics/pages?offset=60")
	s.await(`document.querySelector("[data-export]")`)
	s.await(`document.querySelector("[data-export]").download === "pages-0.ndjson"`)
	target := value[string](s.tab, `document.querySelector("[data-export]").getAttribute("href")`)
	lines := strings.Split(strings.TrimSpace(s.call("GET", target, "")), "\n")
	if len(lines) != 61 || !strings.Contains(lines[0], `"offset":60,`) || !strings.Contains(lines[60], `"offset":120,`) {
		s.t.Errorf("%d lines, from %.300s to %.300s", len(lines), lines[0], lines[len(lines)-1])
	}
}

// consumers are the groups that read a topic. The steps before made one.
func (s *site) consumers() {
	s.show("topics/jobs/consumers")
	s.await(`document.querySelector("[data-consumer=workers]")`)
	s.press("workers")
	s.await(`location.hash === "#/groups/workers"`)
	s.show("topics/pages/consumers")
	s.awaitText("No consumer group reads this topic.")
}

// kcat is offered where a Kafka client can do the same.
func (s *site) kcat() {
	for view, want := range map[string]string{
		"topics/pages?offset=60":    " -C -t pages -e -p 0 -o 60 -c 50",
		"topics/jobs?from=earliest": " -C -t jobs -e -o beginning",
		"topics/pages?tail=1":       " -C -t pages -p 0 -o end",
	} {
		s.show(view)
		s.awaitText("node 1")
		s.awaitLoaded()
		s.unfold("more")
		s.press("Copy as curl")
		s.awaitText("kcat -b " + s.cluster.Nodes[0].Kafka + want)
	}
}
