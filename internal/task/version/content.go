package version

import (
	"fmt"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
)

// ContentChanges lists each image, secret and config of a service that keeps its name but gets new content. A
// comparison of the specs does not show these changes.
func ContentChanges(old, svc *clusterpb.Service) (changes []*controlpb.FieldChange) {
	for _, is := range svc.GetImages() {
		if was := pod.Resolved(old.GetImages(), is.GetImage()); was != nil && was.GetPinned() != is.GetPinned() {
			changes = append(changes, &controlpb.FieldChange{Field: "image", From: was.GetPinned(), To: is.GetPinned()})
		}
	}
	for _, is := range svc.GetFiles() {
		for _, was := range old.GetFiles() {
			switch {
			case file.Name(was) != file.Name(is):
			case was.GetFileId() != is.GetFileId():
				changes = append(changes, &controlpb.FieldChange{Field: file.Name(is), From: "ID " + id.Short(was.GetFileId()), To: "ID " + id.Short(is.GetFileId())})
			case was.GetRevision() != is.GetRevision():
				changes = append(changes, &controlpb.FieldChange{
					Field: file.Name(is), From: fmt.Sprint("revision ", was.GetRevision()), To: fmt.Sprint("revision ", is.GetRevision()),
				})
			}
		}
	}
	return changes
}
