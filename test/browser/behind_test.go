package browser

import (
	"fmt"
	"strings"
	"time"
)

// behind tells which group has the most to read, and since when it waits.
func (s *site) behind() {
	s.topic("parcels", 2)
	hourAgo := time.Now().Add(-time.Hour).UnixMilli()
	list := make([]string, 900)
	for i := range list {
		list[i] = fmt.Sprintf(`{"partition":1,"value":"parcel %d","timestamp":%d}`, i, hourAgo+int64(i))
	}
	s.call("POST", "/v1/topics/parcels/batches", `{"records":[`+strings.Join(list, ",")+`]}`)
	s.call("PUT", "/v1/groups/couriers/offsets", `{"topic":"parcels","to":"offset","offset":7}`)
	s.show("")
	s.awaitText("Nodes up")
	s.task(effort{clicks: 1}, func() {
		s.press("Groups")
		s.await(fmt.Sprintf(`(() => {
			const first = document.querySelector("[data-group]");
			return first?.dataset.group === "couriers" && first.querySelector("[data-since='%d']") &&
				/893\b.*no active consumers/s.test(first.innerText);
		})()`, hourAgo+7))
	})
	s.checkAccessibility("behind")
}

// standing has a reader that gets records, but does not come past them: the group leads to
// the one at which it stands.
func (s *site) standing() {
	s.topic("mail", 1)
	s.write("mail", 0, 0, 20)
	s.call("PUT", "/v1/groups/postmen/offsets", `{"topic":"mail","to":"offset","offset":12}`)
	s.pollMail()
	s.show("groups?q=post")
	s.task(effort{clicks: 2}, func() {
		s.press("postmen")
		s.await(`document.querySelector("[data-standing]")?.innerText.includes("mail / 0, offset 12")`)
		s.checkAccessibility("standing")
		s.press("the next record")
		s.await(`document.querySelector("[data-record='0/12'] .details")`)
	})
}

// pollMail has a member that commits nothing.
func (s *site) pollMail() {
	s.t.Helper()
	s.call("POST", "/v1/groups/postmen/poll", `{"topics":["mail"],"wait_ms":1000}`, "User-Agent", "mail-sorter/2.1")
}
