package traefik

import (
	"maps"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// label is one of Traefik's labels. Its key is relative to a section.
type label struct {
	// key keeps its case for the names of headers. Traefik ignores the case of options.
	key, value string
}

func (l label) option() string { return strings.ToLower(l.key) }

// section is a list of labels with a common prefix, which their keys omit. It is ordered by key.
type section []label

// labelsOf returns the labels below "traefik." of a service and of its container, in the syntax of version 2.
func labelsOf(s *clusterpb.ServiceSpec) section {
	merged := make(map[string]string)
	maps.Copy(merged, pod.Main(s.GetTask()).GetLabels())
	maps.Copy(merged, s.GetLabels())
	var all section
	for _, key := range slices.Sorted(maps.Keys(merged)) {
		all = append(all, label{key, strings.TrimSpace(merged[key])})
	}
	return fromVersion1(all.sub("traefik"))
}

// sub returns the labels below a prefix.
func (s section) sub(prefix string) (out section) {
	n := len(prefix) + 1
	for _, l := range s {
		if len(l.key) > n && strings.EqualFold(l.key[:n], prefix+".") {
			out = append(out, label{l.key[n:], l.value})
		}
	}
	return out
}

func (s section) get(option string) string {
	if i := slices.IndexFunc(s, func(l label) bool { return l.option() == option }); i >= 0 {
		return s[i].value
	}
	return ""
}

// names returns the distinct first parts of the keys.
func (s section) names() (list []string) {
	for _, l := range s {
		if name, _, _ := strings.Cut(l.key, "."); !slices.ContainsFunc(list, func(other string) bool { return strings.EqualFold(other, name) }) {
			list = append(list, name)
		}
	}
	return list
}

// isUnder reports whether an option is one of the space-separated options, or below one.
func isUnder(option, parents string) bool {
	return slices.ContainsFunc(strings.Fields(parents), func(p string) bool {
		return option == p || strings.HasPrefix(option, p+".") || strings.HasPrefix(option, p+"[")
	})
}

func isTrue(value string) bool { return strings.EqualFold(value, "true") }

func splitList(value string) []string { return strings.Fields(strings.ReplaceAll(value, ",", " ")) }

// fromVersion1 converts the rule, entry points and port of a frontend. Its other labels have no equivalent.
func fromVersion1(labels section) (out section) {
	const router = "http.routers.frontend."
	if labels.get("frontend.rule") == "" || len(labels.sub("http.routers")) > 0 {
		return labels
	}
	for _, l := range labels {
		switch l.option() {
		case "frontend.rule":
			var matchers []string
			for matcher := range strings.SplitSeq(strings.TrimSuffix(l.value, ";"), ";") {
				name, args, _ := strings.Cut(matcher, ":")
				matchers = append(matchers, name+"(`"+strings.Join(splitList(args), "`,`")+"`)")
			}
			l = label{router + "rule", strings.Join(matchers, "&&")}
		case "frontend.entrypoints":
			l.key = router + "entrypoints"
		case "port":
			l.key = "http.services.backend.loadbalancer.server.port"
		case "protocol":
			l.key = "http.services.backend.loadbalancer.server.scheme"
		case "frontend.passhostheader":
			l.key = "http.services.backend.loadbalancer.passhostheader"
		}
		out = append(out, l)
	}
	return out
}
