package ui

import (
	"bytes"
	"embed"
	"html/template"
	"io/fs"
	"strings"
	"sync"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/assets"
	"github.com/muster/muster/proto/id"
)

//go:embed templates
var sources embed.FS

var layout = NewTemplates(sources)

// Templates is the directory "templates" of a package. It is parsed on first use, so a process that never renders a
// page avoids the cost.
type Templates struct {
	sources []fs.FS
	parsed  func() *template.Template
}

// NewTemplates returns templates that can invoke each other, those of this package and those in uses.
func NewTemplates(own fs.FS, uses ...*Templates) *Templates {
	t := &Templates{sources: []fs.FS{sources, own}}
	for _, other := range uses {
		t.sources = append(t.sources, other.sources[1:]...)
	}
	t.parsed = sync.OnceValue(func() *template.Template {
		set := template.New("").Funcs(functions)
		for _, source := range t.sources {
			set = template.Must(set.ParseFS(source, "templates/*.html"))
		}
		return set
	})
	return t
}

var functions = template.FuncMap{
	"asset":     func(name string) string { return "/assets/" + assets.Version() + "/" + name },
	"ago":       Ago,
	"inline":    inline,
	"join":      strings.Join,
	"list":      func(words ...string) []string { return words },
	"message":   Message,
	"short":     id.Short,
	"split":     strings.Split,
	"timestamp": func(t *timestamppb.Timestamp) string { return t.AsTime().Format("Jan 02 15:04:05") },
}

// Template renders a Page.
type Template struct {
	set  *Templates
	name string
}

// Named returns one of the templates.
func (t *Templates) Named(name string) Template { return Template{t, name} }

// Ago returns the age of a timestamp in words.
func Ago(t *timestamppb.Timestamp) string { return human.Ago(t, time.Now()) }

// In returns the time until a timestamp in words, such as "in 3 days".
func In(t *timestamppb.Timestamp, now time.Time) string {
	return "in " + strings.ToLower(units.HumanDuration(max(0, t.AsTime().Sub(now))))
}

// Document renders the whole page.
func (p *Page) Document() ([]byte, error) { return p.render(layout.Named("document")) }

// Main renders the part of the page that changes: the inside of its main element.
func (p *Page) Main() ([]byte, error) { return p.render(layout.Named("main")) }

// Fragment renders the error and the content. It is the response to a form that shows its result in place.
func (p *Page) Fragment() ([]byte, error) { return p.render(layout.Named("fragment")) }

// Body renders the content. The layout calls it, because a template cannot invoke another template
// by a dynamic name.
func (p *Page) Body() (template.HTML, error) {
	if p.Data == nil {
		return "", nil
	}
	html, err := p.render(p.Template)
	return template.HTML(html), err //nolint:gosec // html/template has escaped it
}

func (p *Page) render(t Template) ([]byte, error) {
	var html bytes.Buffer
	err := t.set.parsed().ExecuteTemplate(&html, t.name, p)
	return html.Bytes(), err
}
