// Package route provides the pages of HTTP routes and their certificates.
package route

import (
	"context"
	"embed"
	"net/http"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
)

//go:embed templates
var sources embed.FS

var templates = ui.NewTemplates(sources, observe.Templates)

// Routes returns the pages of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /routes", access.ReadService, ui.Topic("Routes", "Routes", "type=service"), list),
		ui.Show("GET /routes/{name}", access.ReadService, find, details),
		ui.Serve("GET /routes/ca.pem", "read cluster", downloadCA),
	}
}

// downloadCA sends the root certificate of the routes with tls=internal.
func downloadCA(w http.ResponseWriter, request *http.Request, r *ui.Request) {
	ctx, cancel := context.WithTimeout(request.Context(), ui.LeaderTimeout)
	defer cancel()
	ca, err := controlpb.NewRouteServiceClient(r.Conn).GetRouteCA(ctx, &controlpb.GetRouteCARequest{})
	switch {
	case errdefs.IsNotFound(err):
		http.Error(w, ui.Message(err), http.StatusNotFound)
	case err != nil:
		http.Error(w, ui.Message(err), http.StatusBadGateway)
	default:
		w.Header().Set("Content-Type", "application/x-pem-file")
		w.Header().Set("Content-Disposition", `attachment; filename="muster-routes-ca.pem"`)
		_, _ = w.Write(ca.GetRoot()) // fails only if the client has disconnected
	}
}
