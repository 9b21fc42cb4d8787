package podspec

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kube/selector"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
)

// placementBuilder translates the scheduling fields of a pod.
type placementBuilder struct {
	Workload
	spec      *corev1.PodSpec
	namespace string
	report    *verdict.Report
}

func (b placementBuilder) placement() *clusterpb.Placement {
	p := &clusterpb.Placement{}
	b.addTolerations(p)
	affinity, path := cmp.Or(b.spec.Affinity, &corev1.Affinity{}), b.Path.Child("affinity")
	b.addNodeAffinity(p, cmp.Or(affinity.NodeAffinity, &corev1.NodeAffinity{}))
	if a := affinity.PodAffinity; a != nil {
		b.addPodAffinity(p, *a, false, path.Child("podAffinity"))
	}
	if a := affinity.PodAntiAffinity; a != nil {
		b.addPodAffinity(p, corev1.PodAffinity(*a), true, path.Child("podAntiAffinity"))
	}
	for _, c := range b.spec.TopologySpreadConstraints {
		// Add a topology only if its key is a node label. Spreading by hostname needs no entry, because the scheduler
		// always spreads tasks over nodes.
		key := names.NodeKey(c.TopologyKey)
		if constraint.IsLabel(key) && constraint.ParseSpread(key) == nil && b.Resource != kinds.DaemonSets && !slices.Contains(p.GetSpread(), key) {
			p.Spread = append(p.Spread, key)
		}
	}
	return p
}

func (b placementBuilder) addTolerations(p *clusterpb.Placement) {
	effects := map[corev1.TaintEffect]string{"": "", corev1.TaintEffectNoSchedule: constraint.NoSchedule, corev1.TaintEffectNoExecute: constraint.NoExecute}
	for _, t := range b.spec.Tolerations {
		// Skip tolerations of PreferNoSchedule, because no node can have a taint with that effect.
		effect, ok := effects[t.Effect]
		if !ok {
			continue
		}
		text := constraint.Toleration{Key: cmp.Or(t.Key, "*"), Value: t.Value, Effect: effect}.String()
		p.Tolerations = append(p.Tolerations, text)
		if t.TolerationSeconds != nil {
			p.Stays = append(p.Stays, &clusterpb.Stay{Toleration: text, Limit: Seconds(*t.TolerationSeconds)})
		} else if effect != constraint.NoSchedule {
			p.Stays = append(p.Stays, &clusterpb.Stay{Toleration: text})
		}
	}
}

func (b placementBuilder) addNodeAffinity(p *clusterpb.Placement, a *corev1.NodeAffinity) {
	var common corev1.NodeSelectorTerm // applies in addition to each required term
	for _, key := range slices.Sorted(maps.Keys(b.spec.NodeSelector)) {
		common.MatchExpressions = append(common.MatchExpressions,
			corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{b.spec.NodeSelector[key]}})
	}
	if b.spec.NodeName != "" {
		common.MatchFields = []corev1.NodeSelectorRequirement{{Operator: corev1.NodeSelectorOpIn, Values: []string{b.spec.NodeName}}}
	}
	hasCommon := len(common.MatchExpressions)+len(common.MatchFields) > 0
	if required := a.RequiredDuringSchedulingIgnoredDuringExecution; required != nil {
		for _, term := range required.NodeSelectorTerms {
			s := nodeSelector(term)
			if hasCommon {
				s.Requirements = append(s.Requirements, nodeSelector(common).GetRequirements()...)
			}
			p.NodeSelectors = append(p.NodeSelectors, s)
		}
	} else if hasCommon {
		p.NodeSelectors = []*clusterpb.Selector{nodeSelector(common)}
	}
	for _, term := range a.PreferredDuringSchedulingIgnoredDuringExecution {
		p.PreferredNodes = append(p.PreferredNodes, &clusterpb.WeightedSelector{Selector: nodeSelector(term.Preference), Weight: uint32(term.Weight)})
	}
}

// VolumeSelectors converts the node affinity of a PersistentVolume, which may be nil. If node is not empty, the result
// selects at most that node.
func VolumeSelectors(a *corev1.VolumeNodeAffinity, node string) []*clusterpb.Selector {
	var p clusterpb.Placement
	required := cmp.Or(a, &corev1.VolumeNodeAffinity{}).Required
	placementBuilder{spec: &corev1.PodSpec{NodeName: node}}.addNodeAffinity(&p, &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: required})
	return p.GetNodeSelectors()
}

