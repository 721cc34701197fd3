package config

import (
	"cmp"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// cleanWords makes switches and flags with a fixed set of values ignore case and surrounding
// spaces, and accept the words that other programs use for them.
func cleanWords(k *kong.Kong) error {
	return kong.Visit(k.Model, func(node kong.Visitable, next kong.Next) error {
		if f, ok := node.(*kong.Flag); ok && (f.Enum != "" || f.Target.Kind() == reflect.Bool) {
			f.Mapper = cleanWord(f, f.Mapper)
		}
		return next(nil)
	})
}

func cleanWord(f *kong.Flag, decoder kong.Mapper) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		token := ctx.Scan.Peek()
		// The argument after a switch is not its value.
		if text, ok := token.Value.(string); ok && (f.Enum != "" || token.Type == kong.FlagValueToken) {
			ctx.Scan.PushTyped(canonicalWord(f, text), ctx.Scan.Pop().Type)
		}
		return decoder.Decode(ctx, target)
	}
}

// canonicalWord returns an unknown word unchanged, so that the error quotes it.
func canonicalWord(f *kong.Flag, text string) string {
	word := strings.ToLower(textinput.Trim(text))
	synonym := map[string]string{"warning": "warn", "on": "true", "off": "false"}[word]
	for known := range strings.SplitSeq(cmp.Or(f.Enum, "true,false,yes,no,1,0"), ",") {
		if known != "" && (strings.EqualFold(known, word) || known == synonym) {
			return known
		}
	}
	return text
}
