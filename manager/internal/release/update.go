// Package release has the pure rules that make a deploy or an image update one release: which services move together and
// in which order, which follow a rollback, and which snapshots match a version. See DESIGN.md.
package release

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/manager/internal/privilege"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Trigger is what starts an image update.
type Trigger int

// The triggers.
const (
	Schedule Trigger = iota
	// Request also moves the services whose own settings would make them wait.
	Request
	// Retry is a request that also applies a digest that was rolled back.
	Retry
)

// TagOf returns the normalized tag that an image follows, or "" if the user has written a digest.
func TagOf(i imageupdate.Image) string {
	ref, _ := image.Parse(i.Tag()) // the spec is valid
	if ref.IsPinned() {
		return ""
	}
	return ref.Name()
}

// StackOf returns the name of the stack with which a service is released, or "". A Kubernetes namespace has none.
func StackOf(st *state.State, svc *clusterpb.Service) string {
	if pod.IsKubernetes(svc.GetSpec().GetTask()) || !feature.Releases.In(st.Cluster()) {
		return ""
	}
	return stack.Of(svc.GetSpec())
}

// Peers returns the uses of an image's tag by the other services of its stack.
func Peers(st *state.State, i imageupdate.Image) (peers []imageupdate.Image) {
	for _, svc := range state.StackServices(st, StackOf(st, i.Service)) {
		if svc.GetId() != i.Service.GetId() {
			peers = append(peers, usesOf(svc, TagOf(i))...)
		}
	}
	return peers
}

func usesOf(svc *clusterpb.Service, tag string) []imageupdate.Image {
	return slices.DeleteFunc(imageupdate.All(svc), func(i imageupdate.Image) bool { return tag == "" || TagOf(i) != tag })
}

// IsDue reports whether a scheduled run of an image's service may update it. A peer's minimum age counts too, and a
// peer's schedule replaces the default one.
func IsDue(st *state.State, i imageupdate.Image, now time.Time) bool {
	hasSchedule := i.Service.GetSpec().GetImageUpdates().GetSchedule() != ""
	return !now.Before(i.MaturesAt()) && !slices.ContainsFunc(Peers(st, i), func(peer imageupdate.Image) bool {
		policy := peer.Service.GetSpec().GetImageUpdates()
		leads := imageupdate.Applies(peer.Service.GetSpec()) && policy.GetSchedule() != "" && !hasSchedule
		peer.Check = i.Check
		return leads || joins(peer.Service, i.Service) && now.Before(peer.MaturesAt())
	})
}

// joins reports whether a scheduled update of origin moves a peer. It does unless the peer's own settings say otherwise.
func joins(peer, origin *clusterpb.Service) bool {
	own, theirs := peer.GetSpec().GetImageUpdates(), origin.GetSpec().GetImageUpdates()
	if own == nil || spec.IsJob(peer.GetSpec()) {
		return true
	}
	sameTimes := own.GetSchedule() == theirs.GetSchedule() && own.GetTimeZone() == theirs.GetTimeZone()
	return imageupdate.Applies(peer.GetSpec()) && (own.GetSchedule() == "" || sameTimes)
}

// Move is the step of one tag to a new digest.
type Move struct {
	// From is the digest to restore for a service that runs the tag unresolved.
	From string
	To   *clusterpb.ResolvedImage
}

// Put returns the change of one service for the moves, which are keyed by [TagOf].
func Put(svc *clusterpb.Service, moves map[string]Move) *raftpb.PutService {
	put := &raftpb.PutService{
		Id: svc.GetId(), Version: svc.GetVersion(), Spec: proto.CloneOf(svc.GetSpec()), Restarts: svc.GetRestarts(), Message: "image update",
	}
	for _, i := range imageupdate.All(svc) {
		current := pod.Resolved(svc.GetImages(), i.Name)
		next := current
		if move, ok := moves[TagOf(i)]; ok {
			next = pin(i.Tag(), imageupdate.Digest(move.To.GetPinned()), move.To)
			if i.Tag() != i.Name {
				pod.Main(put.GetSpec().GetTask()).Image = i.Tag()
			}
			if imageupdate.Digest(current.GetPinned()) == "" {
				current = pin(i.Name, cmp.Or(i.Running(), move.From), current)
			}
		}
		if next != nil {
			put.Images = append(put.Images, next)
			put.ReplacedImages = append(put.ReplacedImages, current)
		}
	}
	return put
}

// pin resolves a name to a digest that has the given details, which may be nil.
func pin(name, contentDigest string, details *clusterpb.ResolvedImage) *clusterpb.ResolvedImage {
	ref, _ := image.Parse(name) // the spec is valid
	pinned := &clusterpb.ResolvedImage{}
	proto.Merge(pinned, details)
	pinned.Image, pinned.Pinned = name, ref.Pin(digest.Digest(contentDigest)).Familiar()
	return pinned
}