// nodeSelector converts a term. An empty term matches no node.
func nodeSelector(term corev1.NodeSelectorTerm) *clusterpb.Selector {
	s := &clusterpb.Selector{}
	for _, e := range term.MatchExpressions {
		r := selector.Requirement(names.NodeKey(e.Key), string(e.Operator), e.Values...)
		if r.GetKey() == names.RoleKey {
			r = roleRequirement(e)
		}
		s.Requirements = append(s.Requirements, r)
	}
	for _, e := range term.MatchFields { // the only field is the node's name
		s.Requirements = append(s.Requirements, selector.Requirement(names.HostnameKey, string(e.Operator), e.Values...))
	}
	if len(s.GetRequirements()) == 0 {
		s.Requirements = []*clusterpb.Requirement{{Key: names.RoleKey, Operator: clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST}}
	}
	return s
}

// roleRequirement converts a requirement on the node label that marks managers. Kubernetes distributions set this label
// to "" or "true", so both values match.
func roleRequirement(e corev1.NodeSelectorRequirement) *clusterpb.Requirement {
	r := &clusterpb.Requirement{Key: names.RoleKey, Operator: clusterpb.Requirement_OPERATOR_IN, Values: []string{"manager"}}
	listed := slices.Contains(e.Values, "") || slices.Contains(e.Values, "true")
	switch op := e.Operator; {
	case op == corev1.NodeSelectorOpExists, op == corev1.NodeSelectorOpIn && listed:
	case op == corev1.NodeSelectorOpDoesNotExist, op == corev1.NodeSelectorOpNotIn && listed:
		r.Operator = clusterpb.Requirement_OPERATOR_NOT_IN
	case op == corev1.NodeSelectorOpNotIn: // every node
		r.Operator, r.Values = clusterpb.Requirement_OPERATOR_EXISTS, nil
	default: // no node
		r.Operator, r.Values = clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST, nil
	}
	return r
}

func (b placementBuilder) addPodAffinity(p *clusterpb.Placement, a corev1.PodAffinity, anti bool, path *field.Path) {
	add := func(term corev1.PodAffinityTerm, weight int32, path *field.Path) {
		if term.LabelSelector == nil { // selects no pod
			if !anti && weight == 0 {
				b.report.Reject(path.Child("labelSelector"), "no node can meet an affinity without a labelSelector")
			}
			return
		}
		p.TaskAffinities = append(p.TaskAffinities, &clusterpb.TaskAffinity{
			Tasks: b.affinityTasks(term, path), Topology: names.NodeKey(term.TopologyKey), Anti: anti, Weight: uint32(weight),
		})
	}
	for i, term := range a.RequiredDuringSchedulingIgnoredDuringExecution {
		add(term, 0, path.Child("requiredDuringSchedulingIgnoredDuringExecution").Index(i))
	}
	for i, term := range a.PreferredDuringSchedulingIgnoredDuringExecution {
		add(term.PodAffinityTerm, term.Weight, path.Child("preferredDuringSchedulingIgnoredDuringExecution").Index(i).Child("podAffinityTerm"))
	}
}

func (b placementBuilder) affinityTasks(term corev1.PodAffinityTerm, path *field.Path) *clusterpb.TaskSelector {
	pods := term.LabelSelector.DeepCopy()
	addKeys := func(keys []string, op metav1.LabelSelectorOperator) {
		for _, key := range keys {
			if text, ok := b.Labels[key]; generated(text).perTask {
				b.report.Reject(path, "the label %s differs between the pods of the workload and cannot be matched by key", key)
			} else if ok {
				pods.MatchExpressions = append(pods.MatchExpressions, metav1.LabelSelectorRequirement{Key: key, Operator: op, Values: []string{text}})
			}
		}
	}
	addKeys(term.MatchLabelKeys, metav1.LabelSelectorOpIn)
	addKeys(term.MismatchLabelKeys, metav1.LabelSelectorOpNotIn)
	namespaces := term.NamespaceSelector
	switch {
	case len(term.Namespaces) == 0 && namespaces == nil:
		return &clusterpb.TaskSelector{Stack: b.namespace, Labels: names.Selector(pods, nil)}
	case namespaces == nil:
		namespaces = &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{
			{Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpIn, Values: term.Namespaces},
		}}
	case len(term.Namespaces) > 0:
		b.report.Reject(path.Child("namespaces"), "cannot be combined with namespaceSelector: use one of them")
	}
	return &clusterpb.TaskSelector{Labels: names.Selector(pods, namespaces)}
}
