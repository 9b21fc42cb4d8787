package standalone

import (
	"path/filepath"

	"github.com/muster/muster/standalone/internal/bridge"
)

// CheckAddressPools returns an error unless every pool is in dockerd's format, such as base=172.80.0.0/16,size=24.
func CheckAddressPools(pools []string) error {
	_, err := parsePools(pools)
	return err
}

func parsePools(given []string) (pools []bridge.Pool, err error) {
	for _, text := range given {
		p, err := bridge.ParsePool(text)
		if err != nil {
			return nil, err
		}
		pools = append(pools, p)
	}
	return pools, nil
}

func (h *Host) newBridges() (*bridge.Manager, error) {
	pools, err := parsePools(h.cfg.AddressPools)
	if err != nil {
		return nil, err
	}
	return bridge.New(bridge.Config{
		StateDir: filepath.Join(h.cfg.StateDir, "bridges"), NetnsDir: h.cfg.NetnsDir, Pools: pools, MTU: h.cfg.MTU,
		Resolver: h.cfg.Resolver, Cluster: h.cluster.want.Load, Overlays: overlays{h},
		Events: h.cfg.Events, Log: h.cfg.Log.With("part", "bridges"),
	})
}
