package upgrade

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/mod/semver"

	"github.com/muster/muster/cli/internal/provision"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/endpoint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

// shouldInstall reports whether the command installs a version over SSH. Without a flag, only a client from tools/build
// does. Other clients restart the nodes into the version that the user has installed there.
func (u *upgrader) shouldInstall(ctx context.Context) (bool, error) {
	switch {
	case u.install.From != "":
		return true, nil
	case u.installOwn != nil:
		return *u.installOwn, nil
	case !provision.BuiltForServers(u.env):
		return false, nil
	}
	views, err := client.ListNodes(ctx, u.nodes)
	if err != nil {
		return false, err
	}
	var versions []string
	for _, v := range views {
		versions = append(versions, v.GetNode().GetDescription().GetVersion())
	}
	if !slices.ContainsFunc(versions, func(version string) bool { return version != u.env.Version }) {
		return false, nil
	}
	p, _ := u.programs.GetProgram(ctx, &upgradepb.GetProgramRequest{}) // checkCluster reports the error
	c, _ := u.env.Selected()                                           // the connection has succeeded
	overSSH := len(c.Hosts) > 0 && c.Hosts[0].Scheme == endpoint.SSH
	if obstacle := installObstacle(u.env.Version, append(versions, p.GetInstalled().GetVersion()), overSSH); obstacle != "" {
		u.env.Warn(fmt.Sprintf("this client's version, %s, is not installed, because %s; --install overrides that", u.env.Version, obstacle))
		return false, nil
	}
	return true, nil
}

// installObstacle returns the reason why a client does not install its own version by default, or "". An outdated
// client must not downgrade a cluster.
func installObstacle(own string, versions []string, overSSH bool) string {
	for _, version := range versions {
		if semver.Compare("v"+version, "v"+own) > 0 {
			return "the cluster has the newer version " + version
		}
	}
	if !overSSH {
		return "the context does not use SSH"
	}
	return ""
}

// installRelease installs the release of --from, or this client's version, on the selected nodes. It then continues as
// checkCluster.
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
