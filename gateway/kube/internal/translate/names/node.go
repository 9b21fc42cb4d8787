package names

import (
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
)

// ControlPlaneLabel is the node label that marks managers. Its value is empty.
const ControlPlaneLabel = "node-role.kubernetes.io/control-plane"

// The constraint keys that well-known node labels map to.
const (
	HostnameKey = "node.hostname"
	RoleKey     = "node.role"
	osKey       = "node.platform.os"
	archKey     = "node.platform.arch"
)

// computedLabels maps the node labels that reflect a node's attributes to the constraint keys of those attributes.
func computedLabels() map[string]string {
	return map[string]string{
		corev1.LabelHostname:      HostnameKey,
		corev1.LabelOSStable:      osKey,
		corev1.LabelArchStable:    archKey,
		"beta.kubernetes.io/os":   osKey,
		"beta.kubernetes.io/arch": archKey,
	}
}

// NodeKey returns the constraint key for a node label.
func NodeKey(label string) string {
	if label == ControlPlaneLabel {
		return RoleKey
	}
	if key, ok := computedLabels()[label]; ok {
		return key
	}
	return "node.labels." + label
}

// NodeLabels returns the labels of a node that selectors match: its own labels and the well-known ones.
func NodeLabels(n *clusterpb.Node) map[string]string {
	labels := make(map[string]string)
	maps.Copy(labels, n.GetSpec().GetLabels())
	for label, key := range computedLabels() {
		labels[label] = constraint.Attribute(n, key)
	}
	labels[corev1.LabelHostname] = strings.ToLower(labels[corev1.LabelHostname]) // as the scheduler compares it
	delete(labels, ControlPlaneLabel)
	if n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		labels[ControlPlaneLabel] = ""
	}
	return labels
}
