package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/view"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// actionTimeout is long enough for a change to wait for a new leader.
const actionTimeout = 40 * time.Second

// change is a function that applies a submitted form to the object named in the request. It returns the path of the
// next page, or "" to stay on the current page.
type change func(ctx context.Context, req *view.Request, form url.Values) (next string, err error)

// action returns a handler that applies a change submitted by the page's JavaScript.
func (s *Server) action(do change) handler {
	return func(w http.ResponseWriter, r *http.Request, req *view.Request) {
		if err := r.ParseForm(); err != nil {
			writeRejection(w, r, http.StatusBadRequest, view.Message(err))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), actionTimeout)
		defer cancel()
		next, err := do(ctx, req, r.PostForm)
		s.cfg.Log.InfoContext(ctx, "dashboard action", "path", r.URL.Path, "role", req.Role, "from", r.RemoteAddr, "status", statusOf(err))
		if err != nil {
			writeRejection(w, r, statusOf(err), view.Message(err))
		} else if next != "" {
			w.Header().Set("Location", next)
		}
	}
}

func field[T any](form url.Values, name string, kind flags.Kind[T]) (T, error) {
	value, err := kind.Parse(form.Get(name))
	if err != nil {
		return value, errtext.Invalidf("%s %.64q: %w", name, form.Get(name), err)
	}
	return value, nil
}

// serviceAtVersion returns the service if it is still at the version that the user saw.
func serviceAtVersion(ctx context.Context, req *view.Request, form url.Values) (*clusterpb.Service, error) {
	version, err := field(form, "version", flags.Int(1, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	r, err := req.Services().GetService(ctx, &controlpb.GetServiceRequest{Service: req.Name})
	if err == nil && r.GetService().GetVersion() != uint64(version) {
		err = fmt.Errorf("the service has changed since this page was loaded: reload it and check again: %w", errdefs.ErrConflict)
	}
	return r.GetService(), err
}

func scale(ctx context.Context, req *view.Request, form url.Values) (string, error) {
	replicas, err := field(form, "replicas", flags.Replicas)
	if err != nil {
		return "", err
	}
	_, err = req.Services().ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: req.Name, Replicas: replicas})
	return "", err
}

func control(action controlpb.ControlRolloutRequest_Action) change {
	return func(ctx context.Context, req *view.Request, _ url.Values) (string, error) {
		_, err := req.Services().ControlRollout(ctx, &controlpb.ControlRolloutRequest{Service: req.Name, Action: action})
		return "", err
	}
}

func rollback(ctx context.Context, req *view.Request, form url.Values) (string, error) {
	svc, err := serviceAtVersion(ctx, req, form)
	if err != nil {
		return "", err
	}
	_, err = req.Services().RollbackService(ctx, &controlpb.RollbackServiceRequest{Service: svc.GetId(), Version: svc.GetVersion()})
	return "", err
}

func runJob(ctx context.Context, req *view.Request, _ url.Values) (string, error) {
	_, err := req.Services().RunService(ctx, &controlpb.RunServiceRequest{Service: req.Name})
	return "", err
}

func update(ctx context.Context, req *view.Request, form url.Values) (string, error) {
	svc, err := serviceAtVersion(ctx, req, form)
	if err != nil {
		return "", err
	}
	request, err := view.UpdateRequest(svc, form.Get("options"))
	if err != nil {
		return "", err
	}
	_, err = req.Services().UpdateService(ctx, request)
	return "/services/" + svc.GetSpec().GetName(), err
}

func remove(ctx context.Context, req *view.Request, _ url.Values) (string, error) {
	_, err := req.Services().RemoveService(ctx, &controlpb.RemoveServiceRequest{Service: req.Name})
	return "/services", err
}

func setAvailability(ctx context.Context, req *view.Request, form url.Values) (string, error) {
	availability, err := field(form, "availability", flags.Availability)
	if err != nil {
		return "", err
	}
	read := func() (*clusterpb.Node, error) {
		r, err := req.Nodes().GetNode(ctx, &controlpb.GetNodeRequest{Node: req.Name})
		return r.GetNode().GetNode(), err
	}
	return "", client.Update(ctx, read, func(n *clusterpb.Node) error {
		next := cmp.Or(n.GetSpec(), &clusterpb.NodeSpec{})
		next.Availability = availability
		_, err := req.Nodes().UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: n.GetId(), Version: n.GetVersion(), Spec: next})
		return err
	})
}
