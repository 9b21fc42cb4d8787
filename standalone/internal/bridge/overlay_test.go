package bridge

import (
	"context"
	"errors"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// oneOverlay is a cluster that answers every lookup with the same network or error.
type oneOverlay struct {
	Overlays

	name string
	err  error
}

func (o oneOverlay) Find(context.Context, string) (*clusterpb.Network, error) {
	return &clusterpb.Network{Id: "db9", Spec: &clusterpb.NetworkSpec{Name: o.name}}, o.err
}

func TestExactNameBeatsIDPrefix(t *testing.T) {
	m := &Manager{networks: registry{byID: map[string]*network{"db12": {id: "db12", name: "local"}}}}
	for name, tt := range map[string]struct {
		ref     string
		cluster oneOverlay
		want    string
		err     error
	}{
		"name of an overlay":      {ref: "db", cluster: oneOverlay{name: "db"}, want: "db9"},
		"not attachable":          {ref: "db", cluster: oneOverlay{err: errdefs.ErrPermissionDenied}, err: errdefs.ErrPermissionDenied},
		"ID prefix of both":       {ref: "db", cluster: oneOverlay{name: "other"}, want: "db12"},
		"ID prefix of an overlay": {ref: "db9", cluster: oneOverlay{name: "other"}, want: "db9"},
		"a name of both":          {ref: "local", cluster: oneOverlay{name: "local"}, want: "db12"},
		"no cluster":              {ref: "db", cluster: oneOverlay{err: errdefs.ErrNotFound}, want: "db12"},
		"no leader":               {ref: "db", cluster: oneOverlay{err: errdefs.ErrUnavailable}, want: "db12"},
		"no leader and no bridge": {ref: "web", cluster: oneOverlay{err: errdefs.ErrUnavailable}, err: errdefs.ErrUnavailable},
	} {
		n, err := (&Connector{m: m, cluster: tt.cluster}).resolve(t.Context(), tt.ref)
		if !errors.Is(err, tt.err) || err == nil && n.id != tt.want {
			t.Errorf("%s: %+v, %v; want %q, %v", name, n, err, tt.want, tt.err)
		}
	}
}
