package network

import (
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kube/kubeaccess"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// CheckPolicy rejects a NetworkPolicy that muster cannot enforce. With a waiver, its egress rules only cause a warning.
func CheckPolicy(policy *networkingv1.NetworkPolicy, r *verdict.Report) {
	path := field.NewPath("spec")
	if slices.Contains(policy.Spec.PolicyTypes, networkingv1.PolicyTypeEgress) && !slices.ContainsFunc(policy.Spec.Egress, allowsAll) {
		types, egress := path.Child("policyTypes"), path.Child("egress").String()
		if waived := splitList(policy.Annotations[kubeaccess.Waiver]); slices.Contains(waived, egress) || slices.Contains(waived, types.String()) {
			r.Warn(types, "outgoing connections are not restricted: only the incoming rules apply")
		} else {
			r.Reject(types, "outgoing connections cannot be restricted: remove Egress and the egress rules, "+
				"or list %q in the annotation %s to apply only the incoming rules", egress, kubeaccess.Waiver)
		}
	}
	for _, requirement := range names.Selector(&policy.Spec.PodSelector, nil).GetRequirements() {
		perPod := []string{appsv1.StatefulSetPodNameLabel, appsv1.PodIndexLabel, batchv1.JobCompletionIndexAnnotation}
		if slices.Contains(perPod, requirement.GetKey()) {
			r.Reject(path.Child("podSelector"), "a policy applies to all pods of a workload: use a label of the pod template instead of %s", requirement.GetKey())
		}
	}
}

func allowsAll(rule networkingv1.NetworkPolicyEgressRule) bool {
	return len(rule.Ports) == 0 && (len(rule.To) == 0 || slices.ContainsFunc(rule.To, func(peer networkingv1.NetworkPolicyPeer) bool {
		return peer.IPBlock != nil && peer.IPBlock.CIDR == everyIPv4 && len(peer.IPBlock.Except) == 0
	}))
}

const everyIPv4, everyIPv6 = "0.0.0.0/0", "::/0"

// Policy returns whether a NetworkPolicy isolates the pods with these labels and named ports, and the clients that
// may then connect to them.
func Policy(set *objects.Set, labels map[string]string, named []*clusterpb.NamedPort) (isolated bool, callers []*clusterpb.Caller) {
	policies := selecting(set, labels)
	return len(policies) > 0, allowList(policies, set.Namespace, named)
}

// TaskPolicies returns the policies for some pods of a workload, given their labels and those of the template. It
// returns nil if the same NetworkPolicies select all of them.
func TaskPolicies(set *objects.Set, template map[string]string, pods []map[string]string, named []*clusterpb.NamedPort) (list []*clusterpb.TaskPolicy) {
	differs := func(labels map[string]string) bool {
		return !slices.Equal(selecting(set, labels), selecting(set, template))
	}
	if !slices.ContainsFunc(pods, differs) {
		return nil
	}
	for _, policy := range selecting(set, append(slices.Clip(pods), template)...) {
		list = append(list, &clusterpb.TaskPolicy{
			Tasks: names.Selector(&policy.Spec.PodSelector, nil), AllowFrom: allowList([]*networkingv1.NetworkPolicy{policy}, set.Namespace, named),
		})
	}
	return list
}

// Selects reports whether a NetworkPolicy selects one of the pods, which are given by their labels.
func Selects(policy *networkingv1.NetworkPolicy, pods ...map[string]string) bool {
	return slices.ContainsFunc(pods, func(labels map[string]string) bool { return objects.Matches(&policy.Spec.PodSelector, labels) })
}

// selecting returns the NetworkPolicies that isolate one of the pods.
func selecting(set *objects.Set, pods ...map[string]string) []*networkingv1.NetworkPolicy {
	return objects.Select(set, func(policy *networkingv1.NetworkPolicy) bool {
		return slices.Contains(policy.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) && Selects(policy, pods...)
	})
}

func allowList(policies []*networkingv1.NetworkPolicy, namespace string, named []*clusterpb.NamedPort) (callers []*clusterpb.Caller) {
	seen := make(map[string]bool)
	add := func(client, ports *clusterpb.Caller) {
		c := &clusterpb.Caller{From: client.GetFrom(), Tasks: client.GetTasks(), Protocol: ports.GetProtocol(), Port: ports.GetPort(), EndPort: ports.GetEndPort()}
		key, _ := proto.MarshalOptions{Deterministic: true}.Marshal(c) // validation reports an invalid string
		if !seen[string(key)] {
			seen[string(key)], callers = true, append(callers, c)
		}
	}
	for _, policy := range policies {
		for _, rule := range policy.Spec.Ingress {
			ranges := portRanges(rule.Ports, named)
			for _, client := range clients(rule.From, namespace) {
				for _, ports := range ranges {
					if len(callers) > maxCallers {
						return callers
					}
					add(client, ports)
				}
			}
		}
	}
	return callers
}

// maxCallers limits the combinations of a rule's clients and ports. It is higher than the limit of a service's allow
// list, so validation rejects any list that was truncated at maxCallers.
const maxCallers = 1 << 12

// portRanges returns allow-list entries that have only their port fields set.
func portRanges(list []networkingv1.NetworkPolicyPort, named []*clusterpb.NamedPort) (out []*clusterpb.Caller) {
	if len(list) == 0 {
		return []*clusterpb.Caller{{}}
	}
	for _, p := range list {
		c := &clusterpb.Caller{Protocol: clusterpb.Port_PROTOCOL_TCP, Port: 1, EndPort: port.Max}
		if p.Protocol != nil {
			c.Protocol = podspec.Protocol(*p.Protocol)
		}
		if p.Port != nil {
			c.Port, c.EndPort = uint32(p.Port.IntVal), 0
			for _, n := range named {
				if n.GetName() == p.Port.StrVal && n.GetProtocol() == c.GetProtocol() {
					c.Port = n.GetPort()
				}
			}
		}
		if p.EndPort != nil && uint32(*p.EndPort) > c.GetPort() {
			c.EndPort = uint32(*p.EndPort)
		}
		if c.GetPort() != 0 { // 0 means that the pod does not declare the named port
			out = append(out, c)
		}
	}
	return out
}

// clients returns allow-list entries that have no port fields set.
func clients(peers []networkingv1.NetworkPolicyPeer, namespace string) (out []*clusterpb.Caller) {
	if len(peers) == 0 {
		return []*clusterpb.Caller{{From: everyIPv4}, {From: everyIPv6}}
	}
	for _, peer := range peers {
		if peer.IPBlock != nil {
			for _, prefix := range blockPrefixes(peer.IPBlock) {
				out = append(out, &clusterpb.Caller{From: prefix.String()})
			}
			continue
		}
		tasks := &clusterpb.TaskSelector{Labels: names.Selector(peer.PodSelector, peer.NamespaceSelector)}
		if peer.NamespaceSelector == nil {
			tasks.Stack = namespace
		}
		out = append(out, &clusterpb.Caller{Tasks: tasks})
	}
	return out
}

// blockPrefixes returns the prefixes that cover a block, minus the block's exceptions. A block that cannot be parsed
// allows nothing.
func blockPrefixes(block *networkingv1.IPBlock) []netip.Prefix {
	var parsed []netip.Prefix
	for _, text := range append([]string{block.CIDR}, block.Except...) {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return nil
		}
		parsed = append(parsed, prefix.Masked())
	}
	return subtract(parsed[0], parsed[1:])
}

// subtract halves a prefix until each part is either inside or outside all holes, and returns the parts outside.
func subtract(p netip.Prefix, holes []netip.Prefix) []netip.Prefix {
	holes = slices.DeleteFunc(slices.Clone(holes), func(hole netip.Prefix) bool { return !hole.Overlaps(p) })
	if len(holes) == 0 {
		return []netip.Prefix{p}
	}
	if slices.ContainsFunc(holes, func(hole netip.Prefix) bool { return hole.Bits() <= p.Bits() }) {
		return nil
	}
	raw := p.Addr().AsSlice()
	raw[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	upper, _ := netip.AddrFromSlice(raw)
	return append(subtract(netip.PrefixFrom(p.Addr(), p.Bits()+1), holes), subtract(netip.PrefixFrom(upper, p.Bits()+1), holes)...)
}
