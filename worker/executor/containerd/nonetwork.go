package containerd

import (
	"context"
	"errors"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// noNetwork is the network of an executor whose caller creates the network namespaces.
type noNetwork struct{}

var errNoNetwork = errors.New("this executor creates no network namespaces")

func (noNetwork) Attach(context.Context, string, []*clusterpb.Attachment) (string, error) {
	return "", errNoNetwork
}

func (noNetwork) Adopt(_, _ string) error { return errNoNetwork }

func (noNetwork) Detach(context.Context, string) error { return nil }

func (noNetwork) Attached() ([]string, error) { return nil, nil }
