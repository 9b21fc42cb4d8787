package containerd

import (
	"bytes"
	"os"
	"path/filepath"
)

// removeUnsynced removes the files that containerd writes without a sync, and cannot replace once a power cut has left
// zeros in them. containerd must not be running. A failed removal does not prevent its start.
func (m *Managed) removeUnsynced() {
	// A damaged partial download would be resumed, and fail its digest check, until its lease expires after a day.
	_ = os.RemoveAll(filepath.Join(m.root(), contentDir, "ingest"))
	// BuildKit cannot start without this ID. containerd creates a new one if the file is missing or empty.
	uuidFile := filepath.Join(m.root(), introspectionDir, "uuid")
	if uuid, _ := os.ReadFile(uuidFile); bytes.ContainsRune(uuid, 0) {
		_ = os.Remove(uuidFile)
	}
}
