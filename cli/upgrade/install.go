package upgrade

import (
	"context"
	"fmt"

	"github.com/muster/muster/cli/internal/provision"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
)

// installRelease installs the release of --from on the selected nodes, and then continues as checkCluster.
func (u *upgrader) installRelease(ctx context.Context) (newFormat bool, err error) {
	if _, err := u.checkManagers(ctx); err != nil {
		return false, err
	}
	c, err := u.settings.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return false, err
	}
	views, err := u.selected(ctx)
	if err != nil {
		return false, err
	}
	install := provision.Upgrade{Options: u.install, Format: format.Of(c.GetCluster()), DryRun: u.dryRun}
	for _, v := range views {
		install.Nodes = append(install.Nodes, v.GetNode())
	}
	version, err := install.Run(ctx, u.env)
	if u.version = version; err != nil || u.dryRun {
		return false, err
	}
	if newFormat, err = u.checkCluster(ctx); err == nil && u.version != version {
		err = fmt.Errorf("version %s was installed, but the daemon would restart into %s: it runs from another path", version, u.version)
	}
	return newFormat, err
}
