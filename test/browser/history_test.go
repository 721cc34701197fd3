package browser

import (
	"encoding/json"
	"fmt"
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

// lagHistory checks that the overview opens with lag that has ended, and leads to the group that lags most. Group
// couriers has had a lag of 893 since step behind, and the other groups together have less.
func (s *site) lagHistory() {
	const couriers = 893
	var highest int64
	wait.Until(s.t, "the history has the lag of group couriers", func() bool {
		var history struct{ Samples []struct{ Lag int64 } }
		if err := json.Unmarshal([]byte(s.call("GET", "/v1/cluster/lag/history", "")), &history); err != nil {
			s.t.Fatal(err)
		}
		for _, sample := range history.Samples {
			highest = max(highest, sample.Lag)
		}
		return highest >= couriers
	})
	s.call("PUT", "/v1/groups/couriers/offsets", `{"topic":"parcels","to":"offset","offset":400}`)
	s.show("")
	s.await(fmt.Sprintf(`document.querySelector("[data-lags] figcaption")?.innerText.replace(/\D/g, "") >= %d`, highest))
	s.await(fmt.Sprintf(`document.querySelector("[data-lags] [role=img]").ariaLabel.match(/lag (\d+)$/)[1] < %d`, couriers))
	s.await(`/^couriers\s+500\s+0$/.test(document.querySelector("[data-lagging]").innerText)`)
	s.await(`document.querySelector("[data-lagging=postmen]")`)
	s.task(effort{clicks: 1}, func() {
		s.press("couriers")
		s.await(`document.querySelector("[data-lag]")?.dataset.lag === "500"`)
	})
}
