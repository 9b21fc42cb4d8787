package authz

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// WithTagCheck wraps a function that computes a change. The wrapper checks whether the change makes a service run a
// deployer's tagged image. If so, the wrapper returns FailedPrecondition, unless every deployer who may write that
// image name may also choose the service's code (see trustsWriters). This applies to every caller, including root.
func WithTagCheck(ctx context.Context, decide func(*state.State) (*raftpb.Change, error)) func(*state.State) (*raftpb.Change, error) {
	return func(st *state.State) (*raftpb.Change, error) {
		change, err := decide(st)
		if err != nil || change == nil {
			return change, err
		}
		err = checkTags(st, change)
		if c, restricted := ctx.Value(callKey{}).(admittedCall); restricted && err != nil {
			err = cmp.Or(c.on(st).Change(c.permission, change), err) // a missing permission takes precedence
		}
		return change, err
	}
}

func checkTags(st *state.State, change *raftpb.Change) error {
	return checkEach(append([]*raftpb.PutService{change.GetPutService()}, change.GetChangeStack().GetServices()...), func(put *raftpb.PutService) error {
		old, _ := st.Service(put.GetId())
		next := &clusterpb.Service{Spec: put.GetSpec(), Images: put.GetImages(), Files: old.GetFiles()}
		for name := range pod.Images(next.GetSpec().GetTask()) {
			ref, where := deployerTag(st, next, name)
			if where == "" || runsSameCode(old, next) {
				continue
			}
			after, err := raftstore.DryRun(st, change) // a stack may also create the service's networks and volumes
			if err != nil {
				return err
			}
			if !trustsWriters(after, next, ref) {
				return fmt.Errorf("image %s was tagged by a deployer, and service %s has privileges or is outside the scope of a user who may write that name: "+
					`specify it as REPOSITORY@DIGEST, or have an admin accept the image with "muster image tag %[1]s %[1]s" on %[3]s: %[4]w`,
					image.Familiar(ref.Name()), next.GetSpec().GetName(), where, errdefs.ErrFailedPrecondition)
			}
		}
		return nil
	})
}

// deployerTag checks whether a deployer tagged the image that svc runs under the given name. It returns a manager that
// has the deployer's tag, or "" if there is none. Nodes report such a tag as REPOSITORY:TAG@DIGEST. An unresolved name
// matches any digest, because each task then runs whichever image has that tag on its node. A name with both a tag and
// a digest can match too, because Docker's clients add the digest automatically. Reports from workers are ignored.
// Otherwise a compromised worker could block updates of any service.
func deployerTag(st *state.State, svc *clusterpb.Service, name string) (ref image.Ref, where string) {
	ref, err := image.Parse(name)
	if err != nil || ref.IsPinned() && ref.Tag == "" {
		return ref, ""
	}
	resolved, _ := image.Parse(pod.Pinned(svc.GetImages(), name))
	tag := ref.Name() + "@" + resolved.Digest.String()
	for n := range st.Nodes() {
		if n.GetRole() == role.Manager && slices.ContainsFunc(n.GetImages(), func(i *clusterpb.NodeImage) bool { return strings.HasPrefix(i.GetName(), tag) }) {
			return ref, "node " + lifecycle.NodeName(n)
		}
	}
	// The name outlives the manager on which the deployer set it.
	if record, _ := state.ImageTag(st, ref.Name()); strings.HasPrefix(record.GetImage().GetName(), tag) && (resolved.IsPinned() || !record.GetWithdrawn()) {
		return ref, "a manager that has it"
	}
	return ref, ""
}

// trustsWriters finds the users who could have created a tag, and reports whether all of them may choose the code of
// svc. It returns false if no existing user could have created the tag, because the tag's real author must then have
// been removed.
func trustsWriters(st *state.State, svc *clusterpb.Service, ref image.Ref) bool {
	writers := slices.DeleteFunc(claims.Users(st), func(u *clusterpb.User) bool {
		return access.IsAdmin(u) || !access.Allows(u, access.WriteImage, access.Image(ref))
	})
	return len(writers) > 0 && !slices.ContainsFunc(writers, func(u *clusterpb.User) bool {
		return !mayChooseCode(NewScope(st, u), svc, svc.GetSpec().GetTask())
	})
}
