package text

import (
	"fmt"
	"os"

	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

func secretText(r docker.SecretReference) string {
	return fileText(r.SecretName, path(file.Secret, r.File.Name), r.File.UID, r.File.GID, r.File.Mode, r.Revision)
}

func configText(r docker.ConfigReference) string {
	return fileText(r.ConfigName, path(file.Config, r.File.Name), r.File.UID, r.File.GID, r.File.Mode, r.Revision)
}

func path(kind clusterpb.FileKind, target string) string {
	return file.Path(&clusterpb.FileReference{Kind: kind, Target: target})
}

// fileText formats a secret or config with the revision that new tasks get and its path: "key
// (revision 2) at /run/secrets/key". Owner and mode are shown only if they differ from the
// defaults.
func fileText(name, at, uid, gid string, mode os.FileMode, revision uint64) string {
	text := name
	if revision != 0 {
		text += fmt.Sprintf(" (revision %d)", revision)
	}
	text += " at " + at
	if uid != "0" || gid != "0" || mode != file.DefaultMode {
		text += fmt.Sprintf(" of %s:%s, mode %#o", uid, gid, uint32(mode))
	}
	return text
}

func (p layout) files(c docker.ContainerSpec) {
	for _, r := range c.Secrets {
		p.line(1, "Secret", secretText(r))
	}
	for _, r := range c.Configs {
		p.line(1, "Config", configText(r))
	}
}
