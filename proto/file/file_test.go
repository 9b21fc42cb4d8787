package file_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

func TestPath(t *testing.T) {
	for _, tt := range []struct {
		kind         clusterpb.FileKind
		target, want string
	}{
		{file.Secret, "", "/run/secrets/key"},
		{file.Secret, "db/key", "/run/secrets/db/key"},
		{file.Secret, "/etc/key", "/etc/key"},
		{file.Config, "", "/key"},
		{file.Config, "etc//app.conf", "/etc/app.conf"},
	} {
		ref := &clusterpb.FileReference{Kind: tt.kind, Name: "key", Target: tt.target}
		if got := file.Path(ref); got != tt.want {
			t.Errorf("%s with target %q is at %s, want %s", file.Name(ref), tt.target, got, tt.want)
		}
	}
}

func TestSame(t *testing.T) {
	of := func(revisions ...uint64) (list []*clusterpb.ResolvedFile) {
		for i, r := range revisions {
			list = append(list, &clusterpb.ResolvedFile{FileId: string(rune('a' + i)), Revision: r})
		}
		return list
	}
	both := of(1, 2)
	if !file.Same(both, []*clusterpb.ResolvedFile{both[1], both[0]}) || !file.Same(nil, nil) {
		t.Error("Same depends on the order")
	}
	if file.Same(both, of(1, 3)) || file.Same(both, of(1)) || file.Same(of(1), both) {
		t.Error("Same = true for a different revision or a different number of files")
	}
}
