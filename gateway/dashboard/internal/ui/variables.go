package ui

import (
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
)

var assignment = lazyregexp.New(`^(?:export\s+)?([^\s=]+)=(?:"(.*)"|'(.*)'|(.*))$`)

// ParseVariables reads lines of NAME=VALUE. Values are literal, except that enclosing quotes are removed. Errors do not
// quote the text, because it often contains passwords.
func ParseVariables(text string) (environ []string, err error) {
	for i, line := range strings.Split(string(textfile.Decode([]byte(text))), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		match := assignment().FindStringSubmatch(line)
		if match == nil {
			return nil, errtext.Invalidf("line %d of the variables: must be NAME=VALUE", i+1)
		}
		environ = append(environ, match[1]+"="+match[2]+match[3]+match[4])
	}
	return environ, nil
}
