// Package version groups the history of a service into versions. A restart replaces the tasks with equivalent ones, so it
// starts no version.
package version

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/image/logins"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Same reports whether two records of a service have the same task spec, images, ports, and revisions of secrets and
// configs. It ignores the restart counter and the registry logins. It is false if a record is nil.
func Same(a, b *clusterpb.SpecRecord) bool {
	if a == nil || b == nil {
		return false
	}
	taskOfA, taskOfB := logins.Without(a.GetSpec().GetTask()), logins.Without(b.GetSpec().GetTask())
	if isRestartedTemplate(a.GetSpec(), b.GetSpec()) {
		taskOfB = taskOfA
	}
	return spec.SameTask(taskOfA, taskOfB, a.GetImages(), b.GetImages()) &&
		spec.SamePorts(rollout.Ports(a), rollout.Ports(b)) && file.Same(a.GetFiles(), b.GetFiles())
}

// OfTask returns the parts of a task that [Same] compares.
func OfTask(t *clusterpb.Task) *clusterpb.SpecRecord {
	return &clusterpb.SpecRecord{Spec: &clusterpb.ServiceSpec{Task: t.GetSpec()}, Images: t.GetImages(), Files: t.GetFiles(), Ports: t.GetPorts()}
}

// isRestartedTemplate reports whether the task specs of a Kubernetes workload differ only in the template hash. That is
// the effect of "kubectl rollout restart", and of any other annotation that the pods cannot read.
func isRestartedTemplate(a, b *clusterpb.ServiceSpec) bool {
	hashOfA, hashOfB := TemplateHash(a), TemplateHash(b)
	if hashOfA == "" || hashOfB == "" || hashOfA == hashOfB {
		return false
	}
	encoding := proto.MarshalOptions{Deterministic: true}
	taskOfA, errA := encoding.Marshal(a.GetTask())
	taskOfB, errB := encoding.Marshal(b.GetTask())
	// The hash is also part of the hostname and of some variables. All hashes of a workload have the same length.
	return errA == nil && errB == nil && bytes.Equal(taskOfA, bytes.ReplaceAll(taskOfB, []byte(hashOfB), []byte(hashOfA)))
}

// TemplateHash returns the label that a Kubernetes workload's controller derives from the pod template, or "" for
// another service. Users cannot choose it.
func TemplateHash(s *clusterpb.ServiceSpec) string {
	switch resource, _, _ := strings.Cut(kubename.Owner(s.GetLabels()), "/"); resource {
	case "deployments":
		return s.GetTask().GetLabels()["pod-template-hash"]
	case "statefulsets", "daemonsets":
		return s.GetTask().GetLabels()["controller-revision-hash"]
	default:
		return ""
	}
}
