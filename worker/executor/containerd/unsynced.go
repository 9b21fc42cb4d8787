package containerd

import (
	"bytes"
	"os"
	"path/filepath"
)

// removeUnsynced removes the files that containerd does not sync, and cannot replace once a power cut has left zeros in
// them. containerd must not be running. A failed removal is no reason to keep it from starting.
func (m *Managed) removeUnsynced() {
	// A damaged partial download would be resumed, and fail its digest check, until its lease expires after a day.
	_ = os.RemoveAll(filepath.Join(m.root(), contentDir, "ingest"))
	// BuildKit cannot start without this ID. containerd creates a new one if the file is missing or empty.
	uuidFile := filepath.Join(m.root(), introspectionDir, "uuid")
	if uuid, _ := os.ReadFile(uuidFile); bytes.ContainsRune(uuid, 0) {
		_ = os.Remove(uuidFile)
	}
}
