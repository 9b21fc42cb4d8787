package restorewatch

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// Mismatch is a group of restored volumes whose backup ran with another release, or with other settings or secrets.
type Mismatch struct {
	// Volumes has the names, separated by commas.
	Volumes, Differences string
	// Remedy has the lines that follow the warning. It is empty for volumes without a stack.
	Remedy []string
}

// Mismatches returns a mismatch for each finished restore that has one. Restores of different captures stay separate,
// because each capture has its own definition.
func Mismatches(ctx context.Context, env *command.Env, views []*controlpb.RestoreView) (found []Mismatch) {
	var restores []*clusterpb.VolumeRestore
	for _, v := range views {
		r := v.GetRestore()
		if r.GetPhase() != volume.RestoreDone || r.GetMismatch() == "" {
			continue
		}
		isSame := func(other *clusterpb.VolumeRestore) bool {
			return other.GetId() == r.GetId() && other.GetMismatch() == r.GetMismatch()
		}
		i := slices.IndexFunc(restores, isSame)
		if i < 0 {
			restores = append(restores, r)
			found = append(found, Mismatch{Volumes: v.GetName(), Differences: r.GetMismatch(), Remedy: remedy(ctx, env, v)})
			continue
		}
		found[i].Volumes += ", " + v.GetName()
		if found[i].Remedy == nil {
			found[i].Remedy = remedy(ctx, env, v)
		}
	}
	return found
}

func warnOfMismatches(ctx context.Context, env *command.Env, views []*controlpb.RestoreView) {
	for _, m := range Mismatches(ctx, env, views) {
		env.Warn(command.Printable("volume " + m.Volumes + " is restored, but " + m.Differences))
		for _, line := range m.Remedy {
			fmt.Fprintln(env.Err, command.Printable(line))
		}
	}
}

// DeployAdvice returns the lines with the command that deploys the definition in a backup.
func DeployAdvice(stackName, backupID string) []string {
	return []string{
		"If the application cannot use the data, deploy the services and secrets that ran on it. No data is changed:",
		fmt.Sprintf("  muster backup restore --definition-only %s %.8s", stackName, backupID),
	}
}

// remedy checks that a restored backup has a definition. After any other error, the advised command reports the cause.
func remedy(ctx context.Context, env *command.Env, v *controlpb.RestoreView) []string {
	conn, _ := env.Control() // already connected
	resp, _ := controlpb.NewVolumeServiceClient(conn).GetVolume(ctx, &controlpb.GetVolumeRequest{Name: v.GetName()})
	name, backupID := stack.Of(resp.GetVolume().GetVolume().GetSpec()), v.GetRestore().GetBackupId()
	if stack.ValidateName(name) != nil { // a label may contain any text
		return nil
	}
	compare := &controlpb.RestoreStackRequest{Name: v.GetName(), Backup: backupID, Stack: name, CompareOnly: true}
	switch _, err := controlpb.NewRestoreServiceClient(conn).RestoreStack(ctx, compare); {
	case errdefs.IsNotFound(err):
		return []string{
			"Its stack cannot be deployed from the backup: " + errtext.Line(err) + ".",
			"If the application cannot use the data, set the current password in the database, or find the revision that ran on it:",
			"  muster stack history " + name,
			fmt.Sprintf(`Then run "muster stack rollback --to REVISION %s". An external secret needs "muster secret update".`, name),
		}
	case errdefs.IsPermissionDenied(err):
		return append([]string{"The next command needs a user who may deploy stack " + name + "."}, DeployAdvice(name, backupID)...)
	}
	return DeployAdvice(name, backupID)
}
