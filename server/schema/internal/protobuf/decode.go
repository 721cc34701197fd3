package protobuf

import (
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func (s *schema) Decode(dst, payload []byte) ([]byte, error) {
	descriptor, body, err := s.split(payload)
	if err != nil {
		return dst, err
	}
	d := decoder{
		schema:    s,
		validator: validator{types: s.types, skipAny: true},
		out:       dst,
		start:     len(dst),
		limit:     int(min(baseJSONBytes+maxExpansion*int64(len(payload)), codec.MaxDocumentBytes)),
	}
	message, err := d.validator.unmarshal(descriptor, body)
	if err != nil {
		return dst, err
	}
	if err := cmp.Or(d.message(message), d.reserve(0)); err != nil {
		return dst, err
	}
	return d.out, nil
}

// decoder writes one record as JSON.
type decoder struct {
	recordBudget
	schema    *schema
	validator validator
	out       []byte
	// The JSON begins at out[start] and may have limit bytes.
	start, limit int
}

// reserve checks that size more bytes of JSON are within the limit.
func (d *decoder) reserve(size int) error {
	if len(d.out)-d.start+size > d.limit {
		return recordLimitError("the JSON exceeds %d bytes, the limit for a record of this size; read the record without decoding", d.limit)
	}
	return nil
}

func (d *decoder) write(text string) { d.out = append(d.out, text...) }

// next begins a field, an item or a map entry.
func (d *decoder) next(field protoreflect.FieldDescriptor) error {
	if last := d.out[len(d.out)-1]; last != '{' && last != '[' {
		d.write(",")
	}
	return cmp.Or(d.addValue(field), d.reserve(0))
}

func (d *decoder) message(message protoreflect.Message) (err error) {
	if err := d.enterMessage(); err != nil {
		return err
	}
	defer d.leaveMessage()
	descriptor := message.Descriptor()
	switch formOf(descriptor) {
	case stringForm:
		text, err := protojson.Marshal(message.Interface())
		if err != nil {
			return fieldError("%s", libraryReason(err))
		}
		d.out = append(d.out, text...)
	case wrapperForm:
		field := descriptor.Fields().Get(0)
		err = d.field(field, message.Get(field))
	case valueForm:
		field := message.WhichOneof(descriptor.Oneofs().Get(0))
		if field == nil || field.Kind() == protoreflect.DoubleKind && nonFiniteName(message.Get(field).Float()) != "" {
			return fieldError("the google.protobuf.Value is unset or not finite, so it has no JSON form")
		}
		err = d.value(field, message.Get(field))
	case decimalForm:
		d.out, err = appendDecimal(d.out, message)
	case anyForm:
		d.write("{")
		err = d.anyFields(getField(message, anyTypeURL).String(), getField(message, anyValue).Bytes())
		d.write("}")
	case objectForm:
		d.write("{")
		err = d.fields(message)
		d.write("}")
	}
	return err
}

// fields does not visit unset fields that have presence, so its cost follows the size of the output.
func (d *decoder) fields(message protoreflect.Message) error {
	fields := slices.Clone(d.schema.implicit[message.Descriptor()])
	for field := range message.Range {
		if field.HasPresence() || field.IsExtension() {
			fields = append(fields, field)
		}
	}
	slices.SortFunc(fields, byNumber)
	for _, field := range fields {
		if err := d.next(field); err != nil {
			return err
		}
		d.write(`"`)
		d.write(fieldName(field))
		d.write(`":`)
		if err := d.field(field, message.Get(field)); err != nil {
			return inField(fieldName(field), err)
		}
	}
	return nil
}

func (d *decoder) anyFields(url string, data []byte) error {
	if url == "" && len(data) == 0 {
		return nil
	}
	d.write(`"@type":`)
	if err := d.string(url); err != nil {
		return err
	}
	descriptor := resolveAny(d.schema.types, url)
	if descriptor == nil {
		d.write(`,"@value":`)
		return d.bytes(data)
	}
	if err := d.enterAny(); err != nil {
		return err
	}
	defer d.leaveAny()
	d.validator.depth = d.depth
	content, err := d.validator.unmarshal(descriptor, data)
	if err != nil {
		return err
	}
	if formOf(descriptor) != objectForm {
		d.write(`,"value":`)
		return d.message(content)
	}
	if err := d.enterMessage(); err != nil {
		return err
	}
	defer d.leaveMessage()
	return d.fields(content)
}

func (d *decoder) field(field protoreflect.FieldDescriptor, value protoreflect.Value) error {
	switch {
	case field.IsMap():
		return d.entries(field, value.Map())
	case field.IsList():
		return d.items(field, value.List())
	}
	return d.value(field, value)
}

func (d *decoder) items(field protoreflect.FieldDescriptor, list protoreflect.List) error {
	d.write("[")
	for i := range list.Len() {
		if err := d.next(field); err != nil {
			return err
		}
		if err := d.value(field, list.Get(i)); err != nil {
			return inItem(i, err)
		}
	}
	d.write("]")
	return nil
}

func (d *decoder) entries(field protoreflect.FieldDescriptor, entries protoreflect.Map) error {
	d.write("{")
	for _, key := range sortedKeys(entries) {
		if err := cmp.Or(d.next(field), d.string(key.String())); err != nil {
			return err
		}
		d.write(":")
		if err := d.value(field.MapValue(), entries.Get(key)); err != nil {
			return inField(key.String(), err)
		}
	}
	d.write("}")
	return nil
}

func sortedKeys(entries protoreflect.Map) []protoreflect.MapKey {
	keys := make([]protoreflect.MapKey, 0, entries.Len())
	for key := range entries.Range {
		keys = append(keys, key)
	}
	if len(keys) < 2 {
		return keys
	}
	switch keys[0].Interface().(type) {
	case int32, int64:
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.Int(), b.Int()) })
	case uint32, uint64:
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.Uint(), b.Uint()) })
	default:
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
	}
	return keys
}

