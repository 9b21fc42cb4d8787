package dockerdiff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// elementKey returns the path segment of a list's element.
type elementKey func(i int, element any) string

func byIndex(i int, _ any) string { return fmt.Sprint(i) }

// byName keys the objects of unordered lists by their names.
func byName(i int, element any) string {
	f := fieldsOf(0, element, byIndex)
	port := f["PrivatePort"] + f["Type"] + f["IP"]
	if f["PrivatePort"] == "" {
		port = ""
	}
	name := cmp.Or(f["Name"], f["Names.0"], f["Spec.Name"], f["Network.Spec.Name"], f["Destination"], port)
	return cmp.Or(strings.ReplaceAll(name, `"`, ""), fmt.Sprint(i))
}

// fieldsOf returns the JSON of each scalar, empty list and empty object in a body, by path.
func fieldsOf(status int, body any, key elementKey) response {
	out := response{"status": fmt.Sprint(status)}
	var visit func(path string, v any)
	visit = func(path string, v any) {
		object, _ := v.(map[string]any)
		list, _ := v.([]any)
		for name, value := range object {
			visit(path+"."+name, value)
		}
		for i, element := range list {
			visit(path+"."+key(i, element), element)
		}
		if len(object)+len(list) == 0 {
			text, _ := json.Marshal(v)
			out[cmp.Or(strings.TrimPrefix(path, "."), "body")] = string(text)
		}
	}
	visit("", body)
	return out
}

var (
	idPattern = regexp.MustCompile(`\b([0-9a-f]{64}|[0-9a-z]{25})\b`)
	// The zero time stays, because it means "never".
	timePattern    = regexp.MustCompile(`\b2\d{3}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)`)
	macPattern     = regexp.MustCompile(`\b([0-9a-f]{2}:){5}[0-9a-f]{2}\b`)
	addressPattern = regexp.MustCompile(`\b\d+\.\d+\.\d+\.\d+\b|\bfd[0-9a-f]{2}:[0-9a-f:]+`)
	agePattern     = regexp.MustCompile(`Less than a second|About a minute|\d+ (second|minute)s?`)
	counterField   = regexp.MustCompile(`(^|\.)(Index|PID|Pid|Created)$`)
)

// mask replaces the values that differ between two runs of the same daemon.
type mask struct {
	ids *strings.Replacer
	// requested has the addresses that occur in requests. They are compared.
	requested map[string]bool
}

func newMask(saved map[string]string, requests []request) mask {
	var full, short []string
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		if id := saved[name]; idPattern.MatchString(id) {
			label, _, _ := strings.Cut(name, ".")
			full, short = append(full, id, "<"+label+">"), append(short, id[:12], "<short "+label+">")
		}
	}
	m := mask{strings.NewReplacer(append(full, short...)...), map[string]bool{"0.0.0.0": true}}
	for _, r := range requests {
		for _, addr := range addressPattern.FindAllString(r.Body, -1) {
			m.requested[addr] = true
		}
	}
	return m
}

func (m mask) apply(r response) response {
	out := make(response)
	for path, value := range r {
		if isNumber := strings.Trim(value, "0123456789") == ""; isNumber && value != "0" && counterField.MatchString(path) {
			value = "<number>"
		}
		out[m.text(path)] = m.text(value)
	}
	return out
}

func (m mask) text(s string) string {
	s = idPattern.ReplaceAllString(m.ids.Replace(s), "<id>")
	s = timePattern.ReplaceAllString(s, "<time>")
	s = macPattern.ReplaceAllString(s, "<mac>")
	s = agePattern.ReplaceAllString(s, "<age>")
	return addressPattern.ReplaceAllStringFunc(s, func(written string) string {
		switch addr, err := netip.ParseAddr(written); {
		case err != nil || m.requested[written]:
			return written
		case addr.Is4():
			return "<ipv4>"
		default:
			return "<ipv6>"
		}
	})
}

func TestMaskKeepsWhatClientsCompare(t *testing.T) {
	id, other := strings.Repeat("a", 25), strings.Repeat("b", 64)
	var body any
	err := json.Unmarshal(fmt.Appendf(nil, `[{"Name":"n","Id":%q,"Peer":%q,"Index":7,"Pid":0,"Size":7,"Labels":{},"Options":null,"List":[],
		"Requested":"10.0.0.0/24","Allocated":"10.0.0.1/24","Started":"2026-01-02T03:04:05.6Z","Ended":"0001-01-01T00:00:00Z"}]`, id, other), &body)
	if err != nil {
		t.Fatal(err)
	}
	got := newMask(map[string]string{"net": id}, []request{{Body: "10.0.0.0/24"}}).apply(fieldsOf(200, body, byName))
	want := response{
		"status": "200", "n.Name": `"n"`, "n.Id": `"<net>"`, "n.Peer": `"<id>"`, "n.Index": "<number>", "n.Pid": "0", "n.Size": "7",
		"n.Labels": "{}", "n.Options": "null", "n.List": "[]", "n.Requested": `"10.0.0.0/24"`, "n.Allocated": `"<ipv4>/24"`,
		"n.Started": `"<time>"`, "n.Ended": `"0001-01-01T00:00:00Z"`,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}
