package render

import (
	"io"
	"strings"
)

// Stream returns what makes a line of each object of a stream, as JSON or by a template.
// A key that a map lacks is empty, since the objects differ. A field that sample lacks is
// refused at once: the first object may be hours away.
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
