package avro

import (
	"math"
	"time"
)

type logical uint8

const (
	noLogical logical = iota
	logicalDecimal
	logicalUUID
	logicalDate
	logicalTime
	logicalTimestamp
	logicalLocalTimestamp
)

type logicalType struct {
	logical          logical
	unit             time.Duration // times and timestamps
	precision, scale int           // decimals
}

// parseLogical ignores an unknown or invalid logical type, as the specification requires.
func parseLogical(n *node, v *value) logicalType {
	switch n.kind.String() + " " + v.stringAt("logicalType") {
	case "bytes decimal", "fixed decimal":
		precision, hasPrecision := v.intAt("precision")
		scale, hasScale := v.intAt("scale")
		fits := n.kind == kindBytes || float64(precision) <= float64(8*n.size-1)*math.Log10(2)
		if hasPrecision && (hasScale || v.get("scale") == nil) && precision >= max(scale, 1) && fits {
			return logicalType{logical: logicalDecimal, precision: precision, scale: scale}
		}
	case "string uuid":
		return logicalType{logical: logicalUUID}
	case "int date":
		return logicalType{logical: logicalDate}
	case "int time-millis":
		return logicalType{logical: logicalTime, unit: time.Millisecond}
	case "long time-micros":
		return logicalType{logical: logicalTime, unit: time.Microsecond}
	case "long timestamp-millis":
		return logicalType{logical: logicalTimestamp, unit: time.Millisecond}
	case "long timestamp-micros":
		return logicalType{logical: logicalTimestamp, unit: time.Microsecond}
	case "long timestamp-nanos":
		return logicalType{logical: logicalTimestamp, unit: time.Nanosecond}
	case "long local-timestamp-millis":
		return logicalType{logical: logicalLocalTimestamp, unit: time.Millisecond}
	case "long local-timestamp-micros":
		return logicalType{logical: logicalLocalTimestamp, unit: time.Microsecond}
	case "long local-timestamp-nanos":
		return logicalType{logical: logicalLocalTimestamp, unit: time.Nanosecond}
	}
	return logicalType{}
}

// checkUUID rejects text on which deserializers fail. Hyphens are optional, as in Python.
func checkUUID(text string) *failure {
	valid := len(text) == 32 || len(text) == 36
	for i := 0; valid && i < len(text); i++ {
		if c := text[i]; len(text) == 36 && (i == 8 || i == 13 || i == 18 || i == 23) {
			valid = c == '-'
		} else {
			valid = '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
		}
	}
	if !valid {
		return failf(`expected a UUID such as "123e4567-e89b-12d3-a456-426614174000", got %q`, abbreviate(text))
	}
	return nil
}
