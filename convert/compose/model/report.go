package model

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/muster/muster/internal/errtext"
)

// position is a place in a file; line is 0 if it is not known.
type position struct {
	file string
	line int
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.file, other.file), cmp.Compare(p.line, other.line))
}

// format formats the position, with a relative path for a file under dir.
func (p position) format(dir string) string {
	if rel, err := filepath.Rel(dir, p.file); err == nil && filepath.IsLocal(rel) {
		p.file = rel
	}
	if p.line == 0 {
		return p.file
	}
	return fmt.Sprintf("%s:%d", p.file, p.line)
}

type finding struct {
	position
	text string
}

// report collects the errors and warnings of a model.
type report struct {
	dir                string
	failures, warnings []finding
	// fallback is compose-go's own error. It is shown only if the failures list is empty, because an entry in
	// that list describes the same problem more precisely.
	fallback []finding
	// unset holds the warning about the first unset variable of each line. It often explains an error on that line.
	unset map[position]string
	muted bool
}

func (r *report) fail(at position, text string) { r.failures = append(r.failures, finding{at, text}) }

func (r *report) warn(at position, text string) { r.warnings = append(r.warnings, finding{at, text}) }

// Failures counts the errors that have been reported so far.
func (r *report) Failures() int { return len(r.failures) }

func (r *report) joinFailures() error {
	findings := r.failures
	if len(findings) == 0 {
		findings = r.fallback
	}
	findings = slices.Clone(findings)
	for i, f := range findings {
		if warning, ok := r.unset[f.position]; ok {
			findings[i].text += " (" + warning + ")"
		}
	}
	var all []error
	for _, line := range r.lines(findings) {
		all = append(all, errtext.Invalidf("%s", line))
	}
	return errors.Join(all...)
}

// Warnings returns the warnings, ordered by file and line.
func (r *report) Warnings() []string { return r.lines(r.warnings) }

func (r *report) lines(findings []finding) (lines []string) {
	slices.SortFunc(findings, func(a, b finding) int {
		return cmp.Or(a.compare(b.position), cmp.Compare(a.text, b.text))
	})
	for _, f := range findings {
		lines = append(lines, errtext.Line(errors.New(f.format(r.dir)+": "+f.text)))
	}
	return slices.Compact(lines)
}
