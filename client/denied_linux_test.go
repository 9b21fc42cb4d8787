package client

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A user who is in the socket's group, and is still denied, has a session from before joining the group.
func TestSocketRemedyForMember(t *testing.T) {
	path := filepath.Join(t.TempDir(), "socket")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := socketRemedy(path); got != noGroupRemedy {
		t.Errorf("without a group: %s", got)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		t.Fatal(err)
	}
	if current, err := user.Current(); err != nil || current.Gid != strconv.Itoa(os.Getegid()) {
		t.Skip("the user's group is not in the user database")
	}
	if got := socketRemedy(path); !strings.HasPrefix(got, "this session started before you joined the group ") {
		t.Errorf("as a member: %s", got)
	}
}
