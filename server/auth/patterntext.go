package auth

import "strings"

// NameText returns a pattern's name as the command line reads it: a final * marks a prefix,
// and \* is a * that is part of the name. Backslashes directly before a * are doubled.
func NameText(name string, kind PatternType) string {
	if kind != Prefixed && name == everything {
		return name
	}
	parts := strings.Split(name, everything)
	for i, part := range parts {
		if i < len(parts)-1 || kind == Prefixed {
			parts[i] += part[len(strings.TrimRight(part, `\`)):]
		}
	}
	text := strings.Join(parts, `\*`)
	if kind == Prefixed {
		text += everything
	}
	return text
}

// ParseNameText is the inverse of NameText.
func ParseNameText(text string) (name string, kind PatternType, ok bool) {
	if text == everything {
		return text, Literal, true
	}
	for {
		part, rest, star := strings.Cut(text, everything)
		if !star {
			name += part
			return name, Literal, name != "" && name != everything // a rule named * would cover every name
		}
		backslashes := len(part) - len(strings.TrimRight(part, `\`))
		name += part[:len(part)-(backslashes+1)/2]
		if backslashes%2 == 0 {
			return name, Prefixed, name != "" && rest == ""
		}
		name, text = name+everything, rest
	}
}
