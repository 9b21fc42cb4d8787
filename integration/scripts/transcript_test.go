package scripts

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// transcript formats the exchange for its golden file.
func (e *exchange) transcript() string {
	everywhere := map[string]bool{"Api-Version": true, "Content-Length": true, "Date": true, "Docker-Experimental": true, "Ostype": true, "Server": true}
	return masked(fmt.Sprintf("> %s %s @%s\n%s%s< %d\n%s%s\n",
		e.method, e.target, e.node, headerLines(e.header, nil), readable(e.header, []byte(e.body), sortObjectLists),
		e.status, headerLines(e.responseHeader, everywhere), readable(e.responseHeader, e.resp, sortObjectLists)))
}

// masks hide values that differ between runs. The masks do not match an empty ID or a zero time, so those stay visible.
// A zero time is easy to distinguish, because the fake clock runs in the year 2000.
var masks = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`(X-Docker-Container-Path-Stat: )\S+|"\d\d:\d\d"`), "$1<varies>"},
	{regexp.MustCompile(`MSTR-1-[\w-]+`), "<token>"},
	{regexp.MustCompile(`SWMKEY-1-[\w+/=-]+`), "<unlock key>"},
	{regexp.MustCompile(`"(TrustRoot|CertIssuerSubject|CertIssuerPublicKey|GoVersion)": "[^"]+"`), `"$1": "<varies>"`},
	{regexp.MustCompile(`\b([0-9a-z]{25}|[0-9a-f]{64})\b`), "<id>"},
	{regexp.MustCompile(`(1999|2000)-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`), "<time>"},
	{regexp.MustCompile(`\b94[67]\d{6}(\d{9})?\b`), "<time>"},
	{regexp.MustCompile(`("Index": |"NGoroutines": |[?&]version=|its version is |at version )[1-9]\d*(, not \d+)?`), "$1<n>"},
}

func masked(s string) string {
	for _, m := range masks {
		s = m.pattern.ReplaceAllString(s, m.with)
	}
	return s
}

// sortObjectLists sorts the lists of objects in v, which come in the order of their random ids.
func sortObjectLists(v any) {
	switch v := v.(type) {
	case map[string]any:
		for _, field := range v {
			sortObjectLists(field)
		}
	case []any:
		objects := false
		for _, element := range v {
			sortObjectLists(element)
			_, objects = element.(map[string]any)
		}
		if objects {
			slices.SortFunc(v, func(a, b any) int { return strings.Compare(masked(indented(a)), masked(indented(b))) })
		}
	}
}

func headerLines(h http.Header, without map[string]bool) string {
	var b strings.Builder
	_ = h.WriteSubset(&b, without) // a Builder never fails
	return strings.ReplaceAll(b.String(), "\r", "")
}

// readable returns a body as lines of text. If edit is not nil, it is called on each JSON value before
// formatting.
func readable(h http.Header, body []byte, edit func(any)) string {
	var b strings.Builder
	values, isJSON := jsonValues(body)
	switch {
	case isJSON:
		for _, v := range values {
			if edit != nil {
				edit(v)
			}
			b.WriteString(indented(v))
		}
	case strings.HasSuffix(h.Get("Content-Type"), "-stream") && body[0] < 4:
		for len(body) > 0 {
			end := 8 + binary.BigEndian.Uint32(body[4:])
			fmt.Fprintf(&b, "%s: %s\n", []string{"stdin", "stdout", "stderr", "error"}[body[0]], bytes.TrimRight(body[8:end], "\r\n"))
			body = body[end:]
		}
	case bytes.Contains(body, []byte("\x00ustar")):
		archive := tar.NewReader(bytes.NewReader(body))
		for file, err := archive.Next(); err == nil; file, err = archive.Next() {
			fmt.Fprintf(&b, "tar: %s, %d bytes\n", file.Name, file.Size)
		}
	default:
		return strings.TrimSuffix(string(body), "\n") + "\n"
	}
	return b.String()
}

func jsonValues(data []byte) (values []any, ok bool) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	for {
		var v any
		if err := decoder.Decode(&v); err != nil {
			return values, errors.Is(err, io.EOF)
		}
		values = append(values, v)
	}
}

func indented(v any) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(v) // cannot fail, because v was decoded from JSON
	return b.String()
}
