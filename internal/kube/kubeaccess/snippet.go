package kubeaccess

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// snippetToken matches a quoted word, a comment, a bare word or any other character of nginx's configuration.
var snippetToken = lazyregexp.New(`"[^"]*"|'[^']*'|#.*|[^\s;"']+|\S`)

// SnippetHeaders returns the headers that a configuration-snippet of ingress-nginx sets, as "NAME: VALUE". ok is false
// if the snippet does anything else, or uses a variable.
func SnippetHeaders(snippet string) (request, response []string, ok bool) {
	var words []string
	for _, token := range snippetToken().FindAllString(snippet, -1) {
		switch {
		case token[0] == '#':
		case token == `"` || token == "'":
			return nil, nil, false
		case token[0] == '"' || token[0] == '\'':
			words = append(words, token[1:len(token)-1])
		case token != ";":
			words = append(words, token)
		case isProxyDefault(words):
			words = nil
		default:
			lines := headerLines(words)
			if len(lines) == 0 || strings.ContainsAny(strings.Join(words, ""), `$\`) {
				return nil, nil, false
			}
			if words[0] == "proxy_set_header" {
				request = append(request, lines...)
			} else {
				response = append(response, lines...)
			}
			words = nil
		}
	}
	return request, response, len(words) == 0
}

// headerLines returns the headers of one directive, or nil.
func headerLines(words []string) []string {
	if len(words) < 2 {
		return nil
	}
	switch directive, args := words[0], words[1:]; {
	case directive == "more_set_headers" && !slices.ContainsFunc(args, func(arg string) bool { return !strings.Contains(arg, ":") }):
		return args
	case directive == "add_header" && (len(args) == 2 || len(args) == 3 && args[2] == "always") && mayReplace(args[0], len(args) == 3),
		directive == "proxy_set_header" && len(args) == 2:
		return []string{strings.TrimSpace(args[0] + ": " + args[1])}
	}
	return nil
}

// mayReplace reports whether a route's header can stand in for add_header. A route replaces the header in every response.
// nginx appends it, and omits it from errors unless the directive has "always".
func mayReplace(name string, always bool) bool {
	name = strings.ToLower(name)
	return !matches("set-cookie vary link content-security-policy", name) && (always || !matches("cache-control expires", name))
}

// isProxyDefault reports whether a directive sets a header as muster's proxy does without it.
func isProxyDefault(words []string) bool {
	return len(words) == 3 && words[0] == "proxy_set_header" && slices.Contains([]string{
		"upgrade $http_upgrade", "connection upgrade", "connection $connection_upgrade", "host $host", "host $http_host",
		"x-real-ip $remote_addr", "x-forwarded-for $remote_addr", "x-forwarded-for $proxy_add_x_forwarded_for",
		"x-forwarded-proto $scheme", "x-forwarded-host $host",
	}, strings.ToLower(words[1]+" "+words[2]))
}
