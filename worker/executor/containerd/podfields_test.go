package containerd_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

// podFile returns the content of the secrets "env" and "tree".
func podFile(id string) ([]byte, error) {
	if id == "env" {
		return []byte("A=from a\nfile\x00B=overridden\x00"), nil
	}
	return configtree.Build([]configtree.File{{Path: "sub/name", Mode: 0o500, Content: []byte("web-{{.Task.Ordinal}}\n")}})
}

// testPodSettings runs a container with the settings that Kubernetes pods use.
func testPodSettings(t *testing.T, n *node) {
	t.Helper()
	const script = `exec 2>&1; id -u; id -G; echo "$A|$B|$(B)"; cat /data/tree/sub/name
stat -c '%n %a %g' /data /data/tree/sub /data/tree/sub/name /mem /part; stat -f -c %T /data/tree /mem
echo x > /part/x; cat /mem/a/b/x; touch /data/y /data/tree/cache/y`
	c := new(clusterpb.ContainerSpec)
	err := prototext.Unmarshal([]byte(`user:"1000:30" non_root:true expand:true env:"B=b"
		files{kind:FILE_KIND_SECRET name:"env" env:true} files{kind:FILE_KIND_SECRET name:"tree" target:"/data/tree"}
		mounts{target:"/data" volume{volume{name:"shared"} subpath:"new/dir" create_subpath:true no_copy:true}}
		mounts{target:"/data/tree/cache" pod{name:"cache"}}
		mounts{target:"/mem" pod{name:"mem" memory:true size_bytes:1048576}}
		mounts{target:"/part" pod{name:"mem" memory:true size_bytes:1048576 subpath:"a/b"}}`), c)
	if err != nil {
		t.Fatal(err)
	}
	one := task(box, script, func(s *clusterpb.TaskSpec) {
		s.FsGroup = new(uint32(2000))
		proto.Merge(pod.Main(s), c)
	})
	one.Files = []*clusterpb.ResolvedFile{
		{Kind: file.Secret, Name: "env", FileId: "env", Revision: 1},
		{Kind: file.Secret, Name: "tree", FileId: "tree", Revision: 1, Tree: true, Template: true},
	}
	const want = `1000
30 2000
from a
file|b|b
web-0
/data 2775 2000
/data/tree/sub 755 2000
/data/tree/sub/name 540 2000
/mem 3777 2000
/part 3777 2000
tmpfs
tmpfs
x
`
	if got := n.output(t, one); got != want {
		t.Errorf("printed\n%s\nwant\n%s", got, want)
	}
	if err := n.Release(t.Context(), one.GetId()); err != nil {
		t.Error(err)
	}

	root := task(box, "true", container(func(c *clusterpb.ContainerSpec) { c.User, c.NonRoot = ":30", true }))
	if err := n.Prepare(t.Context(), executor.Request{Task: root}, func(string) {}); err == nil || !strings.Contains(err.Error(), "must not run as root") {
		t.Errorf("a container with the image's root user: %v", err)
	}
}
