package traefik

import (
	"cmp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// maxMatches limits the routes of one rule, because each "&&" multiplies them.
const maxMatches = 100

var ruleToken = lazyregexp.New("`[^`]*`|\"[^\"]*\"|\\w+|&&|\\|\\||\\S")

// match is the host and path of one route. An empty field matches all requests.
type match struct {
	host, path string
	exact      bool
}

// parseRule returns the alternatives of a router's rule, or nil if routes cannot express it.
func parseRule(rule string) []match {
	p := &ruleParser{tokens: ruleToken().FindAllString(rule, -1)}
	if matches := p.or(); !p.failed && len(p.tokens) == 0 {
		return matches
	}
	return nil
}

type ruleParser struct {
	tokens []string
	failed bool
}

func (p *ruleParser) next() (token string) {
	if len(p.tokens) > 0 {
		token, p.tokens = p.tokens[0], p.tokens[1:]
	}
	return token
}

func (p *ruleParser) accept(token string) bool {
	found := !p.failed && len(p.tokens) > 0 && p.tokens[0] == token
	if found {
		p.next()
	}
	return found
}

func (p *ruleParser) require(ok bool) { p.failed = p.failed || !ok }

func (p *ruleParser) or() []match {
	matches := p.and()
	for p.accept("||") {
		matches = append(matches, p.and()...)
	}
	return matches
}

func (p *ruleParser) and() []match {
	matches := p.operand()
	for p.accept("&&") {
		var both []match
		right := p.operand()
		if p.require(len(matches)*len(right) <= maxMatches); p.failed {
			return nil
		}
		for _, a := range matches {
			for _, b := range right {
				p.require((a.host == "" || b.host == "") && (a.path == "" || b.path == ""))
				both = append(both, match{cmp.Or(a.host, b.host), cmp.Or(a.path, b.path), a.exact || b.exact})
			}
		}
		matches = both
	}
	return matches
}

func (p *ruleParser) operand() (matches []match) {
	if p.accept("(") {
		matches = p.or()
		p.require(p.accept(")"))
		return matches
	}
	name := strings.ToLower(p.next())
	p.require(p.accept("("))
	for more := true; more; more = p.accept(",") {
		token := p.next()
		arg := strings.Trim(token, "`\"")
		// Version 2 reads braces in a path as a pattern.
		p.require(arg != "" && arg != token && (name == "hostregexp" || !strings.Contains(arg, "{")))
		switch name {
		case "host":
			matches = append(matches, match{host: arg})
		case "path", "pathprefix":
			matches = append(matches, match{path: arg, exact: name == "path"})
		default:
			anyHost := []string{".+", ".*", "^.+$", "^.*$", "{host:.+}", "{host:.*}", "{any:.+}", "{any:.*}", "{catchall:.*}"}
			p.require(name == "hostregexp" && slices.Contains(anyHost, arg))
			matches = append(matches, match{})
		}
	}
	p.require(p.accept(")"))
	return matches
}
