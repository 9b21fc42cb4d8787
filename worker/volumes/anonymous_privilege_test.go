package volumes

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/template"
)

func TestOriginIsUnprivilegedOnlyIfTheWholeTaskIs(t *testing.T) {
	for addition, want := range map[string]bool{
		``:                        true,
		`containers{name:"side"}`: true,
		`containers{name:"side" files{kind:FILE_KIND_CONFIG name:"c"}}`: true,
		`containers{name:"side" files{kind:FILE_KIND_SECRET name:"s"}}`: false,
		`containers{name:"side" privileged:true}`:                       false,
		`networks{network:"unknown"}`:                                   false,
		`service_account{name:"app"}`:                                   false,
	} {
		t.Run(addition, func(t *testing.T) {
			s, task, added := New(t.TempDir()), anonymousTask("t", 1), new(clusterpb.TaskSpec)
			if err := prototext.Unmarshal([]byte(addition), added); err != nil {
				t.Fatal(err)
			}
			proto.Merge(task.GetSpec(), added)
			startAnonymous(t, s, "t", 1)
			if err := s.Users.AdmitTask(t.Context(), task, template.Node{}, func(string) {}); err != nil {
				t.Fatal(err)
			}
			if len(s.anonymous.unwritten) != 1 {
				t.Fatalf("tracked volumes: %v", s.anonymous.unwritten)
			}
			for v := range s.anonymous.unwritten {
				if got := v.origin().report().GetUnprivileged(); got != want {
					t.Errorf("unprivileged = %t, want %t", got, want)
				}
			}
		})
	}
}
