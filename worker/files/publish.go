package files

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/proto/configtree"
)

// These names are the kubelet's. Applications watch for the rename that replaces dataLink.
const (
	reservedPrefix = ".."
	dataLink       = "..data"
	newLink        = "..data_tmp"
	versionLayout  = "..2006_01_02_15_04_05.000000000"
)

// sumSuffix names the file next to a liveDir that has the checksum of its content.
const sumSuffix = ".sum"

// liveDir is a directory whose files change together while a container has it mounted read-only:
//
//	..2026_01_02_15_04_05.000000000/app.conf
//	..data -> ..2026_01_02_15_04_05.000000000
//	app.conf -> ..data/app.conf
type liveDir struct {
	path   string
	access configtree.Access
	// mountPoints are the relative paths at which the container has other mounts. Removing a mount point would detach
	// its mount, so they and their parents stay outside the versions.
	mountPoints []string
}

// publish replaces the directory's content with a tree, unless it is unchanged. It completes an interrupted call.
func (d liveDir) publish(archive []byte) error {
	sum, sumFile := sha256.Sum256(archive), d.path+sumSuffix
	if published, _ := os.ReadFile(sumFile); bytes.Equal(published, sum[:]) {
		return nil
	}
	if err := os.RemoveAll(sumFile); err != nil {
		return err
	}
	if err := d.mkdir("."); err != nil {
		return err
	}
	version := time.Now().UTC().Format(versionLayout)
	if err := configtree.Unpack(archive, d.at(version), d.access); err != nil {
		return errors.Join(err, os.RemoveAll(d.at(version)))
	}
	if err := d.symlink(version, dataLink); err != nil {
		return err
	}
	if err := d.linkEntries("."); err != nil {
		return err
	}
	if err := d.prune(".", version); err != nil {
		return err
	}
	return os.WriteFile(sumFile, sum[:], 0o600)
}

func (d liveDir) at(names ...string) string { return path.Join(d.path, path.Join(names...)) }

func (d liveDir) hasMountBelow(name string) bool {
	return slices.ContainsFunc(d.mountPoints, func(p string) bool { return strings.HasPrefix(p, name+"/") })
}

func (d liveDir) mkdir(name string) error {
	if err := os.MkdirAll(d.at(name), 0o755); err != nil {
		return err
	}
	if err := os.Chown(d.at(name), d.access.UID, d.access.GID); err != nil {
		return err
	}
	return os.Chmod(d.at(name), 0o755) // regardless of the umask
}

// symlink atomically replaces name with a link to target.
func (d liveDir) symlink(target, name string) error {
	if present, _ := os.Readlink(d.at(name)); present == target {
		return nil
	}
	if err := os.RemoveAll(d.at(newLink)); err != nil {
		return err
	}
	if err := os.Symlink(target, d.at(newLink)); err != nil {
		return err
	}
	if info, err := os.Lstat(d.at(name)); err == nil && info.IsDir() { // the tree was unpacked before it became live
		return unix.Renameat2(unix.AT_FDCWD, d.at(newLink), unix.AT_FDCWD, d.at(name), unix.RENAME_EXCHANGE)
	}
	return os.Rename(d.at(newLink), d.at(name))
}

// linkEntries links the entries of a directory of the current version into the visible directory of the same name.
func (d liveDir) linkEntries(dir string) error {
	entries, err := os.ReadDir(d.at(dataLink, dir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		switch name := path.Join(dir, e.Name()); {
		case strings.HasPrefix(name, reservedPrefix), slices.Contains(d.mountPoints, name):
		case !d.hasMountBelow(name):
			err = d.symlink(strings.Repeat("../", strings.Count(name, "/"))+path.Join(dataLink, name), name)
		case e.IsDir():
			if err = d.mkdir(name); err == nil {
				err = d.linkEntries(name)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// prune removes the other versions, and the links to entries that the given version does not have.
func (d liveDir) prune(dir, version string) error {
	entries, err := os.ReadDir(d.at(dir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		switch _, missing := os.Lstat(d.at(version, name)); {
		case name == dataLink, name == version:
		case strings.HasPrefix(name, reservedPrefix), e.Type() == fs.ModeSymlink && missing != nil:
			err = os.RemoveAll(d.at(name))
		case e.IsDir():
			err = d.prune(name, version)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
