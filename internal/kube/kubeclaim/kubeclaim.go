// Package kubeclaim has the rules for PersistentVolumeClaims that the managers share with the Kubernetes API. It reads
// JSON, because the managers do not link the Kubernetes types.
package kubeclaim

import (
	"encoding/json"
	"fmt"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// Unprovisioned is the type of a stored condition. While a manager serves the Kubernetes API, no pod that mounts a claim
// with this condition is scheduled. A PersistentVolume can therefore still replace the claim's own volume.
const Unprovisioned = "muster.kube.unprovisioned"

// WaitReason returns the reason of a task that the scheduler holds for an unprovisioned claim.
func WaitReason(claim string) string {
	return fmt.Sprintf("persistentvolumeclaim %q is waiting for its volume", claim)
}

// State is the part of a stored claim that the managers read.
type State struct{ Terminating, Unprovisioned bool }

// StateOf returns the state of a claim's document. It is empty for a missing or malformed document.
func StateOf(d *clusterpb.Document) State {
	type condition struct{ Type string }
	var claim struct {
		Metadata struct{ DeletionTimestamp string }
		Status   struct{ Conditions []condition }
	}
	if json.Unmarshal(d.GetContent(), &claim) != nil {
		return State{}
	}
	return State{Terminating: claim.Metadata.DeletionTimestamp != "", Unprovisioned: slices.Contains(claim.Status.Conditions, condition{Unprovisioned})}
}

// IsBlank reports whether a namespace created a volume's record, and the record shows no data: neither a lost copy nor a
// restore. The caller must also check the nodes' reports.
func IsBlank(v *clusterpb.Volume) bool {
	return stack.Of(v.GetSpec()) != "" && len(v.GetCopies()) == 0 && v.GetRestore() == nil
}
