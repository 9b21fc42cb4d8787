package volume

import (
	"fmt"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The phases of a restore, in their order.
const (
	RestorePending     = clusterpb.VolumeRestore_PHASE_PENDING
	RestoreDownloading = clusterpb.VolumeRestore_PHASE_DOWNLOADING
	RestoreStopping    = clusterpb.VolumeRestore_PHASE_STOPPING
	RestoreInstalling  = clusterpb.VolumeRestore_PHASE_INSTALLING
	RestoreDone        = clusterpb.VolumeRestore_PHASE_DONE
	RestoreFailed      = clusterpb.VolumeRestore_PHASE_FAILED
	RestoreCanceled    = clusterpb.VolumeRestore_PHASE_CANCELED
)

// Restoring reports whether a restore of the volume is in progress.
func Restoring(v *clusterpb.Volume) bool {
	phase := v.GetRestore().GetPhase()
	return RestorePending <= phase && phase <= RestoreInstalling
}

func restoreEvicts(v *clusterpb.Volume) bool {
	return Restoring(v) && v.GetRestore().GetPhase() >= RestoreStopping
}

// AwaitsRestore returns the reason why a restore keeps tasks and containers from starting with a volume, or "". The
// reason is phrased to follow the volume's name.
func AwaitsRestore(v *clusterpb.Volume) string {
	switch r := v.GetRestore(); {
	case r.GetPhase() == RestoreFailed && r.GetCreates():
		return fmt.Sprintf(`is empty, because its restore failed: repeat the restore, or run "muster backup restore --cancel %s"`, v.GetId())
	case restoreEvicts(v), Restoring(v) && !r.GetLive():
		return "is being restored: " + DescribeRestore(r)
	}
	return ""
}

// DescribeRestore returns the status of a restore, such as "downloading" or "failed: REASON".
func DescribeRestore(r *clusterpb.VolumeRestore) string {
	switch {
	case r.GetObstacle() != "":
		return r.GetObstacle()
	case r.GetErr() == "":
		return Word(r.GetPhase())
	case r.GetPhase() < RestoreDone:
		return "retrying after an error: " + r.GetErr()
	}
	return Word(r.GetPhase()) + ": " + r.GetErr()
}
