package topicconfig

import (
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Values with units are rejected rather than converted: nodes of older releases read
// only plain numbers, Kafka does the same, and GB has two common meanings.

// quantity matches a number, possibly with digit groups or an exponent, and its unit.
var quantity = regexp.MustCompile(`^((?:\d{1,3}(?:,\d{3})+|\d[\d_]*)(?:\.\d+)?(?:e\+?\d{1,2})?) *([a-z%]*) *`)

var (
	// dottedThousands matches 1.000, which is a thousand in many countries.
	dottedThousands = regexp.MustCompile(`[1-9]\d*\.\d{3}(?:[^\de]|$)`)
	// capitalM matches 6M, which may be months, minutes or millions.
	capitalM = regexp.MustCompile(`[\d ]M(?:[^A-Za-z]|$)`)
)

// remedy returns the part of an error that names the valid spelling of a rejected
// value, or "" if there is none.
func (d *definition) remedy(value string) string {
	text := strings.ToLower(strings.Trim(clip(value), ` "'`))
	if d.kind == KindBool || d.kind == KindEnum || d.kind == KindList {
		return d.propose(d.spelling(text), "")
	}
	if strings.HasPrefix(d.name, "retention.") && slices.Contains([]string{"forever", "infinite", "infinity", "unlimited", "-1"}, text) {
		return d.propose("-1", " for no limit")
	}
	switch {
	case d.kind == KindRatio:
		if n, ok := total(text, func(unit string) int64 { return oneIf(unit == "%") }); ok {
			return d.propose(strings.TrimSuffix(strings.TrimRight(n.Quo(n, big.NewRat(100, 1)).FloatString(6), "0"), "."), "")
		}
	case dottedThousands.MatchString(text), strings.HasSuffix(d.name, ".ms") && capitalM.MatchString(clip(value)):
		// The smaller reading of an ambiguous retention would delete records.
	case strings.HasSuffix(d.name, ".ms"):
		ms := integer(text, milliseconds)
		return d.propose(ms, " for "+spanText(ms))
	case d.unit() != "":
		return d.sizeRemedy(text)
	case d.kind != KindPlaces && d.kind != KindSubject:
		return d.propose(integer(text, func(unit string) int64 { return oneIf(unit == "") }), "")
	}
	return ""
}

// spanText writes milliseconds in the largest unit that divides them, so that a misread value shows.
func spanText(ms string) string {
	n, _ := strconv.ParseInt(ms, 10, 64) // propose drops an invalid number
	unit := "millisecond"
	for _, larger := range []string{"day", "hour", "minute", "second"} {
		if size := milliseconds(larger); n > 0 && n%size == 0 {
			n, unit = n/size, larger
			break
		}
	}
	if n != 1 {
		unit += "s"
	}
	return fmt.Sprintf("%d %s", n, unit)
}

// inBaseUnit turns a name such as retention.hours into retention.ms, and gives the conversion.
func inBaseUnit(name string) (base, conversion string) {
	dot := strings.LastIndexByte(name, '.') + 1
	switch stem, unit := name[:dot], strings.ToLower(name[dot:]); {
	case milliseconds(unit) > 1 && len(unit) > 1:
		return stem + "ms", fmt.Sprintf(" (multiply %s by %d)", unit, milliseconds(unit))
	case sizeOf(unit, 1024) > 1 && len(unit) > 1:
		return stem + "bytes", fmt.Sprintf(" (multiply %s by %d)", unit, sizeOf(unit, 1024))
	}
	return name, ""
}

// sizeRemedy gives both meanings of a unit such as GB.
func (d *definition) sizeRemedy(text string) string {
	binary := integer(text, func(unit string) int64 { return sizeOf(unit, 1024) })
	decimal := integer(text, func(unit string) int64 { return sizeOf(unit, 1000) })
	m := quantity.FindStringSubmatch(text)
	if binary == decimal || m == nil || m[0] != text {
		return d.propose(binary, "")
	}
	prefix := strings.ToUpper(m[2][:1])
	remedy := d.propose(binary, " for "+m[1]+" "+prefix+"iB")
	if remedy != "" && d.validate(decimal) == "" {
		remedy += ", or " + decimal + " for " + m[1] + " " + prefix + "B"
	}
	return remedy
}

func (d *definition) propose(value, meaning string) string {
	if value == "" || d.validate(value) != "" {
		return ""
	}
	return "; write " + value + meaning
}

// spelling corrects the case of words and the usual synonyms.
func (d *definition) spelling(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(` ,+|[]"'`, r) })
	for i, word := range words {
		switch word {
		case "yes", "on", "1":
			words[i] = "true"
		case "no", "off", "0":
			words[i] = "false"
		case "none":
			words[i] = "uncompressed"
		case "compacted", "compaction":
			words[i] = "compact"
		}
		for _, valid := range d.words {
			if strings.EqualFold(strings.ReplaceAll(word, "_", ""), valid) {
				words[i] = valid
			}
		}
	}
	return strings.Join(words, ",")
}

// total adds up the quantities of a text such as "1d 12h". factor returns 0 for an
// unknown unit.
func total(text string, factor func(unit string) int64) (*big.Rat, bool) {
	sum := new(big.Rat)
	for rest := text; rest != ""; {
		m := quantity.FindStringSubmatch(rest)
		if m == nil || factor(m[2]) == 0 || m[2] == "" && m[0] != text {
			return nil, false
		}
		n, ok := new(big.Rat).SetString(strings.NewReplacer(",", "", "_", "").Replace(m[1]))
		if !ok {
			return nil, false
		}
		sum.Add(sum, n.Mul(n, big.NewRat(factor(m[2]), 1)))
		rest = rest[len(m[0]):]
	}
	return sum, text != ""
}

// integer is the total, rounded, or "". It is never 0 for a positive total, because a
// retention of 0 deletes every record.
func integer(text string, factor func(unit string) int64) string {
	n, ok := total(text, factor)
	if !ok || !n.IsInt() && (n.Cmp(big.NewRat(1, 1)) < 0 || strings.Trim(text, "0123456789.") == "") {
		return ""
	}
	return n.FloatString(0)
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

func milliseconds(unit string) int64 {
	const day = 24 * 3600 * 1000
	switch unit {
	case "", "ms", "millis", "milliseconds":
		return 1
	case "s", "sec", "secs", "second", "seconds":
		return 1000
	case "m", "min", "mins", "minute", "minutes":
		return 60 * 1000
	case "h", "hr", "hrs", "hour", "hours":
		return 3600 * 1000
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	case "month", "months":
		return 30 * day
	case "y", "year", "years":
		return 365 * day
	}
	return 0
}

// sizeOf returns the bytes of a unit. K and KB are powers of base; Ki and KiB are
// always binary.
func sizeOf(unit string, base int64) int64 {
	if unit == "" || unit == "b" || unit == "bytes" {
		return 1
	}
	size := int64(1)
	if strings.HasPrefix(unit[1:], "i") {
		base = 1024
	}
	for _, prefix := range []string{"k", "m", "g", "t"} {
		if size *= base; slices.Contains([]string{prefix, prefix + "b", prefix + "i", prefix + "ib"}, unit) {
			return size
		}
	}
	return 0
}
