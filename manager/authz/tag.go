package authz

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// confirmTimeout limits the wait for a registry, which only delays a rejection if the registry does not respond.
const confirmTimeout = 10 * time.Second

type resolver interface {
	Resolve(ctx context.Context, s *state.State, ref, auth string) (*clusterpb.ResolvedImage, error)
}

type decision = func(*state.State) (*raftpb.Change, error)

// WithTagCheck is [WithImageCheck] without a registry.
//
// Deprecated: Use [WithImageCheck], which accepts the images that their registry confirms.
func WithTagCheck(ctx context.Context, decide func(*state.State) (*raftpb.Change, error)) func(*state.State) (*raftpb.Change, error) {
	return WithImageCheck(ctx, nil, decide)
}

// WithImageCheck wraps a function that computes a change. The wrapper checks whether the change makes a service run a
// deployer's tagged image that is not the registry's. If so, the wrapper returns FailedPrecondition, unless every deployer
// who may write that image name may also choose the service's code. This applies to every caller, including root.
func WithImageCheck(ctx context.Context, images resolver, decide decision) decision {
	return func(st *state.State) (*raftpb.Change, error) {
		change, err := decide(st)
		if err != nil || change == nil {
			return change, err
		}
		puts := append([]*raftpb.PutService{change.GetPutService()}, change.GetChangeStack().GetServices()...)
		err = checkEach(puts, func(put *raftpb.PutService) error { return checkTags(ctx, images, st, change, put) })
		if c, restricted := ctx.Value(callKey{}).(admittedCall); restricted && err != nil {
			err = cmp.Or(c.on(st).Change(c.permission, change), err) // a missing permission takes precedence
		}
		return change, err
	}
}

// checkTags checks put, which is one service of the change.
func checkTags(ctx context.Context, images resolver, st *state.State, change *raftpb.Change, put *raftpb.PutService) error {
	old, _ := st.Service(put.GetId())
	next := &clusterpb.Service{Spec: put.GetSpec(), Images: put.GetImages(), Files: old.GetFiles()}
	for _, c := range next.GetSpec().GetTask().GetContainers() {
		for name := range pod.Images(&clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}) {
			ref, tags := deployerTags(st, next, name)
			if len(tags) == 0 || runsSameCode(old, next) {
				continue
			}
			after, err := raftstore.DryRun(st, change) // a stack may also create the service's networks and volumes
			if err != nil {
				return err
			}
			conflict := writerConflict(ctx, after, next, ref)
			if conflict == "" {
				continue
			}
			delete(tags, registryDigest(ctx, images, ref, spec.ImageLogin(c, name)))
			if len(tags) > 0 {
				return fmt.Errorf("image %s was tagged by a deployer, and %s: push the image, specify it as REPOSITORY@DIGEST, "+
					`or have an admin accept it with "muster image tag %[1]s %[1]s" on %[3]s: %[4]w`,
					image.Familiar(ref.Name()), conflict, slices.Max(slices.Collect(maps.Values(tags))), errdefs.ErrFailedPrecondition)
			}
		}
	}
	return nil
}

// deployerTags returns the digests that svc may run under the given name, and that a deployer has tagged but not pushed.
// It maps each to a manager that has the tag. Nodes report such a tag as REPOSITORY:TAG@DIGEST. An unresolved name
// matches any digest, because each task then runs whichever image has that tag on its node. A name with both a tag and
// a digest can match too, because Docker's clients add the digest automatically. Reports from workers are ignored.
// Otherwise a compromised worker could block updates of any service.
func deployerTags(st *state.State, svc *clusterpb.Service, name string) (ref image.Ref, where map[string]string) {
	ref, err := image.Parse(name)
	if err != nil || ref.IsPinned() && ref.Tag == "" {
		return ref, nil
	}
	resolved, _ := image.Parse(pod.Pinned(svc.GetImages(), name))
	tag, pushed := ref.Name()+"@"+resolved.Digest.String(), false
	where = make(map[string]string)
	for n := range st.Nodes() {
		for _, i := range n.GetImages() {
			switch {
			case n.GetRole() != role.Manager || !strings.HasPrefix(i.GetName(), tag):
			case i.GetLoaded():
				where[i.GetDigest()] = "node " + lifecycle.NodeName(n)
			default:
				pushed = true
			}
		}
	}
	// The name outlives the manager on which the deployer set it. Both a removal and a push withdraw the record.
	record, _ := state.ImageTag(st, ref.Name())
	if i := record.GetImage(); strings.HasPrefix(i.GetName(), tag) && (!record.GetWithdrawn() || resolved.IsPinned() && !pushed) {
		where[i.GetDigest()] = cmp.Or(where[i.GetDigest()], "a manager that has it")
	}
	return ref, where
}

// registryDigest returns the digest of a tag in its registry, or "" if that is unknown. Another tag of the repository
// must not count, because a deployer could then replace a release with an old or a debug version.
func registryDigest(ctx context.Context, images resolver, ref image.Ref, auth string) string {
	if images == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	found, _ := images.Resolve(ctx, state.NewState(), ref.Name(), auth) // an empty state has no tags or copies to prefer
	_, digest, _ := strings.Cut(found.GetPinned(), "@")
	return digest
}

// writerConflict finds the users who could have created a tag, and returns "" if all of them may choose the code of
// svc. Otherwise it describes the obstacle. Only admins may list users, so other callers get no name but their own.
func writerConflict(ctx context.Context, st *state.State, svc *clusterpb.Service, ref image.Ref) string {
	name, task := svc.GetSpec().GetName(), svc.GetSpec().GetTask()
	writers := slices.DeleteFunc(claims.Users(st), func(u *clusterpb.User) bool {
		return access.IsAdmin(u) || !access.Allows(u, access.WriteImage, access.Image(ref))
	})
	i := slices.IndexFunc(writers, func(u *clusterpb.User) bool { return !NewScope(st, u).mayChooseCode(svc, task) })
	switch setting := privilege.Of(st, name, task); {
	case len(writers) == 0:
		return "that user may no longer write the name"
	case i < 0:
		return ""
	case setting != "":
		return fmt.Sprintf("service %s has privileges (%s)", name, setting)
	}
	writer := "another user, whose name is shown to admins,"
	if u := writers[i]; !IsRestricted(ctx) || u.GetName() == call.From(ctx).User {
		writer = fmt.Sprintf("%s (%s)", cmp.Or(u.GetName(), "an OIDC group"), access.FormatGrants(u))
	}
	return fmt.Sprintf("%s may write that name, but may not update service %s", writer, name)
}
