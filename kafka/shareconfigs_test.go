package kafka

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/manual"
)

//test:quick
func TestReferenceShareConfigs(t *testing.T) {
	var b strings.Builder
	b.WriteString("| Config | Default | Value | Meaning |\n|-|-|-|-|\n")
	for _, c := range slices.Concat(shareConfigs(), consumerConfigs()) {
		_, rule := c.parse(strings.Repeat("?", 1000))
		initial := strings.ReplaceAll("`"+c.initial+"`", "``", "")
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", c.name, initial, strings.TrimPrefix(rule.Error(), "must be "), c.doc)
	}
	manual.CheckSection(t, "../docs/reference/SHARE-CONFIGS.md", "share-configs", b.String())
}

func TestShareConfigsChangeSettings(t *testing.T) {
	s := queue.KafkaDefaults()
	if set := setShareConfigs(&s); len(set) != 0 {
		t.Errorf("the defaults differ from those of a queue: %v", set)
	}
	changes := map[string]*string{
		"share.auto.offset.reset": new(" by_duration:P1DT1H\r\n"), "share.delivery.count.limit": new("+3"),
		"share.isolation.level": new("READ_COMMITTED"), "share.partition.max.record.locks": new("100"),
		"share.record.lock.duration.ms": new("15000"), shareRenewEnable: new("False"),
		shareSessionTimeout: new("60000"), shareHeartbeatInterval: new("6000"),
	}
	if err := changeShareConfigs(&s, changes); err != nil {
		t.Fatal(err)
	}
	want := queue.Settings{
		From: queue.Start{Age: 25 * time.Hour}, MaxDeliveries: 3, MaxLocked: 100, Lock: 15 * time.Second, KafkaConfigs: s.KafkaConfigs,
	}
	session, heartbeat := shareTimes(&s)
	if !reflect.DeepEqual(s, want) || session != time.Minute || heartbeat != 6*time.Second || renewAllowed(&s) {
		t.Errorf("the settings are %+v", s)
	}
	// Change only the field, as the HTTP API does. The Kafka config must reflect the change.
	s.MaxDeliveries = 50
	if set := setShareConfigs(&s); set["share.delivery.count.limit"] != "50" || set["share.auto.offset.reset"] != "by_duration:P1DT1H" {
		t.Errorf("the configs are %v", set)
	}
	for name := range changes {
		changes[name] = nil
	}
	if err := changeShareConfigs(&s, changes); err != nil || !reflect.DeepEqual(s, queue.KafkaDefaults()) {
		t.Errorf("after deleting the configs: %+v, %v", s, err)
	}
}

func FuzzParseStart(f *testing.F) {
	for _, seed := range []string{
		"earliest", "LATEST", "by_duration:PT0S", "by_duration:P99999DT1H2M3.000000001S", "by_duration:P999999D",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		start, err := parseStart(value)
		if err != nil {
			return
		}
		again, err := parseStart(formatStart(start))
		if err != nil || start.Age < 0 || again != start {
			t.Errorf("%q is %+v, which is shown as %q: %+v, %v", value, start, formatStart(start), again, err)
		}
	})
}
