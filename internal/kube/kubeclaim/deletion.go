package kubeclaim

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// deletionFields are the parts of a document that make the Kubernetes API delete claims later.
type deletionFields struct {
	Metadata struct {
		DeletionTimestamp string
		OwnerReferences   []owner
	}
	Spec struct {
		PersistentVolumeClaimRetentionPolicy struct{ WhenDeleted, WhenScaled string }
		VolumeClaimTemplates                 []claimTemplate
	}
}

type owner struct{ UID string }

type claimTemplate struct{ Metadata struct{ Name string } }

// deletionFieldsOf returns empty fields for a missing or malformed document.
func deletionFieldsOf(d *clusterpb.Document) (f deletionFields) {
	if json.Unmarshal(d.GetContent(), &f) != nil {
		return deletionFields{}
	}
	return f
}

// addsDeletion reports whether f has a cause for a deletion that old does not have.
func (f deletionFields) addsDeletion(old deletionFields) bool {
	const deletePolicy = "Delete"
	was, is := old.Spec.PersistentVolumeClaimRetentionPolicy, f.Spec.PersistentVolumeClaimRetentionPolicy
	isNewOwner := func(o owner) bool { return !slices.Contains(old.Metadata.OwnerReferences, o) }
	return f.Metadata.DeletionTimestamp != "" && old.Metadata.DeletionTimestamp == "" ||
		slices.ContainsFunc(f.Metadata.OwnerReferences, isNewOwner) ||
		is.WhenDeleted == deletePolicy && was.WhenDeleted != deletePolicy ||
		is.WhenScaled == deletePolicy && was.WhenScaled != deletePolicy
}

// Endangered returns a test for the names of the claims that a write of a document can delete later, or nil if there are
// none. The write makes a claim, its StatefulSet or its namespace Terminating, gives it an owner, or changes the
// StatefulSet's retention policy. old is nil for a new document.
func Endangered(old, next *clusterpb.Document) func(claim string) bool {
	const claims, sets, namespaces = "persistentvolumeclaims", "statefulsets", "namespaces"
	if !slices.Contains([]string{claims, sets, namespaces}, next.GetResource()) {
		return nil
	}
	fields := deletionFieldsOf(next)
	if !fields.addsDeletion(deletionFieldsOf(old)) {
		return nil
	}
	return func(claim string) bool {
		switch next.GetResource() {
		case claims:
			return claim == next.GetName()
		case sets:
			return slices.ContainsFunc(fields.Spec.VolumeClaimTemplates, func(t claimTemplate) bool {
				ordinal, hasPrefix := strings.CutPrefix(claim, t.Metadata.Name+"-"+next.GetName()+"-")
				_, err := strconv.ParseUint(ordinal, 10, 32)
				return hasPrefix && err == nil
			})
		}
		return true
	}
}
