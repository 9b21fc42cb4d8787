package state

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// propagateImages gives a bare Pod's new images to its task, whose node then restarts the changed containers. Before
// format 4 a node cannot do that, so the task becomes out of date instead.
func (tx *tx) propagateImages(svc *clusterpb.Service) {
	if !kubepod.IsBare(svc) || !feature.KubernetesWrites.In(tx.cluster.one()) {
		return
	}
	want := svc.GetSpec().GetTask()
	for _, old := range slices.Collect(tx.tasks.with(taskByService, svc.GetId())) {
		if !lifecycle.Wanted(old) || kubepod.SameImages(old.GetSpec(), want) {
			continue
		}
		t := shallowTask(old)
		t.Spec, t.Images = proto.CloneOf(old.GetSpec()), nil
		for i, c := range t.GetSpec().GetContainers() {
			c.Image, c.RegistryAuth = pod.At(want, i).GetImage(), pod.At(want, i).GetRegistryAuth()
		}
		for _, resolved := range svc.GetImages() { // an unchanged image keeps its digest
			t.Images = append(t.Images, cmp.Or(pod.Resolved(old.GetImages(), resolved.GetImage()), resolved))
		}
		t.DesiredIndex = tx.index // a new index sends the task to its node again
		tx.setTask(t)
	}
}
