package compose

import (
	"os"
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/proto/pod"
)

// keepHostPaths handles a deploy without --bind of a stack that mounts its project from the nodes. The stack keeps the
// project's directory, even if this client has its checkout elsewhere.
func keepHostPaths(p *project) {
	if p.deploy == nil || p.bindHost && !p.deploy.KeepsHostPaths || p.Options().BindConfig {
		return
	}
	dir, hasData := "", false
	for _, workload := range p.Workloads() {
		for _, v := range slices.DeleteFunc(binds(workload), func(v value) bool { return !isRelativeBind(v) }) {
			source := layout.Path(v.Get("source").Text())
			current := deployedBind(p, workload, mountPoint(v).GetTarget())
			parent, matches := strings.CutSuffix(current, "/"+source)
			if source == "." {
				parent, matches = current, current != ""
			}
			if hostdata.Within(current, p.Abs(".")) {
				parent = p.Abs(".")
			}
			if matches {
				dir, hasData = parent, hasData || !p.bindHost && isNewVolume(p, source)
			}
		}
	}
	// Docker's CLI and early releases record no inputs, so only the mounts show that the data is on the nodes.
	if hasData && p.deploy.Deployed(p.name).Inputs == nil {
		p.bindHost, p.deploy.KeepsHostPaths = true, true
	}
	if p.bindHost {
		p.hostDir = dir
	}
}

func isNewVolume(p *project, source string) bool {
	at, ok := p.layout.Locate(source)
	return ok && !at.Volume.Used
}

// deployedBind returns the host path that the deployed version of a workload mounts at a target, or "".
func deployedBind(p *project, workload value, target string) string {
	for _, m := range pod.Mounts(p.deployedSpec(workload).GetTask()) {
		if m.GetTarget() == target {
			return m.GetBind().GetSource()
		}
	}
	return ""
}

// hostPath returns the path on the nodes for the source of a bind.
func (p *project) hostPath(source value, written string) string {
	if p.hostDir != "" && isRelative(written) {
		return path.Join(p.hostDir, layout.Path(written))
	}
	return p.nodePath(source, written)
}

// isLocalFile reports whether a bind's source depends on the client, and is a file there. A node must not create a
// directory in its place.
func (p *project) isLocalFile(written string) bool {
	if p.isolated || path.IsAbs(written) && !hostdata.Within(written, p.Abs(".")) {
		return false
	}
	info, err := os.Stat(p.Abs(written))
	return err == nil && !info.IsDir()
}
