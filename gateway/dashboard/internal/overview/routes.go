// Package overview provides the dashboard's home page.
package overview

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/admin"
	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/stack"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
)

//go:embed templates
var sources embed.FS

// Templates renders the pages of this package.
var Templates = ui.NewTemplates(sources, admin.Templates, service.Templates, stack.Templates, node.Templates, observe.Templates)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /{$}", "read node", ui.Section("Overview"), Page),
	}
}
