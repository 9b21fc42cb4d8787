// Package clash chooses the status for a port, subnet or endpoint that is taken. Docker reserves 409 for names, and
// clients take that status to mean that their object already exists.
package clash

import (
	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
)

// As gives err the status if it is an AlreadyExists that is not about a name. It returns other errors, and nil, unchanged.
func As(status int, err error) error {
	if errdefs.IsAlreadyExists(err) && call.ReasonOf(err) != call.ReasonNameTaken {
		return rest.Errorf(status, "%s", errtext.Line(err))
	}
	return err
}
