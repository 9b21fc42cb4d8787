package hostpath

import (
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	// emptyByDefault are the directories that a new server has without content.
	emptyByDefault = "/home /media /mnt /opt /root /srv /tmp /var/opt /var/local /var/tmp"
	// systemDirs contain the operating system's own files.
	systemDirs  = "/etc /lib /usr/lib /usr/share"
	programDirs = "/bin /sbin /usr/bin /usr/sbin /usr/local/bin /usr/local/sbin"
)

func bindOf(host string) *clusterpb.Mount {
	return &clusterpb.Mount{Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: host}}}
}

// isDataDir reports whether a path can hold an application's data, unlike /etc/localtime or /dev/dri.
func isDataDir(host string) bool { return hostdata.IsFixedDir(bindOf(host)) }

// isInterface reports whether a path is a socket, or is below /dev, /proc, /sys or /run.
func isInterface(host string) bool {
	c := &clusterpb.ContainerSpec{Mounts: []*clusterpb.Mount{bindOf(host)}}
	return len(spec.WritableBinds(&clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}})) == 0
}

func isProgram(host string) bool { return slices.Contains(strings.Fields(programDirs), path.Dir(host)) }

// isOptional reports whether a source only shows a container something about its host, such as the time zone or D-Bus.
// Docker mounts an empty directory if the host lacks it, so applications run without it.
func isOptional(s *Source, all []*Source) bool {
	switch {
	case s.MustExist, path.Ext(s.Host) == ".sock":
		return false
	case isInterface(s.Host):
		return !s.isWritten()
	case !isDataDir(s.Host):
		return true
	}
	isSystem := slices.ContainsFunc(strings.Fields(systemDirs), func(dir string) bool { return hostdata.Within(s.Host, dir) })
	isShared := slices.ContainsFunc(all, func(other *Source) bool {
		return other.isWritten() && isDataDir(other.Host) && overlaps(s.Host, other.Host)
	})
	return isSystem && !isShared && !layout.IsFileName(s.Host)
}
