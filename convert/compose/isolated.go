package compose

import (
	"path"

	"github.com/muster/muster/convert/compose/model"
)

// mayRead reports whether the translation may read the local file that v names. If not, it records an error with the
// remedy.
func (p *project) mayRead(v value, remedy string) bool {
	if p.isolated {
		v.Errorf("%v: %s", model.ErrIsolated, remedy)
	}
	return !p.isolated
}

// nodePath returns the absolute form of a path on the nodes. A relative path depends on the client's working
// directory or home directory, so relative paths are rejected if Options.Isolated is set.
func (p *project) nodePath(v value, written string) string {
	if !path.IsAbs(written) && !p.mayRead(v, "use an absolute path on the nodes") {
		return written
	}
	return p.Abs(written)
}

// checkBuild reports a build section if Options.Isolated is set, because no build context is available in that
// mode.
func (p *project) checkBuild(service value) {
	switch build := service.Get("build"); {
	case !service.Get("image").IsSet():
		p.mayRead(build, "build and push the image, and set the \"image\" key to its name")
	case p.isolated:
		build.Warnf("ignored: the image is not built, so it must already exist")
	}
}
