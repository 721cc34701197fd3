package textinput

import (
	"encoding/binary"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(text string, order binary.AppendByteOrder) (b []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return b
}

// saved returns the files that editors and shells write for a text.
func saved(text string) [][]byte {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return [][]byte{
		[]byte(text), []byte(crlf), []byte(BOM + crlf), []byte(strings.ReplaceAll(text, "\n", "\r")),
		[]byte(strings.TrimSuffix(text, "\n")), []byte(text + "\n\n"),
		inUTF16(BOM+crlf, binary.LittleEndian), inUTF16(BOM+text, binary.BigEndian), inUTF16(text, binary.LittleEndian),
	}
}

func TestLists(t *testing.T) {
	for _, text := range []string{"a,b", " a , b ,", "a\nb\n", "a,\r\nb,\r\n", BOM + "a,,\u00a0b\t"} {
		if list, words := List(text), Words(text); !slices.Equal(list, []string{"a", "b"}) || !slices.Equal(words, list) {
			t.Errorf("%q: %q and %q", text, list, words)
		}
	}
	if len(List("a b")) != 1 || len(Words("a b")) != 2 {
		t.Error("a space must separate only words")
	}
}

func TestLine(t *testing.T) {
	for _, file := range saved("pass wörd \n") {
		if line, ok := Line(file); !ok || line != "pass wörd " {
			t.Errorf("%q: %q, %v", file, line, ok)
		}
	}
	for file, want := range map[string]bool{"": false, BOM + "\n": false, "a\nb": false, "\na\n \t\n": true, "gr\xfcn": true} {
		if _, ok := Line([]byte(file)); ok != want {
			t.Errorf("%q: %v", file, ok)
		}
	}
}

func TestPEMKeepsEveryBlock(t *testing.T) {
	one := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("der")}))
	cut := strings.TrimSpace(one)
	for _, two := range []string{one + one, one + BOM + one, cut + one, cut + BOM + one, strings.ReplaceAll(one+one, "\n", " \n  ")} {
		for _, file := range saved(two) {
			clean, err := PEM(file)
			first, rest := pem.Decode(clean)
			if second, _ := pem.Decode(rest); first == nil || second == nil {
				t.Errorf("%q lost a block: %v", file, err)
			}
		}
	}
}

func TestPEMReportsADamagedBlock(t *testing.T) {
	one := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("der")}))
	for _, damaged := range []string{one[1:], one[:len(one)-2] + "\n", one[:30] + "\n", strings.Replace(one, "ZGVy", "ZG…", 1)} {
		for _, file := range []string{one + damaged, damaged + one} {
			if _, err := PEM([]byte(file)); err == nil || !strings.Contains(err.Error(), "1 of its 2") {
				t.Errorf("%q: %v", file, err)
			}
		}
	}
	if _, err := PEM([]byte("subject=a\n" + one + "# " + strings.ReplaceAll(one, "\n", "\n# "))); err != nil {
		t.Errorf("text around a block: %v", err)
	}
}

func FuzzUTF8(f *testing.F) {
	f.Add("{\"é\": \"😀\"}")
	f.Add("\xff\xfe\x00\xd8")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = PEM([]byte(text))
		if got, err := UTF8([]byte(text)); err == nil && !utf8.Valid(got) {
			t.Fatalf("%q became %q", text, got)
		}
		if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return
		}
		if got, err := UTF8(inUTF16(BOM+text, binary.LittleEndian)); err != nil || string(got) != text {
			t.Fatalf("%q became %q: %v", text, got, err)
		}
	})
}
