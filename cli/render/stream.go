package render

import (
	"io"
	"strings"
)

// Stream returns a function that formats each object of a stream as one line, as JSON or with a
// template. A missing map key prints as empty, because the objects have different keys. The template
// is checked against sample immediately, because the first object may take hours to arrive.
func Stream(format string, sample any) (line func(any) (string, error), err error) {
	if format == "json" {
		format = "{{json .}}"
	}
	if err := checkWord(format, "json"); err != nil {
		return nil, err
	}
	t, err := parseTemplate(format)
	if err != nil {
		return nil, err
	}
	t.Option("missingkey=zero")
	if err := t.Execute(io.Discard, sample); err != nil && noField.MatchString(err.Error()) {
		return nil, explain(format, err)
	}
	return func(object any) (string, error) {
		var b strings.Builder
		if err := t.Execute(&b, object); err != nil {
			return "", explain(format, err)
		}
		return b.String(), nil
	}, nil
}
