package traefik

import (
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// credential matches the names of request headers whose values must not appear in a terminal or a CI log.
var credential = lazyregexp.New(`(?i)auth|token|key|secret|password|cookie`)

// setHeaders applies a headers middleware, and returns the options that have no equivalent.
func (t *translation) setHeaders(c *candidate, options section) (rest section) {
	for _, l := range options {
		option, name, _ := strings.Cut(l.key, ".")
		switch option = strings.ToLower(option); option {
		case "customrequestheaders":
			if credential.MatchString(name) && l.value != "" {
				l.value = "VALUE"
				t.note("replace VALUE in the header " + name)
			}
			c.RequestHeaders = append(c.GetRequestHeaders(), strings.TrimSpace(name+": "+l.value))
		case "customresponseheaders":
			c.ResponseHeaders = append(c.GetResponseHeaders(), strings.TrimSpace(name+": "+l.value))
		case "accesscontrolalloworiginlist":
			c.Cors = splitList(l.value)
		case "sslredirect":
			c.upgrades = c.upgrades || isTrue(l.value)
		case "stsincludesubdomains", "stspreload", "forcestsheader", "addvaryheader", "sslproxyheaders":
		default:
			if line, known := responseHeader(option, l.value, options); !known {
				rest = append(rest, l)
			} else if line != "" {
				c.ResponseHeaders = append(c.GetResponseHeaders(), line)
			}
		}
	}
	return rest
}

// responseHeader returns the header that an option sets, or "" if it sets none.
func responseHeader(option, value string, options section) (line string, known bool) {
	switch {
	case option == "framedeny" && options.get("customframeoptionsvalue") != "", option == "stsseconds" && value == "0",
		option == "browserxssfilter" && options.get("custombrowserxssvalue") != "":
		return "", true
	case option == "stsseconds":
		if isTrue(options.get("stsincludesubdomains")) {
			value += "; includeSubDomains"
		}
		if isTrue(options.get("stspreload")) {
			value += "; preload"
		}
		return "Strict-Transport-Security: max-age=" + value, true
	}
	if line, known = map[string]string{
		"framedeny": "X-Frame-Options: DENY", "contenttypenosniff": "X-Content-Type-Options: nosniff",
		"browserxssfilter": "X-XSS-Protection: 1; mode=block", "accesscontrolallowcredentials": "Access-Control-Allow-Credentials: true",
	}[option]; known {
		return map[bool]string{true: line}[isTrue(value)], true
	}
	name, known := map[string]string{
		"customframeoptionsvalue": "X-Frame-Options", "custombrowserxssvalue": "X-XSS-Protection", "referrerpolicy": "Referrer-Policy",
		"contentsecuritypolicy": "Content-Security-Policy", "permissionspolicy": "Permissions-Policy", "featurepolicy": "Feature-Policy",
		"accesscontrolallowmethods": "Access-Control-Allow-Methods", "accesscontrolallowheaders": "Access-Control-Allow-Headers",
		"accesscontrolexposeheaders": "Access-Control-Expose-Headers", "accesscontrolmaxage": "Access-Control-Max-Age",
	}[option]
	if value == "" {
		return "", known
	}
	return name + ": " + strings.Join(strings.Fields(value), " "), known
}
