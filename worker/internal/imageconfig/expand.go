package imageconfig

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/muster/muster/internal/text"
)

// expand removes quotes and escapes, and replaces variables with their values in env. If split is set, unquoted
// white space in s separates words.
func expand(s string, env []string, split bool) (words []string, err error) {
	var word strings.Builder
	var quote byte
	inWord := false
	for s != "" {
		c := s[0]
		s = s[1:]
		switch {
		case split && quote == 0 && (c == ' ' || c == '\t'):
			if inWord {
				words = append(words, word.String())
			}
			word.Reset()
			inWord = false
			continue
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case c == '\\' && s != "" && (quote == 0 || quote == '"' && strings.IndexByte(`"$\`, s[0]) >= 0):
			word.WriteByte(s[0])
			s = s[1:]
		case c == '$' && quote != '\'':
			var value string
			if value, s, err = variable(s, env); err != nil {
				return nil, err
			}
			word.WriteString(value)
		default:
			word.WriteByte(c)
		}
		inWord = true
	}
	if quote != 0 {
		return nil, fmt.Errorf("the closing %c is missing", quote)
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}

// variable evaluates the text after a dollar sign: NAME, {NAME}, {NAME:-DEFAULT} or {NAME:+ALTERNATIVE}.
func variable(s string, env []string) (value, rest string, err error) {
	s, braced := strings.CutPrefix(s, "{")
	rest = strings.TrimLeft(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_")
	name := s[:len(s)-len(rest)]
	for _, entry := range env {
		if v, ok := strings.CutPrefix(entry, name+"="); ok {
			value = v
		}
	}
	if !braced {
		if name == "" {
			value = "$"
		}
		return value, rest, nil
	}
	modifier, rest, closed := strings.Cut(rest, "}")
	words, err := expand(modifier[min(2, len(modifier)):], env, false)
	switch operand := strings.Join(words, ""); {
	case !closed || name == "":
		err = errors.New("a variable must be $NAME or ${NAME}")
	case strings.HasPrefix(modifier, ":-"):
		value = cmp.Or(value, operand)
	case strings.HasPrefix(modifier, ":+"):
		if value != "" {
			value = operand
		}
	case modifier != "":
		err = fmt.Errorf("unsupported modifier %s: use :- or :+", text.Quote(modifier))
	}
	return value, rest, err
}
