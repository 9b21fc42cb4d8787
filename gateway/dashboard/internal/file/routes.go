// Package file provides the pages and actions of secrets and configs. No page, error or log contains the content of a
// secret.
package file

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

//go:embed templates
var sources embed.FS

var templates = ui.NewTemplates(sources)

// formOverhead is the largest factor by which a form inflates content: a line feed is sent as %0D%0A.
const formOverhead = 6

// kind is the section of secrets or the section of configs.
type kind struct {
	kind    clusterpb.FileKind
	section string
}

// Word returns "secret" or "config".
func (k kind) Word() string { return file.Word(k.kind) }

// Path returns the path of the section.
func (k kind) Path() string { return "/" + k.Word() + "s" }

// IsSecret reports whether the section lists secrets.
func (k kind) IsSecret() bool { return k.kind == file.Secret }

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	secrets, configs := kind{file.Secret, "Secrets"}, kind{file.Config, "Configs"}
	// A sign-in link needs at least the operator role for this page, because a config often contains passwords.
	content := ui.Show("GET /configs/{name}/content", access.ReadFile, configs.find, ui.Content{Template: templates.Named("content"), Load: loadContent})
	return append(append(secrets.routes(), configs.routes()...), content.ForOperators())
}

func (k kind) routes() []ui.Route {
	get, post := "GET "+k.Path(), "POST "+k.Path()
	create, update := ui.Do(post+"/-/create", "create file", k.create), ui.Do(post+"/{name}/update", access.UpdateFile, k.update)
	create.MaxBody = int64(formOverhead * file.MaxSize(k.kind))
	update.MaxBody = create.MaxBody
	// The forms are not live, because an update of the page would discard the input.
	return []ui.Route{
		ui.Show(get, access.ReadFile, ui.Topic(k.section, k.section, "type="+k.Word()),
			ui.Content{Template: templates.Named("files"), Load: k.loadList, Refresh: ui.RefreshSlow}),
		ui.Show(get+"/-/create", "create file", ui.Topic(k.section, "New "+k.Word()),
			ui.Content{Template: templates.Named("create"), Load: k.loadCreateForm}),
		ui.Show(get+"/{name}", access.ReadFile, k.find,
			ui.Content{Template: templates.Named("file"), Load: k.loadUsers, Refresh: ui.RefreshSlow}),
		ui.Show(get+"/{name}/update", access.UpdateFile, k.find,
			ui.Content{Template: templates.Named("update"), Load: k.loadUpdateForm}),
		create, update,
		ui.Do(post+"/{name}/remove", "remove file", k.remove),
	}
}
