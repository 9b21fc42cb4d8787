package login

import (
	"fmt"
	"path/filepath"
)

// PruneFilters returns the pruneFilters entries of Docker's config.json, such as "label!=keep". getenv is as in [For].
func PruneFilters(getenv func(string) string) ([]string, error) {
	dir := directory(getenv)
	if dir == "" {
		return nil, nil
	}
	config, err := load(filepath.Join(dir, "config.json"))
	if err != nil {
		return nil, fmt.Errorf("read pruneFilters: %w", err)
	}
	return config.PruneFilters, nil
}
