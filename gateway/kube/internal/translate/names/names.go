// Package names maps the names of Kubernetes objects to the names of the muster objects that implement them.
//
// Stored services and volumes have these names, so the rules cannot change.
package names

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
)

// The length limits of muster's names.
const (
	maxService   = 63
	maxHostname  = 63
	maxFile      = 64
	maxVolume    = 255
	maxContainer = 40
)

// The templates that a node expands for each task.
const (
	ShortID = "{{.Task.ShortID}}"
	Ordinal = "{{.Task.Ordinal}}"
	Run     = "{{.Task.Run}}"
)

const (
	shortIDLength = 8
	hashLength    = 10
	// numberLength is the space that a name reserves for an ordinal or a run number.
	numberLength = 8
)

// Hash returns a short hexadecimal digest of the parts.
func Hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:])[:hashLength]
}

// truncate shortens a name, so that it has at most limit bytes and ends with a letter or digit.
func truncate(name string, limit int) string {
	return strings.TrimRight(name[:min(len(name), limit)], "-._")
}

// Labels returns the labels of a muster object that implements a Kubernetes object.
func Labels(namespace, resource, name string) map[string]string {
	return map[string]string{stack.Label: namespace, kubename.OwnerLabel: resource + "/" + name}
}

// Service returns the name of a workload's service: NAMESPACE_NAME for a Deployment, and NAMESPACE_NAME_KIND for the
// other kinds. A name that is too long or contains dots is shortened and ends with a hash. Kubernetes names have no
// underscores, so different workloads have different services.
func Service(namespace, resource, name string) string {
	suffix := map[string]string{
		kinds.StatefulSets: "_sts", kinds.DaemonSets: "_ds", kinds.Jobs: "_job", kinds.CronJobs: "_cron", kinds.Pods: "_pod",
	}[resource]
	full := namespace + "_" + name + suffix
	if len(full) <= maxService && !strings.Contains(name, ".") {
		return full
	}
	return truncate(strings.ReplaceAll(full, ".", "-"), maxService-hashLength-1) + "_" + Hash(full)
}

// File returns the name of a secret or config of a service. purpose is a short word, and key distinguishes the secrets
// and configs of one service.
func File(service, purpose string, key ...string) string {
	return filePrefix(service) + purpose + "." + Hash(append([]string{service}, key...)...)
}

// IsFileOf reports whether the name is a possible result of [File] for the service.
func IsFileOf(service, name string) bool { return strings.HasPrefix(name, filePrefix(service)) }

func filePrefix(service string) string {
	const maxPurpose = 3
	return truncate(service, maxFile-hashLength-maxPurpose-2) + "."
}

// Certificate returns the name of the secret that contains the certificate and key of a TLS Secret.
func Certificate(namespace, secret string) string { return File(namespace+"_"+secret, "tls") }

// Passwords returns the name of the secret that contains the users of a Secret in htpasswd format. isMap is set if the
// Secret is read as a map of users.
func Passwords(namespace, secret string, isMap bool) string {
	return File(namespace+"_"+secret, "pwd", strconv.FormatBool(isMap))
}

// Volume returns the name of a PersistentVolumeClaim's volume.
func Volume(namespace, claim string) string {
	full := namespace + "_" + claim
	if len(full) <= maxVolume {
		return full
	}
	return truncate(full, maxVolume-hashLength-1) + "_" + Hash(full)
}

// Claim returns the name of the PersistentVolumeClaim that a StatefulSet creates from a template for one ordinal.
func Claim(template, statefulSet, ordinal string) string {
	return template + "-" + statefulSet + "-" + ordinal
}

// Container returns the name of a pod's container in its task. The first of spec.containers is the main container.
func Container(spec *corev1.PodSpec, name string) string {
	if len(spec.Containers) > 0 && spec.Containers[0].Name == name {
		return pod.MainName
	}
	return PodLocal(name)
}

// PodLocal returns the name of a sidecar, init container or pod volume in a task.
func PodLocal(name string) string {
	if len(name) <= maxContainer && !strings.Contains(name, "--") && name != pod.MainName {
		return name
	}
	words := slices.DeleteFunc(strings.Split(name, "-"), func(word string) bool { return word == "" })
	return truncate(strings.Join(words, "-"), maxContainer-hashLength-1) + "-" + Hash(name)
}

// Job returns the name of the Job of a CronJob's run.
func Job(cronJob string, run uint64) string { return cronJob + "-" + strconv.FormatUint(run, 10) }

// Revision returns the name of a ReplicaSet or ControllerRevision.
func Revision(owner, hash string) string {
	const maxName = 253
	return truncate(owner, maxName-len(hash)-1) + "-" + hash
}

// PodTemplate returns the name of a workload's pods as a task template. labels are the labels of its tasks. Except for
// a bare Pod, the expanded name is a valid hostname.
func PodTemplate(resource, name string, labels map[string]string) string {
	var suffix string
	reserved := 1 + shortIDLength
	switch resource {
	case kinds.Pods:
		return name
	case kinds.StatefulSets:
		return name + "-" + Ordinal
	case kinds.Deployments:
		suffix = "-" + labels[appsv1.DefaultDeploymentUniqueLabelKey]
		reserved += len(suffix)
	case kinds.CronJobs:
		suffix = "-" + Run
		reserved += 1 + numberLength
	}
	if _, indexed := labels[batchv1.JobCompletionIndexAnnotation]; indexed && (resource == kinds.Jobs || resource == kinds.CronJobs) {
		suffix += "-" + Ordinal
		reserved += 1 + numberLength
	}
	return truncate(name, maxHostname-reserved) + suffix + "-" + ShortID
}

// Pod returns the name of the pod that a task of the workload implements.
func Pod(resource, name string, t *clusterpb.Task) string {
	return Expand(PodTemplate(resource, name, t.GetSpec().GetLabels()), t)
}

// Expand replaces the templates of this package in s, such as the value of a task's label.
func Expand(s string, t *clusterpb.Task) string {
	if !strings.Contains(s, "{{") {
		return s
	}
	s = strings.ReplaceAll(s, ShortID, t.GetId()[:min(len(t.GetId()), shortIDLength)])
	s = strings.ReplaceAll(s, Ordinal, strconv.FormatUint(uint64(max(t.GetSlot(), 1)-1), 10))
	return strings.ReplaceAll(s, Run, strconv.FormatUint(t.GetRun(), 10))
}

// Hostname returns the hostname of a bare Pod that specifies none.
func Hostname(name string) string { return truncate(name, maxHostname) }
