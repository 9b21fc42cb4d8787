// Package network provides the pages of networks.
package network

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
)

//go:embed templates
var sources embed.FS

// Templates renders the pages of this package.
var Templates = ui.NewTemplates(sources)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /networks", access.ReadNetwork, ui.SectionWithoutNodes("Networks"), Topology),
		ui.Show("GET /networks/{name}", access.ReadNetwork, Find, Members),
		ui.Show("GET /networks/{name}/events", "read event", Find, observe.Events),
	}
}
