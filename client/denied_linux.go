package client

import (
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"syscall"
)

// socketRemedy returns the advice for a user who may not open the daemon's socket.
func socketRemedy(path string) string {
	info, err := os.Stat(path)
	if err != nil || info.Mode()&0o020 == 0 {
		return noGroupRemedy
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return noGroupRemedy
	}
	gid := strconv.FormatUint(uint64(stat.Gid), 10)
	name := gid
	if group, err := user.LookupGroupId(gid); err == nil {
		name = group.Name
	}
	if isMember(gid) {
		return fmt.Sprintf("this session started before you joined the group %s: log in again", name)
	}
	return fmt.Sprintf(`run this as root (sudo), or join the group %s, which grants root access: run "sudo usermod -aG %[1]s $USER" and log in again`, name)
}

// isMember reports whether the group database lists the current user as a member of a group.
func isMember(gid string) bool {
	current, err := user.Current()
	if err != nil {
		return false
	}
	groups, _ := current.GroupIds() // empty after an error
	return slices.Contains(groups, gid)
}
