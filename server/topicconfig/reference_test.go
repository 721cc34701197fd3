package topicconfig

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/manual"
)

func TestReferenceTopicConfigs(t *testing.T) {
	const page = "../../docs/reference/TOPIC-CONFIGS.md"
	const head = "| Name | Type | Default | Valid values | Description |\n|-|-|-|-|-|\n"
	active, idle := head, head
	for i := range definitions {
		d := &definitions[i]
		row := fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n",
			d.name, d.kind, shownDefault(d), shownValues(d), strings.TrimPrefix(d.doc, "Without effect: "))
		if d.idle {
			idle += row
		} else {
			active += row
		}
	}
	manual.CheckSection(t, page, "configs", active)
	manual.CheckSection(t, page, "without effect", strings.Replace(idle, "Description", "Why it has no effect", 1))
}

func shownDefault(d *definition) string {
	n, _ := strconv.ParseInt(d.value, 10, 64)
	hours := n / time.Hour.Milliseconds()
	switch {
	case d.fallback(1) != d.fallback(3):
		return fmt.Sprintf("`%s` or `%s`", d.fallback(3), d.fallback(1))
	case d.value == "":
		return "empty"
	case n == math.MaxInt64:
		return "`" + d.value + "` (no limit)"
	case strings.HasSuffix(d.name, ".ms") && hours > 0:
		return fmt.Sprintf("`%d` (%s)", n, map[bool]string{true: fmt.Sprint(hours/24, "d"), false: fmt.Sprint(hours, "h")}[hours%24 == 0])
	case strings.HasSuffix(d.name, ".bytes") && n > 0 && n%(1<<20) == 0:
		return fmt.Sprintf("`%d` (%d MiB)", n, n>>20)
	}
	return "`" + d.value + "`"
}

func shownValues(d *definition) string {
	switch d.kind {
	case KindInt, KindSmall:
		if bounds := d.bounds(); bounds != "" {
			return strings.TrimPrefix(bounds, "from ")
		}
		return "any"
	case KindRatio:
		return "0 to 1"
	case KindPlaces:
		return "`*`, or `partition:node` pairs"
	case KindSubject:
		return "a name, or empty"
	case KindList:
		return "one or more of `" + strings.Join(d.words, "`, `") + "`"
	}
	return "`" + strings.Join(d.allowed(), "`, `") + "`"
}