func (d *decoder) value(field protoreflect.FieldDescriptor, value protoreflect.Value) error {
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return d.message(value.Message())
	case protoreflect.StringKind:
		return d.string(value.String())
	case protoreflect.BytesKind:
		return d.bytes(value.Bytes())
	case protoreflect.BoolKind:
		d.out = strconv.AppendBool(d.out, value.Bool())
	case protoreflect.EnumKind:
		if isNullValue(field) {
			d.write("null")
		} else if known := field.Enum().Values().ByNumber(value.Enum()); known != nil {
			return d.string(string(known.Name()))
		} else {
			d.out = strconv.AppendInt(d.out, int64(value.Enum()), 10)
		}
	case protoreflect.FloatKind:
		d.out = appendFloat(d.out, value.Float(), 32)
	case protoreflect.DoubleKind:
		d.out = appendFloat(d.out, value.Float(), 64)
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		d.out = strconv.AppendUint(d.out, value.Uint(), 10)
	default:
		d.out = strconv.AppendInt(d.out, value.Int(), 10)
	}
	return nil
}

func (d *decoder) string(text string) (err error) {
	size := len(text)
	for _, c := range []byte(text) {
		if c < ' ' && strings.IndexByte("\b\f\n\r\t", c) < 0 {
			size += len(`u0000`)
		}
	}
	if err := d.reserve(size); err != nil {
		return err
	}
	if d.out, err = jsontext.AppendQuote(d.out, text); err != nil {
		return fieldError("the string is not valid UTF-8")
	}
	return nil
}

func (d *decoder) bytes(data []byte) error {
	if err := d.reserve(base64.StdEncoding.EncodedLen(len(data))); err != nil {
		return err
	}
	d.out = append(base64.StdEncoding.AppendEncode(append(d.out, '"'), data), '"')
	return nil
}

func appendFloat(dst []byte, f float64, bits int) []byte {
	if name := nonFiniteName(f); name != "" {
		return strconv.AppendQuote(dst, name)
	}
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func nonFiniteName(f float64) string {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return ""
}
