package topicconfig

import (
	"errors"
	"strings"
	"testing"
)

func TestRejectedValuesNameAnEquivalent(t *testing.T) {
	for setting, want := range map[string]string{
		"retention.bytes=1.5GB":                  "1610612736 for 1.5 GiB, or 1500000000 for 1.5 GB",
		"retention.bytes=10G":                    "10737418240 for 10 GiB, or 10000000000 for 10 GB",
		"retention.bytes=1.5 GiB":                "1610612736",
		"retention.bytes=0.1Ki":                  "102",
		"retention.bytes=1e9":                    "1000000000",
		"retention.bytes=1,000,000":              "1000000",
		"retention.bytes=unlimited":              "-1 for no limit",
		"segment.bytes=64KB":                     "65536 for 64 KiB", // 64000 is below the minimum
		"retention.ms=7 days":                    "604800000 for 7 days",
		"retention.ms=1d 12h":                    "129600000 for 36 hours",
		"retention.ms=1.5H":                      "5400000 for 90 minutes",
		"retention.ms=30m":                       "1800000 for 30 minutes",
		"retention.ms=1 year":                    "31536000000 for 365 days",
		"retention.ms=6.048E8":                   "604800000 for 7 days",
		"retention.ms=86_400_000":                "86400000 for 1 day",
		"retention.ms=1000.0":                    "1000 for 1 second",
		`retention.ms="5"`:                       "5 for 5 milliseconds",
		"retention.ms=forever":                   "-1 for no limit",
		"min.insync.replicas=2.0":                "2",
		"min.cleanable.dirty.ratio=25%":          "0.25",
		"cleanup.policy=[Compact, Delete]":       "compact,delete",
		"compression.type=none":                  "uncompressed",
		"message.timestamp.type=log_append_time": "LogAppendTime",
		"preallocate=True":                       "true",
		// These are ambiguous.
		"retention.ms=6M": "", "retention.ms=1y 6 M": "", "retention.ms=1.000": "", "retention.ms=1.000d": "", "retention.bytes=1.500GB": "",
		// These have no valid equivalent.
		"retention.bytes=7d": "", "retention.bytes=1,5GB": "", "retention.bytes=1e99": "", "retention.bytes=1e999999999": "",
		"retention.ms=1GB": "", "retention.ms=0.1ms": "", "retention.ms=1.5": "", "retention.ms=1 2": "", "retention.ms=-1d": "",
		"retention.ms=": "", "segment.ms=forever": "", "segment.bytes=1KiB": "", "max.message.bytes=3GB": "",
		"min.insync.replicas=2k": "", "compression.type=gzip,lz4": "",
	} {
		name, value, _ := strings.Cut(setting, "=")
		err := CheckOne(name, value)
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", setting, err)
		} else if _, got, _ := strings.Cut(err.Error(), "; write "); got != want {
			t.Errorf("%s: %v; want the remedy %q", setting, err, want)
		}
	}
}

func TestUnknownNamesNameTheRemedy(t *testing.T) {
	for name, want := range map[string]string{
		"message.max.bytes":   `the topic config is "max.message.bytes"`,
		"log.roll.ms":         `the topic config is "segment.ms"`,
		"log.retention.hours": `"retention.ms", in milliseconds (multiply hours by 3600000)`,
		"retention.days":      `"retention.ms", in milliseconds (multiply days by 86400000)`,
		"retention.mb":        `"retention.bytes", in bytes (multiply mb by 1048576)`,
		"retention":           `"retention.ms", in milliseconds`,
		"num.partitions":      "properties of the topic",
		"replication.factor":  "properties of the topic",
	} {
		if err := CheckName(name); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %s", name, err, want)
		}
	}
}
