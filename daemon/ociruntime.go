package daemon

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/crun"
)

// bundledRuntime is the default of --oci-runtime.
const bundledRuntime = "runc"

// crunPath returns the path of the crun that --oci-runtime selects, or "" for the bundled runtime.
func (c *Config) crunPath(ctx context.Context) (string, error) {
	if c.OCIRuntime == "" || c.OCIRuntime == bundledRuntime {
		return "", nil
	}
	path, err := crun.Find(ctx, c.OCIRuntime)
	if err != nil {
		return "", fmt.Errorf("--oci-runtime %q: use runc, or the name or path of an installed crun: %w", c.OCIRuntime, err)
	}
	return path, nil
}

// initCrun tests and selects crun, if it is configured. [Run] has replaced the option with the result of crunPath.
func (r *runtime) initCrun(ctx context.Context) error {
	path := r.cfg.OCIRuntime
	if path == "" {
		return nil
	}
	wrapper, err := crun.WriteWrapper(r.cfg.StateDir, path)
	if err != nil {
		return fmt.Errorf("--oci-runtime: install the script that calls crun: %w", err)
	}
	r.crun, err = crun.SelfTest(ctx, crun.Config{
		Path: path, Wrapper: wrapper, Dir: filepath.Join(r.cfg.RunDir, "selftest"),
		Cgroup: cgroup.Parent(r.cfg.CgroupParent), AppArmorProfile: r.appArmor,
	})
	if err != nil {
		return fmt.Errorf("--oci-runtime: %w: install a crun that supports this host, or use runc", err)
	}
	r.log.InfoContext(ctx, "crun passed the self-test", "path", path)
	return nil
}
