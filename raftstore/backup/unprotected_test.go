package backup_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	archive "github.com/muster/muster/proto/backup"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
)

// unprotected returns the list in the backup of a cluster with the node n.
func unprotected(t *testing.T, changes string) *archive.Unprotected {
	t.Helper()
	cmd := &raftpb.Command{}
	if err := prototext.Unmarshal([]byte(`changes{create_cluster{id:"c"}} changes{put_node{id:"n" role:NODE_ROLE_MANAGER}} `+changes), cmd); err != nil {
		t.Fatal(err)
	}
	s, outcome := state.NewState().Apply(1, cmd)
	var file bytes.Buffer
	if err := backup.Write(&file, s, backup.Origin{}); err != nil {
		t.Fatal(err, outcome.Err)
	}
	m, err := archive.Verify(&file)
	if err != nil {
		t.Fatal(err)
	}
	return m.Unprotected
}

func TestUnprotectedImagesAndBindMounts(t *testing.T) {
	got := unprotected(t, `changes{observe_node{id:"n" images{images{name:"a" digest:"sha256:1" loaded:true} images{name:"b" digest:"sha256:2"}}}}
		changes{put_service{id:"s" images{image:"built" pinned:"built@sha256:1"} images{image:"pulled" pinned:"pulled@sha256:2"}
			spec{name:"web" replicated{} task{containers{image:"pulled"} containers{name:"side" image:"built" mounts{bind{source:"/srv/"}}
				mounts{bind{source:"/etc"} read_only:true} mounts{bind{source:"/run/docker.sock"}}}}}}}`).Lines()
	want := []string{
		"image built (used by web): it was built or loaded in the cluster, and has no backup",
		"bind mount /srv (used by web): muster cannot back up a host's files",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestManyUnprotectedVolumesFitTheManifest(t *testing.T) {
	const n = 2000
	var volumes []byte
	for i := range n {
		volumes = fmt.Appendf(volumes, `volumes{spec{name:"v%d"} used_at{seconds:1}}`, i)
	}
	u := unprotected(t, `changes{observe_node{id:"n" volumes{`+string(volumes)+`}}}`)
	if u.Omitted == 0 || len(u.Items)+int(u.Omitted) != n {
		t.Errorf("%d items, and %d omitted", len(u.Items), u.Omitted)
	}
}
