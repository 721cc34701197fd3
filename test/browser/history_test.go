package browser

import (
	"encoding/json"
	"slices"

	"github.com/chroniklog/chronik/test/wait"
)

// history checks that the overview plots rates with its first reading.
func (s *site) history() {
	type sample struct {
		Age float64 `json:"age_seconds"`
	}
	wait.Until(s.t, "the history has two samples that the console uses", func() bool {
		var history struct{ Samples []sample }
		if err := json.Unmarshal([]byte(s.call("GET", "/v1/cluster/load/history", "")), &history); err != nil {
			s.t.Fatal(err)
		}
		return len(slices.DeleteFunc(history.Samples, func(s sample) bool { return s.Age < 1 })) >= 2
	})
	// Only the first reading gets a response, so a rate can come only from the history.
	const oneReading = `(() => {
		const send = window.fetch;
		let readings = 0;
		window.fetch = (address, options) =>
			String(address).endsWith("/v1/cluster/load") && readings++ > 0 ? new Promise(() => {}) : send(address, options);
	})()`
	s.with(oneReading, func() {
		s.show("")
		s.await(`document.querySelector(".plot [role=img]")?.getAttribute("aria-label").match(/ \d/)`)
	})
}
