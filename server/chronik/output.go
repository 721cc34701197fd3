package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"golang.org/x/term"
)

// writeJSON writes one value on one line. It also escapes the control characters that JSON allows in a string.
func writeJSON(w io.Writer, v any) error {
	var text strings.Builder
	if err := encodeJSON(&text, v); err != nil {
		return err
	}
	_, err := io.WriteString(w, escapeControls(text.String()))
	return err
}

// encodeJSON is writeJSON for records that are printed as the HTTP API returns them.
func encodeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// writeTable writes rows in aligned columns under a header.
func writeTable(w io.Writer, header string, rows [][]any) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, strings.ReplaceAll(header, " ", "\t"))
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = fmt.Sprint(cell)
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	return t.Flush()
}

// isTerminal says whether someone watches w.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// isInteractive reports whether a command can ask for confirmation.
func isInteractive(streams Streams) bool {
	in, ok := streams.In.(*os.File)
	return ok && term.IsTerminal(int(in.Fd())) && isTerminal(streams.Err)
}

// controlsTerminal reports whether r can move the cursor, start an escape sequence or reorder text.
func controlsTerminal(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }

// writeField writes one line of a description, unless the value is empty.
func writeField(w io.Writer, name string, value any) {
	if value != "" {
		fmt.Fprintf(w, "%-19s %v\n", name, value)
	}
}

// localTime returns t in the user's time zone, and nothing for the zero time.
func localTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime)
}

// list joins numbers with commas, "-" for none.
func list[T any](items []T) string {
	if len(items) == 0 {
		return "-"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(items), "[]"), " ", ",")
}
