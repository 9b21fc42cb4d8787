// Package warning builds the warnings of a write, and states them in the terms of an interface. A manager names a
// setting by its flag, and marks that part of the text with the setting's field. A client replaces the marked parts.
package warning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	controlpb "github.com/muster/muster/proto/control/v1"
)

// Text is the message of a warning.
type Text []Part

// Part is a piece of a message. Field is set if the piece is the name of a setting.
type Part struct {
	Text  string
	Field Field
}

// Textf returns a message that names no setting.
func Textf(format string, args ...any) Text { return Text{{Text: fmt.Sprintf(format, args...)}} }

// With appends a template, in which each {} is the name of the next field. The template must not contain a user's text.
func (t Text) With(template string, fields ...Field) Text {
	t = slices.Clone(t)
	for _, f := range fields {
		before, after, _ := strings.Cut(template, "{}")
		t = append(t, Part{Text: before}, Part{Text: f.Flag(), Field: f})
		template = after
	}
	return append(t, Part{Text: template})
}

// String returns the message with the names that "muster service" uses.
func (t Text) String() string {
	var b strings.Builder
	for _, p := range t {
		b.WriteString(p.Text)
	}
	return b.String()
}

// Parts returns the value of [controlpb.Warning.Parts]. It joins adjacent pieces of prose, because the redaction of a
// response reads the words around a name.
func (t Text) Parts() (parts []*controlpb.WarningPart) {
	if !slices.ContainsFunc(t, func(p Part) bool { return p.Field != "" }) {
		return nil
	}
	for _, p := range t {
		switch last := len(parts) - 1; {
		case p.Text == "":
		case p.Field == "" && last >= 0 && parts[last].GetField() == "":
			parts[last].Text += p.Text
		default:
			parts = append(parts, &controlpb.WarningPart{Text: p.Text, Field: string(p.Field)})
		}
	}
	return parts
}

// Coded returns warnings that have a code, but no subject and no field.
func Coded(code string, texts []string) (all []*controlpb.Warning) {
	for _, text := range texts {
		all = append(all, &controlpb.Warning{Code: code, Text: text})
	}
	return all
}

// Texts returns the value of a response's warnings field.
func Texts(all []*controlpb.Warning) (texts []string) {
	for _, w := range all {
		texts = append(texts, w.GetText())
	}
	return texts
}

// Find returns the details of an entry of a response's warnings, or nil if the manager has sent none.
func Find(details []*controlpb.Warning, text string) *controlpb.Warning {
	if i := slices.IndexFunc(details, func(w *controlpb.Warning) bool { return w.GetText() == text }); i >= 0 {
		return details[i]
	}
	return nil
}

// Names are an interface's names of the settings. A setting that is not listed keeps the manager's name.
type Names map[Field]string

// Text returns a warning's text with the interface's names.
func (n Names) Text(w *controlpb.Warning) string {
	var b strings.Builder
	for _, p := range w.GetParts() {
		b.WriteString(cmp.Or(n[Field(p.GetField())], p.GetText()))
	}
	return cmp.Or(b.String(), w.GetText())
}

// Response is a response with warnings.
type Response interface {
	GetWarnings() []string
	GetWarningDetails() []*controlpb.Warning
}

// Warnings returns the warnings of a response with the interface's names. A warning without details stays as it is.
func (n Names) Warnings(r Response) (texts []string) {
	for _, text := range r.GetWarnings() {
		texts = append(texts, cmp.Or(n.Text(Find(r.GetWarningDetails(), text)), text))
	}
	return texts
}
