package config

import (
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// cleanLists makes every comma-separated flag ignore the spaces, line breaks and extra commas
// around its items, whether the value comes from the command line, the environment or the file.
func cleanLists(k *kong.Kong) error {
	return kong.Visit(k.Model, func(node kong.Visitable, next kong.Next) error {
		if f, ok := node.(*kong.Flag); ok && f.IsSlice() && f.Tag.Sep == ',' {
			f.Mapper = cleanList(f, f.Mapper)
		}
		return next(nil)
	})
}

func cleanList(f *kong.Flag, decoder kong.Mapper) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		if text, ok := ctx.Scan.Peek().Value.(string); ok {
			// A blank value is left as it is: without an item, a flag that restricts something would not.
			if items := listItems(f, text); len(items) > 0 {
				ctx.Scan.PushTyped(kong.JoinEscaped(items, ','), ctx.Scan.Pop().Type)
			}
		}
		return decoder.Decode(ctx, target)
	}
}

// hostEntry matches an entry of --allowed-hosts. A comment and a mistyped "* .example.com" stay
// whole and match no request, because their words would allow hosts that were not meant.
var hostEntry = regexp.MustCompile(`#(?:[^,\r\n]|,[ \t])*|\*[\t\pZ][^,\r\n]*|[^,\s\pZ\x{feff}]+`)

func listItems(f *kong.Flag, text string) (items []string) {
	if f.Name == "allowed-hosts" {
		for _, entry := range hostEntry.FindAllString(text, -1) {
			items = append(items, textinput.Trim(entry))
		}
		return items
	}
	split := textinput.List // the name of a group or role may contain spaces
	if f.PlaceHolder == "TOPIC" || strings.Contains(f.PlaceHolder, "HOST") {
		split = textinput.Words
	}
	for _, part := range kong.SplitEscaped(text, ',') {
		if strings.Contains(part, ",") { // it was escaped
			items = append(items, textinput.Trim(part))
		} else {
			items = append(items, split(part)...)
		}
	}
	return items
}

// takesList reports whether a setting has several values. Some of those are strings in Config.
func takesList(f *kong.Flag) bool {
	return f.IsSlice() || slices.Contains([]string{
		"http", "http-advertise", "kafka", "kafka-advertise", "oidc-extra-audiences", "oidc-scopes",
	}, f.Name)
}

// hostOf returns the host of an entry of --allowed-hosts that was pasted as a URL, and otherwise the entry.
func hostOf(entry string) string {
	if u, err := url.Parse(entry); err == nil && u.Host != "" {
		return u.Host
	}
	return strings.TrimSuffix(entry, "/")
}
