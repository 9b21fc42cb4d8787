package raftstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// reloader serializes changes to raft's configuration. ReloadConfig replaces all reloadable fields, so concurrent
// callers would undo each other's changes.
type reloader struct {
	mu   sync.Mutex
	raft *raft.Raft
}

func (r *reloader) change(edit func(*raft.ReloadableConfig)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	config := r.raft.ReloadableConfig()
	edit(&config)
	return r.raft.ReloadConfig(config)
}
