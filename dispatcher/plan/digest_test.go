package plan

import (
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// The digest of a list must not depend on the earlier lists, and must differ for another content or order.
func TestDigestIdentifiesEndpoints(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	taskIDs := []string{"", "a", "b", "c", "d"} // an address that is not a task has no ID
	var followed meshDigest
	var before []*dispatchpb.MeshEndpoint
	lists := make(map[meshDigest][]*dispatchpb.MeshEndpoint)
	isEqual := func(a, b *dispatchpb.MeshEndpoint) bool { return proto.Equal(a, b) }
	for range 5000 {
		var tasks []string
		for range random.IntN(5) {
			tasks = append(tasks, taskIDs[random.IntN(len(taskIDs))])
		}
		if random.IntN(2) == 0 {
			slices.Sort(tasks)
		}
		var now []*dispatchpb.MeshEndpoint
		for _, id := range tasks {
			now = append(now, &dispatchpb.MeshEndpoint{TaskId: id, Target: random.Uint32N(2)})
		}
		var fresh meshDigest
		replaceEndpoints(&fresh, "80/tcp", nil, now)
		replaceEndpoints(&followed, "80/tcp", before, now)
		if followed != fresh {
			t.Fatalf("the digest of %v depends on the earlier list %v", now, before)
		}
		if other, ok := lists[fresh]; ok && !slices.EqualFunc(other, now, isEqual) {
			t.Fatalf("%v and %v have the same digest", other, now)
		}
		lists[fresh] = now
		before = now
	}
}
