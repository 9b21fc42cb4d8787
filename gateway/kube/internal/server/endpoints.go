package server

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/api/feature"
)

// checkEndpoints rejects a write of the Endpoints and EndpointSlices that muster computes.
func (t *transaction) checkEndpoints(obj kinds.Object) error {
	switch {
	case t.key.Resource != kinds.Endpoints && t.key.Resource != kinds.EndpointSlices:
		return nil
	case t.live != nil && t.stored == nil:
		return apierrors.NewForbidden(t.resource.GroupResource(), t.key.Name,
			errors.New("muster computes this object; you can write the endpoints of a Service that has no selector"))
	}
	return t.require(obj, feature.KubernetesWrites, "writing "+t.key.Resource)
}
