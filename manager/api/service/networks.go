package service

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/raftstore/state"
)

// nameNetworks replaces the network IDs in a spec with network names. For an unknown network it
// returns a NotFound error that lists the existing networks.
func nameNetworks(st *state.State, next *clusterpb.ServiceSpec) error {
	for _, a := range next.GetTask().GetNetworks() {
		n, err := lookup.Network(st, a.GetNetwork())
		if errdefs.IsNotFound(err) {
			return fmt.Errorf("no network %q; available networks: %s: %w", a.GetNetwork(), networksOf(st), errdefs.ErrNotFound)
		}
		if err != nil {
			return err
		}
		a.Network = n.GetSpec().GetName()
	}
	return nil
}

// networksOf lists the first few networks that a service can attach to.
func networksOf(st *state.State) string {
	const most = 5
	var names []string
	for n := range st.Networks() {
		if n.GetId() != network.Ingress {
			names = append(names, n.GetSpec().GetName())
		}
	}
	slices.Sort(names)
	return cmp.Or(text.List(names, most), "none yet")
}
