// Package container provides the pages and actions of standalone containers.
//
// A manager can relay a read to any node, but does not relay changes. Actions therefore apply only to the containers of
// the manager that the dashboard is connected to.
package container

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
)

//go:embed templates
var sources embed.FS

var templates = ui.NewTemplates(sources)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /containers", access.ManageContainer, findAll, list),
		ui.Show("GET /containers/{name}", access.ManageContainer, find, details),
		ui.Show("GET /containers/{name}/logs", access.ManageContainer, find, observe.Logs),
		ui.Serve("GET /containers/{name}/logs/download", access.ManageContainer, observe.DownloadLogs(find)),
		ui.Do("POST /containers/{name}/start", access.ManageContainer, change(start)),
		ui.Do("POST /containers/{name}/stop", access.ManageContainer, change(stop)),
		ui.Do("POST /containers/{name}/restart", access.ManageContainer, change(restart)),
		ui.Do("POST /containers/{name}/remove", access.ManageContainer, change(remove)),
	}
}
