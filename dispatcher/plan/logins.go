package plan

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/pod"
)

// withNewLogins adds to a task's image sources the logins that its service has gained since the task was created. A
// new login replaces no task, but a task that is retrying a pull needs it.
func withNewLogins(list []*dispatchpb.ImageSource, t *clusterpb.Task, svc *clusterpb.Service) []*dispatchpb.ImageSource {
	for i, old := range t.GetSpec().GetContainers() {
		now := pod.At(svc.GetSpec().GetTask(), i)
		if now.GetImage() != old.GetImage() || now.GetRegistryAuth() == "" || sameLogin(old, now) {
			continue
		}
		src := &dispatchpb.ImageSource{Image: pod.Pinned(t.GetImages(), old.GetImage()), RegistryAuth: now.GetRegistryAuth()}
		if at := slices.IndexFunc(list, func(s *dispatchpb.ImageSource) bool { return s.GetImage() == src.GetImage() }); at >= 0 {
			proto.Merge(src, list[at]) // other tasks share that entry
			list[at] = src
		} else {
			list = append(list, src)
		}
	}
	return list
}

func sameLogin(a, b *clusterpb.ContainerSpec) bool { return a.GetRegistryAuth() == b.GetRegistryAuth() }
