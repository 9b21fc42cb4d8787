package template

import (
	"errors"
	"fmt"
	"strings"
	"text/template"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// MaxOutput limits the total output of one task's templates in bytes, including intermediate
// results.
const MaxOutput = 1 << 20

// Has reports whether s contains a template.
func Has(s string) bool { return strings.Contains(s, "{{") }

// Expander expands the templates of one task.
type Expander struct {
	values Values
	left   int // remaining bytes of MaxOutput
}

// New returns an expander for a task.
func New(v Values) *Expander { return &Expander{values: v, left: MaxOutput} }

// With makes additional functions available to templates, keyed by name.
func (e *Expander) With(calls map[string]Call) *Expander {
	e.values.calls = calls
	return e
}

// Check rejects a template that cannot be expanded for any task of any service. The "calls" arguments name the
// functions that will be available in addition to the built-in ones.
func Check(s string, calls ...string) error {
	e := New(Values{anyLabel: true, calls: make(map[string]Call)})
	for _, name := range calls {
		e.values.calls[name] = func(string) (string, error) { return "", nil }
	}
	_, err := e.parse(s)
	return err
}

// errOutputTooLong aborts a template that exceeds MaxOutput.
var errOutputTooLong = fmt.Errorf("the templates of a task expand to more than %d bytes", MaxOutput)

// Expand returns s with its templates expanded. Text without templates is returned unchanged.
// Errors are InvalidArgument and quote only the invalid part of s.
func (e *Expander) Expand(s string) (string, error) {
	if !Has(s) {
		return s, nil
	}
	t, err := e.parse(s)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	if err := t.Execute(limitedWriter{e, &out}, e.values); err != nil {
		return "", invalidTemplateError(err)
	}
	return out.String(), nil
}

// parse parses a template and rejects unsupported constructs.
func (e *Expander) parse(s string) (*template.Template, error) {
	funcs := template.FuncMap{"join": e.join}
	for name, call := range e.values.calls {
		funcs[name] = func(arg string) (string, error) {
			result, err := call(arg)
			if err != nil {
				return "", err
			}
			return result, e.spend(len(result))
		}
	}
	t, err := template.New("").Funcs(funcs).Parse(s)
	if err != nil {
		return nil, invalidTemplateError(err)
	}
	if t.Tree == nil || len(t.Templates()) > 1 {
		return nil, invalidTemplateError(errors.New("define and block cannot be used"))
	}
	if err := e.values.check(t.Root); err != nil {
		return nil, invalidTemplateError(err)
	}
	return t, nil
}

// join is strings.Join, with the separator first, as in Docker.
func (e *Expander) join(separator string, parts ...string) (string, error) {
	size := len(separator) * max(0, len(parts)-1)
	for _, p := range parts {
		size += len(p)
	}
	if err := e.spend(size); err != nil {
		return "", err
	}
	return strings.Join(parts, separator), nil
}

// spend deducts n bytes from the remaining output budget.
func (e *Expander) spend(n int) error {
	if e.left -= n; e.left < 0 {
		return errOutputTooLong
	}
	return nil
}

// limitedWriter is a Writer that enforces the output budget.
type limitedWriter struct {
	*Expander
	out *strings.Builder
}

func (l limitedWriter) Write(p []byte) (int, error) {
	if err := l.spend(len(p)); err != nil {
		return 0, err
	}
	return l.out.Write(p)
}

// errorPosition matches the position prefix of text/template errors.
var errorPosition = lazyregexp.New(`^template: :\d+(:\d+)?: (executing "" at )?`)

// invalidTemplateError converts err to a short InvalidArgument error without the text/template prefix.
func invalidTemplateError(err error) error {
	reason := errorPosition().ReplaceAllString(err.Error(), "")
	if errors.Is(err, errOutputTooLong) {
		reason = errOutputTooLong.Error()
	}
	const most = 300
	return fmt.Errorf("%s; write two literal braces as {{\"{{\"}}: %w", text.Clean(reason, most), errdefs.ErrInvalidArgument)
}
