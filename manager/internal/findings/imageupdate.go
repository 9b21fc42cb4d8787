package findings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// maxSplitListed is the number of services that a finding about versions names.
const maxSplitListed = 5

// imageFindings reports new images, and the reasons why image updates do not work.
func imageFindings(st *state.State) (found []*clusterpb.Finding) {
	for svc := range st.Services() {
		images := imageupdate.Of(svc)
		for _, i := range images {
			found = append(found, findingsOfImage(i)...)
			if i.IsEndangered(st.Nodes()) {
				message := fmt.Sprintf("the tag %s has moved, and the registry no longer has %s, which the service runs; "+
					"the cluster has no second copy", i.Tag(), imageupdate.Short(i.Running()))
				found = append(found, imageFinding(i, whypb.Cause_CAUSE_IMAGE_GONE, message))
			}
		}
		// A pinned sidecar next to a followed image is not a mistake.
		if len(images) > 0 && !slices.ContainsFunc(images, imageupdate.Image.IsFollowed) {
			message := fmt.Sprintf("image updates have no effect: %s is %s", images[0].Tag(), images[0].Status())
			found = append(found, imageFinding(images[0], whypb.Cause_CAUSE_IMAGE_NOT_FOLLOWED, message))
		}
	}
	for _, name := range state.StackNames(st) {
		split := release.Split(st, name)
		for _, tag := range slices.Sorted(maps.Keys(split)) {
			found = append(found, splitFinding(name, split[tag]))
		}
		found = append(found, leftBehindFinding(st, name)...)
		found = append(found, stoppedDeployFinding(st, name)...)
	}
	return found
}

// splitFinding reports services of a stack that run different versions of one tag.
func splitFinding(stackName string, uses []imageupdate.Image) *clusterpb.Finding {
	var versions []string
	for _, i := range uses {
		versions = append(versions, i.Service.GetSpec().GetName()+" runs "+imageupdate.Short(i.Running()))
	}
	f := imageFinding(uses[0], whypb.Cause_CAUSE_VERSION_SPLIT, fmt.Sprintf("stack %s has several versions of %s: %s", stackName, uses[0].Tag(), text.List(versions, maxSplitListed)))
	f.Remedy = finding.Remedy(f, finding.Args{Stack: stackName})
	return f
}

// leftBehindFinding reports a service of a stack that keeps a deploy's image, although others were rolled back from it.
func leftBehindFinding(st *state.State, stackName string) []*clusterpb.Finding {
	for _, svc := range state.StackServices(st, stackName) {
		kept := release.LeftBehind(st, svc)
		if len(kept) == 0 {
			continue
		}
		i := imageupdate.All(kept[0])[0]
		f := imageFinding(i, whypb.Cause_CAUSE_VERSION_SPLIT, fmt.Sprintf("stack %s is partly rolled back: %s runs %s, from which %s was rolled back",
			stackName, kept[0].GetSpec().GetName(), i.Tag(), svc.GetSpec().GetName()))
		f.Remedy = finding.Remedy(f, finding.Args{Stack: stackName})
		return []*clusterpb.Finding{f}
	}
	return nil
}

// stoppedDeployFinding reports a new version that waits for a service that was rolled back. The wait has no end, whereas the
// rollback is listed for an hour at most.
func stoppedDeployFinding(st *state.State, stackName string) []*clusterpb.Finding {
	for _, svc := range state.StackServices(st, stackName) {
		reverted, images := order.RolledBack(svc, st), imageupdate.All(svc)
		if reverted == nil || len(images) == 0 || svc.GetPausedToZero() {
			continue
		}
		f := imageFinding(images[0], whypb.Cause_CAUSE_VERSION_SPLIT, fmt.Sprintf("stack %s is partly deployed: the new version of %s waits for %s, which was rolled back",
			stackName, svc.GetSpec().GetName(), reverted.GetSpec().GetName()))
		f.StartedAt = reverted.GetUpdatedAt()
		f.Remedy = finding.JoinRemedies([]string{
			"Correct " + reverted.GetSpec().GetName() + " in the stack's files, and deploy again",
			"Or undo the last deploy: muster stack rollback " + stackName,
		})
		return []*clusterpb.Finding{f}
	}
	return nil
}

func findingsOfImage(i imageupdate.Image) (found []*clusterpb.Finding) {
	if i.Status() == imageupdate.Failing {
		found = append(found, imageFinding(i, whypb.Cause_CAUSE_IMAGE_CHECK_FAILED, "cannot check "+i.Tag()+" for updates: "+i.Check.GetErr()))
	} else if i.Check.GetLoginRejected() {
		message := "the registry rejects the login for " + i.Tag() + ", so the image is pulled anonymously"
		found = append(found, imageFinding(i, whypb.Cause_CAUSE_REGISTRY_LOGIN_REJECTED, message))
	}
	// The notice outlasts a failed check, so that it is sent once. The rollback of a digest has its own finding.
	if !i.HasUpdate() || i.IsRejected() {
		return found
	}
	message := fmt.Sprintf("%s has a new version, %s; the service runs %s", i.Tag(), imageupdate.Short(i.Check.GetLatest()), imageupdate.Short(i.Running()))
	notice := imageFinding(i, whypb.Cause_CAUSE_IMAGE_OUTDATED, message)
	notice.Key += "@" + imageupdate.Short(i.SeenAs())
	notice.StartedAt = i.Check.GetSeenAt()
	found = append(found, notice)
	if reason := i.Check.GetApplyErr(); reason != "" && imageupdate.Applies(i.Service.GetSpec()) {
		found = append(found, imageFinding(i, whypb.Cause_CAUSE_IMAGE_UPDATE_BLOCKED, "cannot update "+i.Tag()+": "+reason))
	}
	return found
}

func imageFinding(i imageupdate.Image, cause whypb.Cause, message string) *clusterpb.Finding {
	name := i.Service.GetSpec().GetName()
	f := judge.NewFinding(&clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: i.Service.GetId(), Name: name}, cause, message)
	f.Key = i.Tag()
	if kubename.Owner(i.Service.GetSpec().GetLabels()) != "" {
		f.Remedy = cmp.Or(workloadRemedy(cause), f.GetRemedy())
	}
	return f
}

// workloadRemedy returns the remedy for a Kubernetes workload, or "" if the standard one needs no "service update".
func workloadRemedy(cause whypb.Cause) string {
	switch cause {
	case whypb.Cause_CAUSE_IMAGE_CHECK_FAILED:
		return "The workload keeps its image, and the check is repeated. If the registry rejects the login, update the Secret in its imagePullSecrets."
	case whypb.Cause_CAUSE_REGISTRY_LOGIN_REJECTED:
		return "Update the Secret in the workload's imagePullSecrets."
	case whypb.Cause_CAUSE_IMAGE_GONE:
		return "Apply the tag's current image with muster service update-image, or write its digest in the manifest."
	case whypb.Cause_CAUSE_IMAGE_NOT_FOLLOWED:
		return "In the manifest, use a tag from a registry without a digest, or remove the annotation muster.kubernetes.io/image-updates."
	default:
		return ""
	}
}
