package auth

import "strings"

// NameText formats a pattern's name in the command line's syntax. There, a final * marks a prefix, and a *
// inside the name is escaped as \*. Backslashes directly before a * are doubled.
func NameText(name string, kind PatternType) string {
	if kind != Prefixed && name == wildcard {
		return name
	}
	parts := strings.Split(name, wildcard)
	for i, part := range parts {
		if i < len(parts)-1 || kind == Prefixed {
			parts[i] += part[len(strings.TrimRight(part, `\`)):]
		}
	}
	text := strings.Join(parts, `\*`)
	if kind == Prefixed {
		text += wildcard
	}
	return text
}

// ParseNameText is the inverse of NameText.
func ParseNameText(text string) (name string, kind PatternType, ok bool) {
	if text == wildcard {
		return text, Literal, true
	}
	for {
		part, rest, star := strings.Cut(text, wildcard)
		if !star {
			name += part
			return name, Literal, name != "" && name != wildcard // reject an escaped lone *, which an ACL treats as a wildcard
		}
		backslashes := len(part) - len(strings.TrimRight(part, `\`))
		name += part[:len(part)-(backslashes+1)/2]
		if backslashes%2 == 0 {
			return name, Prefixed, name != "" && rest == ""
		}
		name, text = name+wildcard, rest
	}
}
