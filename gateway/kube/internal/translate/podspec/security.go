package podspec

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// securityBuilder translates the security settings of a pod and its containers.
type securityBuilder struct {
	spec        *corev1.PodSpec
	annotations map[string]string
	report      *verdict.Report
}

func (b securityBuilder) podContext() *corev1.PodSecurityContext {
	return cmp.Or(b.spec.SecurityContext, &corev1.PodSecurityContext{})
}

func (b securityBuilder) addPodSecurity(t *clusterpb.TaskSpec) {
	if b.spec.HostPID {
		t.Pid = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	}
	if b.spec.HostIPC {
		t.Ipc = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	}
	t.ShareProcesses = isTrue(b.spec.ShareProcessNamespace)
	t.Userns = b.spec.HostUsers != nil && !*b.spec.HostUsers
	if group := b.podContext().FSGroup; group != nil {
		t.FsGroup = new(uint32(*group))
	}
	t.Sysctls = make(map[string]string)
	for _, s := range b.podContext().Sysctls {
		name := s.Name
		// Convert a slash-separated name to the dotted form by swapping slashes and dots, as in sysctl.d(5).
		if i := strings.IndexAny(name, "./"); i >= 0 && name[i] == '/' {
			name = strings.NewReplacer("/", ".", ".", "/").Replace(name)
		}
		t.Sysctls[name] = s.Value
	}
}

func (b securityBuilder) addSecurity(out *clusterpb.ContainerSpec, c *corev1.Container, path *field.Path) {
	pod, own := b.podContext(), cmp.Or(c.SecurityContext, &corev1.SecurityContext{})
	if user := cmp.Or(own.RunAsUser, pod.RunAsUser); user != nil {
		out.User = strconv.FormatInt(*user, 10)
	}
	if group := cmp.Or(own.RunAsGroup, pod.RunAsGroup); group != nil {
		out.User += ":" + strconv.FormatInt(*group, 10)
	}
	for _, group := range pod.SupplementalGroups {
		out.Groups = append(out.Groups, strconv.FormatInt(group, 10))
	}
	out.NonRoot = isTrue(cmp.Or(own.RunAsNonRoot, pod.RunAsNonRoot))
	out.Privileged, out.ReadOnly = isTrue(own.Privileged), isTrue(own.ReadOnlyRootFilesystem)
	out.NoNewPrivileges = own.AllowPrivilegeEscalation != nil && !*own.AllowPrivilegeEscalation
	out.OpenPaths = own.ProcMount != nil && *own.ProcMount == corev1.UnmaskedProcMount
	if p := cmp.Or(own.SeccompProfile, pod.SeccompProfile); p != nil && p.Type == corev1.SeccompProfileTypeUnconfined {
		out.Seccomp = spec.Unconfined
	}
	out.Apparmor = b.appArmor(c.Name, own.AppArmorProfile)
	if own.Capabilities != nil {
		out.CapDrop = b.capabilities(own.Capabilities.Drop, path.Child("capabilities", "drop"))
		// In Kubernetes, a capability in both lists is dropped. In muster, it would be added, so remove it from CapAdd.
		out.CapAdd = slices.DeleteFunc(b.capabilities(own.Capabilities.Add, path.Child("capabilities", "add")),
			func(name string) bool { return slices.Contains(out.GetCapDrop(), name) })
	}
}

// appArmor returns the profile of a container. Older manifests specify it in an annotation, which ranks
// between the container's own profile and the pod's.
func (b securityBuilder) appArmor(container string, own *corev1.AppArmorProfile) string {
	p := cmp.Or(own, b.podContext().AppArmorProfile)
	switch annotation := b.annotations["container.apparmor.security.beta.kubernetes.io/"+container]; {
	case own == nil && annotation == "runtime/default":
		return ""
	case own == nil && annotation != "":
		return strings.TrimPrefix(annotation, "localhost/")
	case p == nil:
		return ""
	case p.Type == corev1.AppArmorProfileTypeUnconfined:
		return spec.Unconfined
	case p.LocalhostProfile != nil:
		return *p.LocalhostProfile
	}
	return ""
}

func (b securityBuilder) capabilities(list []corev1.Capability, path *field.Path) (out []string) {
	for i, c := range list {
		name, err := spec.Capability(string(c))
		b.report.Check(path.Index(i), err)
		out = append(out, name)
	}
	return out
}
