package volumes

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants from linux/quota.h, linux/dqblk_xfs.h and linux/fs.h that package unix does not define.
const (
	prjQuota       = 2
	qGetQuota      = 0x800007
	qSetQuota      = 0x800008
	qXGetQStat     = 'X'<<8 + 5
	qifBLimits     = 1
	qifBlockSize   = 1024
	quotaPDQEnfd   = 1 << 5
	iocFSGetXattr  = 0x801c581f
	iocFSSetXattr  = 0x401c5820
	xflagProjInher = 0x200
)

// dqblk is struct if_dqblk.
type dqblk struct {
	blockLimit uint64
	_          [4]uint64
	inodes     uint64
	_          [2]uint64
	valid      uint32
}

// quotaStat is struct fs_quota_stat.
type quotaStat struct {
	_     int8
	flags uint16
	_     [9]uint64
}

// fsxattr is struct fsxattr.
type fsxattr struct {
	flags   uint32
	_       [2]uint32
	project uint32
	_       [3]uint32
}

// projectRange is both the first project ID that muster uses and the number of such IDs. These IDs are far above the
// IDs that administrators and Docker assign.
const projectRange = 1 << 30

var errNoQuota = errors.New("a size limit needs project quotas, which the node's disk does not enforce: " +
	"put its state directory on XFS or ext4 mounted with prjquota (Linux 5.14 or later), or omit the limit")

// Limit assigns the directory its own project ID and sets a quota on that project.
func (linux) Limit(dir string, size int64) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	var status quotaStat
	if err := quotactl(f, qXGetQStat, 0, &status); err != nil || status.flags&quotaPDQEnfd == 0 {
		return errNoQuota
	}
	var attr fsxattr
	if err := ioctl(f, iocFSGetXattr, &attr); err != nil {
		return err
	}
	if attr.project, err = freeProject(f); err != nil {
		return err
	}
	attr.flags |= xflagProjInher
	if err := quotactl(f, qSetQuota, attr.project, &dqblk{blockLimit: uint64(size / qifBlockSize), valid: qifBLimits}); err != nil {
		return err
	}
	return ioctl(f, iocFSSetXattr, &attr)
}

// joinQuota returns a function that moves a regular file into the project of dir, if dir has one. The kernel rejects
// hard links between projects.
func joinQuota(dir string) func(path string) error {
	var project uint32
	_ = withFSXattr(dir, func(_ *os.File, attr *fsxattr) error { // fails on a file system without projects
		project = attr.project
		return nil
	})
	return func(path string) error {
		if project == 0 {
			return nil
		}
		return withFSXattr(path, func(f *os.File, attr *fsxattr) error {
			attr.project = project
			return ioctl(f, iocFSSetXattr, attr)
		})
	}
}

func withFSXattr(path string, do func(*os.File, *fsxattr) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var attr fsxattr
	if err := ioctl(f, iocFSGetXattr, &attr); err != nil {
		return err
	}
	return do(f, &attr)
}

// freeProject returns a project ID that no file uses. The search starts at the directory's inode
// number, so concurrently created volumes get different IDs.
func freeProject(dir *os.File) (uint32, error) {
	var stat unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &stat); err != nil {
		return 0, os.NewSyscallError("fstat", err)
	}
	for i := range uint64(1000) {
		project := uint32(projectRange + (stat.Ino+i)%projectRange)
		var used dqblk
		if err := quotactl(dir, qGetQuota, project, &used); err != nil && !errors.Is(err, unix.ENOENT) {
			return 0, err
		}
		if used.inodes == 0 {
			return project, nil
		}
	}
	return 0, errors.New("found no free project id for a quota")
}

func quotactl[T dqblk | quotaStat](f *os.File, op uintptr, project uint32, arg *T) error {
	//nolint:gosec // T has the layout that the kernel expects
	if _, _, errno := unix.Syscall6(unix.SYS_QUOTACTL_FD, f.Fd(), op<<8|prjQuota, uintptr(project), uintptr(unsafe.Pointer(arg)), 0, 0); errno != 0 {
		return os.NewSyscallError("quotactl", errno)
	}
	return nil
}

func ioctl(f *os.File, request uintptr, arg *fsxattr) error {
	//nolint:gosec // fsxattr has the layout that the kernel expects
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(arg))); errno != 0 {
		return os.NewSyscallError("ioctl", errno)
	}
	return nil
}
