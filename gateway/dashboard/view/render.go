package view

import (
	"bytes"
	"embed"
	"html/template"
	"io"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/assets"
	"github.com/muster/muster/proto/id"
)

//go:embed templates
var sources embed.FS

// templates are parsed on first use, so a process that never renders a page avoids the cost.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"asset":     func(name string) string { return "/assets/" + assets.Version() + "/" + name },
		"ago":       ago,
		"join":      strings.Join,
		"list":      func(words ...string) []string { return words },
		"message":   Message,
		"short":     id.Short,
		"timestamp": func(t *timestamppb.Timestamp) string { return t.AsTime().Format("Jan 02 15:04:05") },
	}).ParseFS(sources, "templates/*.html"))
})

func ago(t *timestamppb.Timestamp) string { return human.Ago(t, time.Now()) }

// Document renders the whole page.
func (p *Page) Document() ([]byte, error) { return p.render("document") }

// Main renders the part of the page that changes: the inside of its main element.
func (p *Page) Main() ([]byte, error) { return p.render("main") }

// Body renders the content. The layout calls it, because a template cannot invoke another template
// by a dynamic name.
func (p *Page) Body() (template.HTML, error) {
	if p.Data == nil {
		return "", nil
	}
	html, err := p.render(p.template)
	return template.HTML(html), err //nolint:gosec // html/template has escaped it
}

func (p *Page) render(name string) ([]byte, error) {
	var html bytes.Buffer
	err := templates().ExecuteTemplate(&html, name, p)
	return html.Bytes(), err
}

// Notice is a page without cluster data.
type Notice struct {
	Text string
	// Continue is a path to offer as a link.
	Continue string
	// Token is a one-time token to sign in with.
	Token string
	// AskToken shows a form for signing in with a user's token. It is ignored if Token is set.
	AskToken bool
	// CSRF is the token that the browser must store before it continues.
	CSRF string
}

// Write renders the notice.
func (n Notice) Write(w io.Writer) error { return templates().ExecuteTemplate(w, "notice", n) }
