package application

import (
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/rollout"
)

// MayMigrate reports whether the application may upgrade the data of a backup just by starting: it differs only by later
// images, and no job without a schedule has one of them. earlier are the backups from before b.
func (a Application) MayMigrate(b *nodepb.RepositoryBackup, earlier []*nodepb.RepositoryBackup) bool {
	withCurrentImages, hasLaterImage := maps.Clone(b.GetApplication()), false
	for _, svc := range a.services {
		for _, c := range svc.GetSpec().GetTask().GetContainers() {
			key, image := imageKey(svc, c), ImageOf(svc, c)
			then, isRecorded := b.GetApplication()[key]
			if !isRecorded || isSameImage(then, image) {
				continue
			}
			ranOn := func(other *nodepb.RepositoryBackup) bool { return isSameImage(other.GetApplication()[key], image) }
			isEarlier := slices.ContainsFunc(earlier, ranOn) || hadImageBefore(svc, image, b.GetAt().AsTime())
			if isEarlier || release.RunsAtDeploy(svc.GetSpec()) {
				return false
			}
			withCurrentImages[key], hasLaterImage = image, true
		}
	}
	isComparable := b.GetApplication()[keyID] == a.digest(keyID, nil)
	return hasLaterImage && isComparable && len(a.differences(withCurrentImages)) == 0
}

func isSameImage(a, b string) bool { return len(ImageDifference("", a, b)) == 0 }

func hadImageBefore(svc *clusterpb.Service, image string, at time.Time) bool {
	return slices.ContainsFunc(append(slices.Clip(svc.GetHistory()), rollout.Present(svc)), func(r *clusterpb.SpecRecord) bool {
		hasImage := func(c *clusterpb.ContainerSpec) bool { return isSameImage(imageAmong(r.GetImages(), c), image) }
		return r.GetCreatedAt().AsTime().Before(at) && slices.ContainsFunc(r.GetSpec().GetTask().GetContainers(), hasImage)
	})
}