// Update extends the result of [Put] to the service's peers, and returns the one change that moves all of them.
func Update(st *state.State, put *raftpb.PutService, trigger Trigger) (*raftpb.Change, error) {
	origin, _ := st.Service(put.GetId())
	if origin.GetVersion() != put.GetVersion() {
		return state.PutService(put), nil // the write fails with a conflict
	}
	moves, puts := movesOf(put), []*raftpb.PutService{put}
	for _, peer := range state.StackServices(st, StackOf(st, origin)) {
		pending := pendingMoves(peer, moves)
		if peer == origin || len(pending) == 0 {
			continue
		}
		if trigger != Retry && hasRejected(peer, pending) {
			return nil, errtext.Preconditionf(`service %s was rolled back from this version: push a fix, or run "muster service update-image --retry %s"`,
				peer.GetSpec().GetName(), origin.GetSpec().GetName())
		}
		if trigger == Schedule && !joins(peer, origin) {
			continue
		}
		if trigger == Schedule && needsOwnConsent(st, peer, origin) {
			return nil, errtext.Preconditionf("service %s has the same tag and %s: an admin must give it image updates too",
				peer.GetSpec().GetName(), privilegeOf(st, peer))
		}
		if IsBusy(peer) {
			return nil, errtext.Preconditionf("service %s has the same tag, and its rollout or run is unfinished or paused", peer.GetSpec().GetName())
		}
		puts = append(puts, Put(peer, pending))
	}
	if err := checkJobs(st, origin, moves); err != nil {
		return nil, err
	}
	return ordered(st, change(st, puts, clusterpb.StackRevision_CAUSE_IMAGE_UPDATE))
}

// ordered gives an image update the order of a deploy. It fails if the update would interrupt a job.
func ordered(st *state.State, update *raftpb.Change) (*raftpb.Change, error) {
	c := update.GetChangeStack()
	if c == nil {
		return update, nil
	}
	after, err := raftstore.DryRun(st, update)
	if err != nil {
		return nil, err
	}
	for _, svc := range InterruptedJobs(st, after, c.GetName()) {
		if IsAtWork(st, svc) {
			return nil, errtext.Preconditionf("job %s is running, and needs a service that the update would replace", svc.GetSpec().GetName())
		}
	}
	// Only a user may continue a failed deploy, so the update renews no prerequisites.
	addPrerequisites(c, st, state.StackServices(after, c.GetName()), nil, func(*clusterpb.Service) bool { return false })
	return update, nil
}

// needsOwnConsent reports whether a peer has privileges that the user who set origin's image updates may lack.
func needsOwnConsent(st *state.State, peer, origin *clusterpb.Service) bool {
	return privilegeOf(st, peer) != "" && privilegeOf(st, origin) == "" && peer.GetSpec().GetImageUpdates() == nil
}

func privilegeOf(st *state.State, svc *clusterpb.Service) string {
	return privilege.Of(st, svc.GetSpec().GetName(), svc.GetSpec().GetTask())
}

// movesOf is the inverse of [Put].
func movesOf(put *raftpb.PutService) map[string]Move {
	moves := make(map[string]Move)
	for i, to := range put.GetImages() {
		if from := imageupdate.Digest(put.GetReplacedImages()[i].GetPinned()); from != imageupdate.Digest(to.GetPinned()) {
			ref, _ := image.Parse(to.GetImage()) // the spec is valid
			moves[ref.Name()] = Move{From: from, To: to}
		}
	}
	return moves
}

// pendingMoves returns the moves that would change a service.
func pendingMoves(svc *clusterpb.Service, moves map[string]Move) map[string]Move {
	pending := make(map[string]Move)
	for _, i := range imageupdate.All(svc) {
		if move, ok := moves[TagOf(i)]; ok && i.Running() != imageupdate.Digest(move.To.GetPinned()) {
			pending[TagOf(i)] = move
		}
	}
	return pending
}

func hasRejected(svc *clusterpb.Service, moves map[string]Move) bool {
	for _, move := range moves {
		if slices.Contains(svc.GetRejectedDigests(), imageupdate.Digest(move.To.GetPinned())) {
			return true
		}
	}
	return false
}

// RunsAtDeploy reports whether a spec is that of a job that runs whenever it changes.
func RunsAtDeploy(s *clusterpb.ServiceSpec) bool { return spec.IsJob(s) && !job.IsScheduled(s) }

// IsBusy reports whether a service has not finished its last change.
func IsBusy(svc *clusterpb.Service) bool {
	if RunsAtDeploy(svc.GetSpec()) {
		run := job.Current(svc.GetJob())
		return svc.GetPausedToZero() || run != nil && run.GetEndedAt() == nil
	}
	return !rollout.IsOver(svc.GetUpdate().GetState())
}

// checkJobs fails if a service would start on a version whose migration has not run, because the job is not its peer.
func checkJobs(st *state.State, svc *clusterpb.Service, moves map[string]Move) error {
	for _, d := range svc.GetSpec().GetDependsOn() {
		awaited, _ := st.ServiceByName(d.GetService())
		isPeer := StackOf(st, svc) != "" && StackOf(st, awaited) == StackOf(st, svc)
		if d.GetCondition() == dependency.Completed && !isPeer && len(pendingMoves(awaited, moves)) > 0 {
			task := awaited.GetSpec().GetTask()
			return errtext.Preconditionf(`job %s has not run the new version: run "muster service update --image %s %[1]s" first`,
				d.GetService(), pod.Main(task).GetImage())
		}
	}
	return nil
}
