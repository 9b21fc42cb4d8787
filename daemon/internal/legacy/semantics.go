package legacy

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

// This file has the translations that take more than moving a field.

// scalar translates a value that is not a message.
func scalar(from, to protoreflect.FieldDescriptor, v protoreflect.Value, up bool) protoreflect.Value {
	switch from.FullName() {
	case "cluster.v1.ContainerSpec.env":
		// Escape braces for the current release. They are literal text in the old release, which has no templates.
		text, replacement := "{{", `{{"{{"}}`
		if !up {
			text, replacement = replacement, text
		}
		if name, value, ok := strings.Cut(v.String(), "="); ok {
			return protoreflect.ValueOfString(name + "=" + strings.ReplaceAll(value, text, replacement))
		}
	case "cluster.v1.SpecRecord.outcome":
		// The old release stores the rollout's last state instead of an outcome, so convert between the two.
		if up {
			return protoreflect.ValueOfEnum(outcomeOf(rollout.State(v.Enum())).Number())
		}
		return protoreflect.ValueOfEnum(to.Enum().Values().ByName(stateOf(rollout.Outcome(v.Enum()))).Number())
	}
	return v
}

func outcomeOf(s rollout.State) rollout.Outcome {
	switch {
	case rollout.HasNone(s):
		return clusterpb.SpecRecord_OUTCOME_UNSPECIFIED
	case rollout.IsOver(s) && rollout.IsRollback(s):
		return clusterpb.SpecRecord_OUTCOME_ROLLBACK_COMPLETED
	case rollout.IsOver(s):
		return clusterpb.SpecRecord_OUTCOME_COMPLETED
	case rollout.IsRollback(s) && !rollout.IsPaused(s):
		return clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
	}
	return clusterpb.SpecRecord_OUTCOME_INTERRUPTED
}

func stateOf(o rollout.Outcome) protoreflect.Name {
	switch o {
	case clusterpb.SpecRecord_OUTCOME_COMPLETED, clusterpb.SpecRecord_OUTCOME_FAILED:
		return "STATE_COMPLETED"
	case clusterpb.SpecRecord_OUTCOME_ROLLBACK_COMPLETED:
		return "STATE_ROLLBACK_COMPLETED"
	case clusterpb.SpecRecord_OUTCOME_ROLLED_BACK:
		return "STATE_ROLLBACK_STARTED"
	default:
		return "STATE_UPDATING"
	}
}

// complete fills in the fields of an upgraded message that the old release left implicit.
func complete(m proto.Message) {
	switch m := m.(type) {
	case *clusterpb.Service:
		nameImages(m.GetImages(), m.GetSpec().GetTask())
	case *clusterpb.SpecRecord:
		nameImages(m.GetImages(), m.GetSpec().GetTask())
	case *raftpb.SetUpdateStatus:
		nameImages(m.GetImages(), m.GetSpec().GetTask())
	case *clusterpb.Task:
		nameImages(m.GetImages(), m.GetSpec())
	case *dispatchpb.Settings:
		for _, n := range m.GetNetworks() {
			n.Id, n.Name = network.Ingress, network.Ingress
		}
	case *controlpb.SubscribeLogsRequest:
		if m.GetOptions() == nil {
			m.Options = new(logspb.LogOptions)
		}
	}
	if m, ok := m.(interface {
		GetAttachments() []*clusterpb.Attachment
	}); ok {
		for _, a := range m.GetAttachments() {
			a.NetworkId = network.Ingress
		}
	}
}

// nameImages copies the image name of the spec's main container into each resolved image, because the field-by-field
// translation sets only the platforms. The old release wrote the digest into the spec's image name, and the digest
// stays there.
func nameImages(images []*clusterpb.ResolvedImage, spec *clusterpb.TaskSpec) {
	for _, i := range images {
		i.Image = pod.Main(spec).GetImage()
		i.Pinned = i.GetImage()
	}
}

// flatten reduces a current message to the old release's view: one image with its digest in
// the spec, and one network. It is idempotent.
func flatten(m proto.Message) {
	switch m := m.(type) {
	case *clusterpb.Service:
		m.Images = pinMain(m.GetImages(), m.GetSpec().GetTask())
	case *clusterpb.SpecRecord:
		m.Images = pinMain(m.GetImages(), m.GetSpec().GetTask())
	case *clusterpb.Task:
		m.Images = pinMain(m.GetImages(), m.GetSpec())
		m.Attachments = attachments(network.Answering(m.GetAttachments()))
	}
}

// pinMain writes the digest of the main image into the spec, and returns only that image.
func pinMain(images []*clusterpb.ResolvedImage, spec *clusterpb.TaskSpec) []*clusterpb.ResolvedImage {
	main := pod.Main(spec)
	resolved := pod.Resolved(images, main.GetImage())
	if resolved == nil {
		return nil
	}
	main.Image = pod.Image(spec, images)
	resolved.Image = main.GetImage()
	return []*clusterpb.ResolvedImage{resolved}
}

// attachments attaches a task to the ingress network, if it has addresses.
func attachments(addresses []string) []*clusterpb.Attachment {
	if len(addresses) == 0 {
		return nil
	}
	return []*clusterpb.Attachment{{NetworkId: network.Ingress, Addresses: addresses}}
}
