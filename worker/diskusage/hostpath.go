package diskusage

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	systempb "github.com/muster/muster/proto/system/v1"
)

// StatHostPaths lists the paths that do not exist. A path that cannot be examined is not listed.
func (s Server) StatHostPaths(_ context.Context, r *systempb.StatHostPathsRequest) (*systempb.StatHostPathsResponse, error) {
	response, unmounted := &systempb.StatHostPathsResponse{}, unmountedPaths(s.Host)
	for _, p := range r.GetPaths() {
		if isMissing(s.Host, p) {
			response.Missing = append(response.Missing, describeMissing(s.Host, p, unmounted))
		}
	}
	return response, nil
}

// nameOf converts an absolute path to the form of [fs.FS].
func nameOf(abs string) string { return cmp.Or(strings.TrimPrefix(abs, "/"), ".") }

func isMissing(host fs.FS, abs string) bool {
	_, err := fs.Stat(host, nameOf(abs))
	return errors.Is(err, fs.ErrNotExist)
}

func describeMissing(host fs.FS, abs string, unmounted []string) *systempb.MissingPath {
	missing, parent := &systempb.MissingPath{Path: abs}, abs
	for ; parent != path.Dir(parent) && isMissing(host, parent); parent = path.Dir(parent) {
		if _, err := fs.Lstat(host, nameOf(parent)); err == nil {
			missing.Unmounted = parent
		}
	}
	if isEmptyDir(host, parent) {
		missing.EmptyParent = parent
	}
	for _, at := range unmounted {
		if strings.HasPrefix(abs+"/", at+"/") {
			missing.Unmounted = at
		}
	}
	return missing
}

func isEmptyDir(host fs.FS, abs string) bool {
	f, err := host.Open(nameOf(abs))
	if err != nil {
		return false
	}
	defer f.Close()
	dir, ok := f.(fs.ReadDirFile)
	if !ok {
		return false
	}
	_, err = dir.ReadDir(1)
	return errors.Is(err, io.EOF)
}

// unmountedPaths returns the mount points of /etc/fstab at which nothing is mounted. It omits symbolic links, because
// the kernel lists their targets.
func unmountedPaths(host fs.FS) []string {
	mounted := mountPoints(host, "proc/self/mounts")
	return slices.DeleteFunc(mountPoints(host, "etc/fstab"), func(at string) bool {
		_, err := fs.ReadLink(host, nameOf(at))
		return err == nil || slices.Contains(mounted, at)
	})
}

// mountPoints reads a file in the format of fstab(5). A host need not have the file.
func mountPoints(host fs.FS, name string) (all []string) {
	table, _ := fs.ReadFile(host, name)
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0][0] != '#' && path.IsAbs(fields[1]) {
			all = append(all, path.Clean(strings.ReplaceAll(fields[1], `\040`, " ")))
		}
	}
	return all
}
