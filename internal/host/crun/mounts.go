package crun

import (
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

const (
	// recursiveReadOnly is the mount option that needs mount_setattr(2).
	recursiveReadOnly = "rro"
	// noSymfollow is ST_NOSYMFOLLOW of statfs(2). crun has no option for it.
	noSymfollow = 0x2000
)

// adaptMounts returns mounts that get the same flags from crun as the given mounts get from runc. ok is false if there
// are no such mounts.
func (r Runtime) adaptMounts(mounts []specs.Mount) (adapted []specs.Mount, ok bool) {
	for _, m := range mounts {
		m.Options = withoutOverridden(m.Options)
		has := func(option string) bool { return slices.Contains(m.Options, option) }
		if has(recursiveReadOnly) && !r.mountSetattr {
			return nil, false
		}
		// crun remounts every bind mount, which clears the flags of its source. runc remounts only to change a flag.
		if (has("bind") || has("rbind")) && !has("ro") {
			var source unix.Statfs_t
			if unix.Statfs(m.Source, &source) != nil || source.Flags&noSymfollow != 0 {
				return nil, false
			}
			m.Options = withoutOverridden(append(restrictions(&source), m.Options...))
		}
		adapted = append(adapted, m)
	}
	return adapted, true
}

// restrictions returns the options that restrict a mounted file system.
func restrictions(fs *unix.Statfs_t) (options []string) {
	for flag, option := range map[int64]string{unix.ST_RDONLY: "ro", unix.ST_NOSUID: "nosuid", unix.ST_NODEV: "nodev", unix.ST_NOEXEC: "noexec"} {
		if fs.Flags&flag != 0 {
			options = append(options, option)
		}
	}
	slices.Sort(options)
	return options
}

// withoutOverridden drops each option that a later one cancels, as in "noexec,exec". crun never clears a flag.
func withoutOverridden(options []string) (kept []string) {
	for _, later := range options {
		kept = slices.DeleteFunc(kept, func(earlier string) bool {
			return earlier == "no"+later || later == "no"+earlier || earlier == "ro" && later == "rw" || earlier == "sync" && later == "async"
		})
		kept = append(kept, later)
	}
	return kept
}
