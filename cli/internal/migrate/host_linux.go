package migrate

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/moby/moby/api/types/system"

	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/proto/file"
)

// remoteReason returns "" if the daemon runs on this host. A socket may be forwarded from another host or a virtual
// machine, and this host may have unrelated volumes at the same paths.
func remoteReason(info system.Info) string {
	hostname, _ := os.Hostname()
	id, err := os.ReadFile(filepath.Join(info.DockerRootDir, "engine-id")) // since Docker 23
	if hostname != info.Name || err == nil && strings.TrimSpace(string(id)) != info.ID {
		return fmt.Sprintf("Docker runs on another host, %s: run the command there", info.Name)
	}
	return ""
}

// blockSize is the unit of st_blocks.
const blockSize = 512

// surveyDir follows dir if it is a symbolic link, as Docker does.
func surveyDir(ctx context.Context, dir string) (s survey, err error) {
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return s, err
	}
	stamps := sha256.New()
	err = archive.Describe(dir, func(f *archive.File) error {
		fmt.Fprintf(stamps, "%q %s\n", f.Header.Name, f.Stamp)
		if f.Header.Linkname == "" {
			s.bytes += f.Stat.Blocks * blockSize
		}
		if f.Header.ModTime.After(s.modified) {
			s.modified = f.Header.ModTime
		}
		return ctx.Err()
	})
	s.stamp = [sha256.Size]byte(stamps.Sum(nil))
	return s, err
}

func archiveDir(w io.Writer, dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	return archive.Write(w, dir, time.Time{})
}

// readInContainer reads a secret below the root directory of a process. It checks the process's cgroup after opening
// that directory, because the container may have exited and its PID may have been reused.
func readInContainer(pid int, m plan.Mount) ([]byte, error) {
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", pid))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	cgroups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(cgroups, []byte(m.Container)) {
		return nil, errors.New("its process has exited, or is in another PID namespace")
	}
	return archive.Root{Dir: root}.ReadFile(m.Path, int64(file.MaxSize(file.Secret)))
}
