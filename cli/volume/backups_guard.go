package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/volume/retention"
	backuppb "github.com/muster/muster/proto/backup/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// confirmBackupRemoval requires a confirmation to delete a backup that may be the last good one.
func confirmBackupRemoval(ctx context.Context, env *command.Env, r *backuppb.RemoveVolumeBackupsRequest) error {
	if r.GetName() == "" || r.GetFormer() || len(r.GetIds()) == 0 {
		return nil // the request is invalid, or spares held backups
	}
	risks, err := removalRisks(ctx, env, r.GetName(), r.GetIds())
	switch {
	case err != nil || len(risks) == 0:
		return err
	case !env.AtTerminal():
		return fmt.Errorf("the last good data of volume %s may be lost: %s: add --force to delete anyway", r.GetName(), strings.Join(risks, "; "))
	case !env.Agreed(ctx, "The last good data of volume "+r.GetName()+" may be lost:", risks, "Delete anyway?"):
		return errors.New("not confirmed: nothing was changed")
	}
	return nil
}

// removalRisks describes the selected backups that are held, or were the last to pass before a test failed.
func removalRisks(ctx context.Context, env *command.Env, name string, refs []string) (risks []string, _ error) {
	list, err := listBackups(ctx, env, []string{name}, nil)
	if err != nil {
		return nil, err
	}
	for _, v := range list {
		b := v.GetBackup()
		switch {
		case !slices.ContainsFunc(refs, func(ref string) bool { return ref != "" && retention.Matches(b, ref) }):
		case slices.Contains(v.GetReasons(), string(retention.Held)):
			risks = append(risks, "backup "+backupprogress.ShortID(b)+" is held, because a later one is empty or far smaller")
		case slices.Contains(v.GetReasons(), string(retention.Tested)) || v.GetTestPassedAt() != nil:
			failing, err := hasFailedTest(ctx, env, name)
			if err != nil {
				return nil, err
			}
			if failing {
				risks = append(risks, "backup "+backupprogress.ShortID(b)+" is the last that passed its test, and a later test has failed")
			}
		}
	}
	return risks, nil
}

// hasFailedTest reports whether a volume is part of a failed test, which may be that of another volume of its group.
func hasFailedTest(ctx context.Context, env *command.Env, name string) (bool, error) {
	api, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return false, err
	}
	views, err := client.ListVolumes(ctx, api)
	return slices.ContainsFunc(views, func(v *controlpb.VolumeView) bool { return v.GetBackupTest().GetFailed().GetBackupIds()[name] != "" }), err
}
