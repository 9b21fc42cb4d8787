package render

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/template"
	"unicode/utf8"

	"github.com/muster/muster/cli/command"
)

// functions returns the functions that Docker provides to --format templates.
func functions() template.FuncMap {
	return template.FuncMap{
		"json": func(v any) (string, error) {
			b, err := marshal(v, "")
			return strings.TrimSpace(string(b)), err
		},
		"split": strings.Split,
		"join":  strings.Join,
		"title": func(s string) string {
			_, n := utf8.DecodeRuneInString(s)
			return strings.ToUpper(s[:n]) + s[n:]
		},
		"lower":   strings.ToLower,
		"upper":   strings.ToUpper,
		"println": fmt.Sprintln,
		"pad": func(s string, before, after int) string {
			if s == "" {
				return s
			}
			return strings.Repeat(" ", max(before, 0)) + s + strings.Repeat(" ", max(after, 0))
		},
		"truncate": func(s string, n int) string {
			if r := []rune(s); len(r) > n && n >= 0 {
				return string(r[:n])
			}
			return s
		},
	}
}

// parseTemplate reads the value of --format.
func parseTemplate(text string) (*template.Template, error) {
	// Expand \t and \n, because shells pass them on unexpanded.
	text = strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(text)
	t, err := template.New("").Funcs(functions()).Option("missingkey=error").Parse(text)
	if err != nil {
		return nil, command.Misusef("--format %q: %w", text, err)
	}
	return t, nil
}

// marshal returns human-readable JSON, without HTML escapes.
func marshal(v any, indent string) ([]byte, error) {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	err := e.Encode(v)
	return []byte(b.String()), err
}

// CheckInspect returns an error for a --format that Inspect would reject regardless of the objects.
// Use it before any API call. The words parameter lists the format names that the command supports.
func CheckInspect(format, words string) error {
	if format == "json" {
		return nil
	}
	if err := checkWord(format, words); err != nil {
		return err
	}
	_, err := parseTemplate(format)
	return err
}

// Inspect writes objects as "inspect" does. The default is an indented JSON array. With a template or
// "json" (compact JSON), it writes one line per object.
func Inspect(w io.Writer, format string, objects []any) error {
	if format == "" {
		if objects == nil {
			objects = []any{}
		}
		b, err := marshal(objects, "    ")
		if err != nil {
			return fmt.Errorf("write JSON: %w", err)
		}
		_, err = w.Write(b)
		return err
	}
	if format == "json" {
		format = "{{json .}}"
	}
	if err := CheckInspect(format, "json"); err != nil {
		return err
	}
	t, err := parseTemplate(format)
	if err != nil {
		return err
	}
	for _, o := range objects {
		var line strings.Builder
		if err := t.Execute(&line, o); err != nil {
			line.Reset()
			if executeOnJSON(t, &line, o) != nil {
				return explain(format, err)
			}
		}
		fmt.Fprintln(w, line.String())
	}
	return nil
}

// executeOnJSON applies t to the JSON form of an object. As in Docker, a template may use its keys, such as Id,
// instead of the field names.
func executeOnJSON(t *template.Template, w io.Writer, object any) error {
	data, err := json.Marshal(object)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // a float would print large integers with an exponent
	var keys map[string]any
	if err := decoder.Decode(&keys); err != nil {
		return err
	}
	return t.Execute(w, keys)
}
